//! Uses TLS for a command that is given keys, even without `ENABLE_SSL=true`.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use ic_settings::Environment;
use ovsdb_daemon::program;
use ovsdb_net::address::{Address, Transport};
use ovsdb_net::client::{Client, keys};
use ovsdb_net::tls::HandshakeError;

use crate::ServerAddresses;
use crate::flags::ServerFlags;
use crate::remotes::{RemotesError, uses_tls};

/// Time for a server to show that it lacks TLS. A slower one is used with TLS.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

impl ServerAddresses {
    /// Changes plain addresses to TLS if the command has keys. Servers without TLS keep their addresses, with a warning.
    pub(super) fn with_tls_first(
        mut self,
        flags: &ServerFlags,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        let named = [
            &flags.keys.private_key,
            &flags.keys.certificate,
            &flags.keys.ca_cert,
        ];
        let has_flags = named.iter().any(|it| it.is_some());
        let is_set = |variable| environment.get(variable).is_some();
        let has_variables =
            flags.host.is_some() && is_set("OVN_IC_DB_PRIVATE_KEY") && !is_set("ENABLE_SSL");
        let all = self.northbound.iter_mut().chain(&mut self.southbound);
        let plain: Vec<_> = all
            .filter(|it| it.host().is_some() && !uses_tls(it))
            .collect();
        if plain.is_empty() || !(has_flags || has_variables) {
            return Ok(self);
        }
        match keys::load(ic_settings::key_files(&flags.keys, environment)?) {
            Ok(()) => {}
            Err(error) if has_flags || error.is_date_error() => return Err(error.into()),
            // The variables may be meant for a server that has yet to get its keys.
            Err(_) => return Ok(self),
        }
        let probes = program::block_on(join_all(plain.into_iter().map(upgrade)));
        let probes = probes.map_err(|error| RemotesError::Keys(error.to_string()))?;
        for host in probes
            .into_iter()
            .filter_map(Result::err)
            .collect::<BTreeSet<_>>()
        {
            let warning = format!("warning: {host} does not answer with TLS; trying without it");
            program::notice(&warning);
        }
        Ok(self)
    }
}

/// Changes an address to TLS. A rejected certificate is no reason to go without: the command then fails with that error.
///
/// # Errors
/// Returns the host if its server does not take part in a handshake.
async fn upgrade(address: &mut Address) -> Result<(), String> {
    let Address::Network { host, port, .. } = &*address else {
        return Ok(());
    };
    let secure = Address::Network {
        transport: Transport::Ssl,
        host: host.clone(),
        port: *port,
    };
    if let Ok(Err(error)) = tokio::time::timeout(PROBE_TIMEOUT, Client::connect(&secure)).await
        && let Some(HandshakeError::NotTls | HandshakeError::Closed) =
            error.get_ref().and_then(|it| it.downcast_ref())
    {
        return Err(host.to_string());
    }
    *address = secure;
    Ok(())
}
