//! Resolves the host name that the client ports are bound to. Until it resolves, temporary servers without client ports
//! or databases answer `status` and probes.

use std::net::IpAddr;
use std::sync::Arc;

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::directories::Directories;
use ovsdb_daemon::database_server::DatabaseServer;
use ovsdb_daemon::logging::Logging;
use ovsdb_daemon::shutdown::ShutdownSignal;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::tls::Tls;

use super::{Process, RunningServers, serve};
use crate::member::own_name::{LOOKUP_TIME, NameWait};

/// Returns the name's addresses that belong to this machine, or `None` if the program is stopped before there are any.
pub(super) async fn resolve(
    name: &Host,
    settings: &Settings,
    directories: &Directories,
    logging: &Logging,
    stop: &ShutdownSignal,
    tls: &Option<Arc<Tls>>,
) -> anyhow::Result<Option<Vec<IpAddr>>> {
    names::resolve_all(vec![name], LOOKUP_TIME).await;
    if let Ok(addresses) = names::local_addresses(name) {
        return Ok(Some(addresses));
    }
    let (mut running, close) = (RunningServers::default(), ShutdownSignal::default());
    let process = Process {
        settings,
        directories,
        logging,
        stop: &close,
        tls,
        overflow_runtime: None,
        blocked_deletion: Arc::default(),
    };
    let outcome = tokio::select! {
        outcome = serve(&process, &mut running) => {
            outcome.and_then(|()| Ok(Some(names::local_addresses(name)?)))
        }
        () = stop.asked() => Ok(None),
        () = close.asked() => Ok(None),
    };
    close.ask();
    running.close().await;
    outcome
}

/// Reports through the servers that the name is unresolved, until it resolves to this machine.
pub(super) async fn report(name: &Host, settings: &Settings, servers: &mut [DatabaseServer]) {
    let mut waits = Vec::new();
    for (database, server) in IcDatabase::BOTH.into_iter().zip(servers) {
        server.accept();
        let address = settings.cluster.iter().map(|it| it.local_address(database));
        let address: String = address.collect();
        waits.push((NameWait::new(database, server.context()), address));
    }
    crate::service_manager::report_ready();
    while let Err(error) = names::local_addresses(name) {
        for (wait, address) in &mut waits {
            wait.report(address, error.to_string());
        }
        tokio::time::sleep(LOOKUP_TIME).await;
        names::resolve_all(vec![name], LOOKUP_TIME).await;
    }
}
