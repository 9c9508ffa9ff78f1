//! A standalone database that a runtime with one worker serves on a Unix socket.

use std::path::PathBuf;
use std::sync::Arc;

use ovsdb_engine::Version;
use ovsdb_file::SyncPolicy;
use ovsdb_server::database::Database;
use ovsdb_server::listener::Listener;
use ovsdb_server::own_transaction;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_server::standalone::{DatabaseFile, StandaloneLog};
use tokio::runtime::Runtime;

pub struct ServedFile {
    runtime: Runtime,
    pub database: Arc<Database>,
    pub log: Arc<StandaloneLog>,
}

impl ServedFile {
    pub fn start(file: DatabaseFile, policy: SyncPolicy, socket: PathBuf) -> ServedFile {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let _entered = runtime.enter();
        let (version, log) = file.start(policy).unwrap();
        let service = Service::new().unwrap();
        let database = service.add(version, Box::new(log.clone())).unwrap();
        let listener = Listener::open(&Remote::Unix(socket)).unwrap();
        let context = RemoteContext::new("test", SessionOptions::default());
        runtime.spawn(service.accept(Arc::new(listener), context));
        ServedFile {
            runtime,
            database,
            log,
        }
    }

    pub fn version(&self) -> Version {
        self.database.committed().version.clone()
    }

    /// Returns whether the transaction has succeeded.
    pub fn transact(&self, operations: &str) -> bool {
        let (params, version) = (format!(r#"["d",{operations}]"#), self.version());
        let results = own_transaction::execute(&self.database, &version, params);
        let results = self.runtime.block_on(results).unwrap();
        own_transaction::first_error(&results).unwrap().is_none()
    }
}
