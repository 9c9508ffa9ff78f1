//! A server in the test process.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ovsdb_compat::replication::relay::Relay;
use ovsdb_compat::replication::standby::{ActiveBackup, ActiveServer, BackupRole};
use ovsdb_compat::replication::upstream::{SourceRemotes, UpstreamConfig};
use ovsdb_file::SyncPolicy;
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_server::standalone::{DatabaseFile, StandaloneLog};

/// A server with this workspace's relay or standby, and one listening socket.
pub struct LocalServer {
    pub service: Arc<Service>,
    pub socket: PathBuf,
    pub relay: Option<Arc<Relay>>,
    pub standby: Option<Arc<ActiveBackup>>,
    log: Option<Arc<StandaloneLog>>,
}

/// Returns the configuration for a connection to this socket.
pub fn settings(source: &Path) -> UpstreamConfig {
    let text = format!("unix:{}", source.display());
    UpstreamConfig::new(SourceRemotes::parse(&text, Path::new("/")))
}

impl LocalServer {
    fn start(dir: &Path, name: &str) -> LocalServer {
        let socket = dir.join(format!("{name}.sock"));
        let listener = Listener::open(&Remote::Unix(socket.clone())).expect("listen");
        let service = Service::new().expect("service");
        let context = RemoteContext::new("punix", SessionOptions::default());
        tokio::spawn(service.clone().accept(Arc::new(listener), context));
        LocalServer {
            service,
            socket,
            relay: None,
            standby: None,
            log: None,
        }
    }

    /// Starts a relay of the server at this socket.
    pub fn relay(dir: &Path, name: &str, source: &Path) -> LocalServer {
        let mut server = LocalServer::start(dir, name);
        server.relay = Relay::start(&server.service, "D", settings(source));
        assert!(server.relay.is_some());
        server
    }

    /// Starts a server with a standalone database in an existing file.
    pub fn standalone(dir: &Path, name: &str, file: &str) -> LocalServer {
        let mut server = LocalServer::start(dir, name);
        let file = DatabaseFile::open(Path::new(file)).expect("opened");
        let (version, log) = file.start(SyncPolicy::Always).expect("started");
        server
            .service
            .add(version, Box::new(log.clone()))
            .expect("added");
        server.log = Some(log);
        let parse = |text: &str| SourceRemotes::parse(text, Path::new("/"));
        server.standby = Some(ActiveBackup::new(server.service.clone(), true, parse));
        server
    }

    /// Starts a server whose standalone database is a backup of the server at this socket.
    pub fn backup(
        dir: &Path,
        name: &str,
        file: &str,
        source: &Path,
        excluded: &str,
    ) -> LocalServer {
        let server = LocalServer::standalone(dir, name, file);
        let source = ActiveServer {
            settings: settings(source),
            excluded: (!excluded.is_empty()).then(|| excluded.to_owned()),
        };
        let role = Some((BackupRole::Backup, Some(source)));
        server.standby().set("D", role).expect("a backup");
        server
    }

    pub fn standby(&self) -> &Arc<ActiveBackup> {
        self.standby.as_ref().expect("a standby")
    }

    /// Stops the server and closes its file, which can be opened again then.
    pub async fn close(self) {
        if let Some(standby) = &self.standby {
            standby.set("D", None).expect("none");
        }
        self.service.close().await;
        if let Some(log) = self.log {
            tokio::task::spawn_blocking(move || log.close())
                .await
                .expect("closing")
                .expect("closed");
        }
    }
}
