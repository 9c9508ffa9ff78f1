//! A database without a file, served on a Unix socket.

use std::sync::Arc;

use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_server::commit_log::{CommitLog, InMemoryLog};
use ovsdb_server::database::Database;
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_testkit::environment::short_temp_dir;

pub const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","tables":{
    "T":{"isRoot":true,"columns":{"n":{"type":"integer"},"text":{"type":"string"}}}}}"#;
pub const MONITOR: &str = r#"{"method":"monitor_cond","params":["D","m",{"T":{}}],"id":"monitor"}"#;

pub struct LocalServer {
    pub service: Arc<Service>,
    pub database: Arc<Database>,
    pub socket: std::path::PathBuf,
    _dir: tempfile::TempDir,
}

pub fn start() -> LocalServer {
    start_with(Box::new(InMemoryLog))
}

pub fn start_with(log: Box<dyn CommitLog>) -> LocalServer {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let socket = dir.path().join("db.sock");
    let listener = Listener::open(&Remote::Unix(socket.clone())).expect("listen");
    let options = SessionOptions::default();
    let service = Service::new().expect("service");
    let schema = Schema::from_text(SCHEMA.as_bytes()).expect("schema");
    let version = Version::empty(Arc::new(schema));
    let database = service.add(version, log).expect("added");
    let context = RemoteContext::new("", options);
    tokio::spawn(service.clone().accept(Arc::new(listener), context));
    LocalServer {
        service,
        database,
        socket,
        _dir: dir,
    }
}

pub fn insert(n: usize, text: &str) -> String {
    format!(
        r#"{{"method":"transact","params":["D",{{"op":"insert","table":"T","row":{{"n":{n},"text":"{text}"}}}}],"id":{n}}}"#
    )
}
