//! Listening on the addresses of a host name, which can change while the member runs.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_util::ticks;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::accept::accept_all;
use super::listen::Listener;
use super::shared::Shared;

/// How often the listeners are updated to match the name's current addresses.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// One listener for each of a host name's addresses that is local to this machine.
pub(super) struct NamedListeners {
    shared: Arc<Shared>,
    host: Host,
    port: u16,
    use_tls: bool,
    /// A guard for each open listener, by address. Dropping a guard stops the listener.
    open: BTreeMap<IpAddr, DropGuard>,
}

impl NamedListeners {
    /// Starts to listen until the transport stops.
    ///
    /// # Errors
    /// If the name has not resolved to an address of this machine, or listening fails.
    pub(super) fn start(
        shared: &Arc<Shared>,
        host: &Host,
        port: u16,
        use_tls: bool,
    ) -> io::Result<()> {
        let mut listeners = NamedListeners {
            shared: shared.clone(),
            host: host.clone(),
            port,
            use_tls,
            open: BTreeMap::new(),
        };
        listeners.update()?;
        let stop = shared.stop.clone();
        shared
            .tasks
            .spawn(stop.run_until_cancelled_owned(listeners.follow()));
        Ok(())
    }

    fn update(&mut self) -> io::Result<()> {
        let addresses = names::local_addresses(&self.host)?;
        self.open.retain(|ip, _| addresses.contains(ip));
        for ip in addresses {
            if self.open.contains_key(&ip) {
                continue;
            }
            let listener = Listener::open(&SocketAddr::new(ip, self.port).into(), None)?;
            let accept = accept_all(self.shared.clone(), listener, self.use_tls);
            let stop = CancellationToken::new();
            self.shared
                .tasks
                .spawn(stop.clone().run_until_cancelled_owned(accept));
            self.open.insert(ip, stop.drop_guard());
            let (db, host) = (self.shared.db(), &self.host);
            tracing::info!(db, "{host}: accepting members at {ip}");
        }
        Ok(())
    }

    async fn follow(mut self) {
        let mut logged = None;
        loop {
            ticks::pause(CHECK_INTERVAL).await;
            let error = self.update().err().map(|error| error.to_string());
            if let Some(error) = error.as_ref().filter(|_| error != logged) {
                tracing::warn!(db = self.shared.db(), "cannot accept members: {error}");
            }
            logged = error;
        }
    }
}
