//! Opens the client ports at the host names in `OVN_IC_DB_LISTEN`. While a name does not resolve to this machine, the
//! server runs with its other addresses.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_daemon::database_server::DatabaseServer;
use ovsdb_daemon::logging;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_server::admission::{Admission, Plaintext};
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remotes::ServedPort;
use tokio::time::sleep;
use tracing::Instrument as _;

/// Pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Replaces the names that resolve at once by their addresses.
pub(super) async fn take_resolved(settings: &mut Settings) {
    let hosts = &mut settings.listen_hosts;
    names::resolve_all(hosts.iter().collect(), names::FIRST_LOOKUP_WAIT).await;
    hosts.retain(|name| {
        let address = names::listen_address(name).ok();
        settings.listen.extend(address);
        address.is_none()
    });
}

/// Starts a task for each of the remaining names.
pub(super) fn start(database: IcDatabase, settings: &Settings, server: &mut DatabaseServer) {
    let context = Arc::clone(server.context());
    let Some(port) = context.remote_reconciler.remotes().served_port() else {
        return;
    };
    for name in &settings.listen_hosts {
        port.listener_failed(names::unresolved(name).to_string());
        let listener = LateListener {
            name: name.clone(),
            plaintext: settings.tls.as_ref().map(|it| it.plaintext),
            port: Arc::clone(port),
            context: Arc::clone(&context),
        };
        let span = logging::of_database(database.short());
        server.spawn(listener.serve().instrument(span));
    }
}

/// A listener that waits for its name.
struct LateListener {
    name: Host,
    /// The policy of the settings, or `None` if they do not turn TLS on.
    plaintext: Option<Plaintext>,
    port: Arc<ServedPort>,
    context: Arc<ServerContext>,
}

impl LateListener {
    async fn serve(self) {
        let ip = self.retry(|| names::listen_address(&self.name)).await;
        // Until then, the rows have not decided which clients the port admits.
        while !self.context.accepts.load(Ordering::Acquire) {
            sleep(RETRY_INTERVAL).await;
        }
        if !self.port.add_address(ip) {
            return;
        }
        // A row with this address gives up its own socket, and applies to the port instead. Errors are logged.
        let reconciler = &self.context.remote_reconciler;
        let _ = reconciler.reconcile().await;
        let remote = Remote::Tcp((ip, self.port.port()).into());
        let mut listener = self.retry(|| Listener::open(&remote)).await;
        if let Some(plaintext) = self.plaintext {
            let keys = reconciler.remotes().keys().clone();
            listener.set_admission(Arc::new(Admission::new(keys, plaintext)));
        }
        self.port.listener_opened(&listener);
        tracing::info!("OVN_IC_DB_LISTEN: listening at {} ({ip})", self.name);
        let service = Arc::clone(&self.context.service);
        service.accept(Arc::new(listener), self.port).await;
    }

    /// Repeats a step until it succeeds, and reports each new error.
    async fn retry<T>(&self, step: impl Fn() -> io::Result<T>) -> T {
        let mut reported = String::new();
        loop {
            let error = match step() {
                Ok(result) => return result,
                Err(error) => error.to_string(),
            };
            if error != reported {
                tracing::warn!("OVN_IC_DB_LISTEN: {error}; retrying");
                self.port.listener_failed(error.clone());
                reported = error;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}
