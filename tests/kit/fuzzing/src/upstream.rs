//! Feeds the messages of a source server to a relay or a standby, without a connection.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Instant;

use bytes::Bytes;
use ovsdb::json::Document;
use ovsdb::jsonrpc::{Framer, Message};
use ovsdb::{Schema, Uuid};
use ovsdb_compat::replication::relay::Relay;
use ovsdb_compat::replication::standby::{ExcludedTables, Phase, Replication};
use ovsdb_compat::replication::upstream::testing::{Disconnect, ProtocolHarness};
use ovsdb_compat::replication::upstream::{SourceRemotes, UpstreamConfig};
use ovsdb_engine::{Transaction, Version};
use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::database::Database;
use ovsdb_server::job::{Job, JobCallbacks, JobKey};
use ovsdb_server::service::Service;
use tokio::runtime::{Builder, Runtime};

use crate::sample_database::{UuidSequence, check, version};
use crate::update_check;

/// Maximum number of lines of an input. Further ones are ignored.
const MAX_LINES: usize = 32;
const NAME: &str = "D";
/// The methods that a relay or a standby may call.
const METHODS: [&str; 12] = [
    "get_schema",
    "get_server_id",
    "list_dbs",
    "set_db_change_aware",
    "monitor",
    "monitor_cond",
    "monitor_cond_since",
    "monitor_cancel",
    "transact",
    "convert",
    "echo",
    "cancel",
];

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().build().expect("a runtime")
});

/// Feeds an input to a relay or a standby. Checks that rejected messages change nothing, and that each transaction ends
/// once.
///
/// The first byte has flags: bit 0 selects a standby, not a relay; bit 1 configures two source servers, not one; bit 2
/// excludes a table of a standby. The first character of each line selects its kind:
///
/// - `{`: a message;
/// - `=`, `!`: the result or the error of the last request;
/// - `r`, `e`: the result or the error of the first pending transaction;
/// - `t`: a client's transaction;
/// - `-`: the connection is lost and replaced by a new one.
pub fn run(data: &[u8]) {
    let Some((flags, lines)) = data.split_first() else {
        return;
    };
    RUNTIME.block_on(async {
        let service = Service::new().expect("a service");
        let mut harness = Harness::new(&service, *flags);
        harness.connect();
        for line in lines.split(|byte| *byte == b'\n').take(MAX_LINES) {
            let Some((kind, rest)) = line.split_first() else {
                continue;
            };
            if !harness.step(*kind, line, rest) {
                break;
            }
        }
        harness.finish(&service).await;
    });
}

/// The server that receives the messages.
enum TestedServer {
    Relay(Arc<Relay>),
    Standby(Arc<Database>, Replication),
}

struct Harness {
    server: TestedServer,
    protocol: ProtocolHarness,
    /// The id of the last request that is not a transaction or conversion.
    last_request: u64,
    /// The ids of forwarded transactions and conversions without a reply.
    forwarded: Vec<u64>,
    /// The highest id of all requests.
    last_id: u64,
    jobs: Vec<Arc<EndCounter>>,
}

impl Harness {
    fn new(service: &Arc<Service>, flags: u8) -> Harness {
        let remotes = match flags & 2 {
            0 => "tcp:127.0.0.1:1",
            _ => "tcp:127.0.0.1:1,tcp:127.0.0.1:2",
        };
        let settings = UpstreamConfig::new(SourceRemotes::parse(remotes, Path::new("/")));
        let (server, protocol) = if flags & 1 == 0 {
            let (relay, protocol) =
                Relay::with_test_source(service, NAME, settings).expect("an unused name");
            (TestedServer::Relay(relay), protocol)
        } else {
            let database = service.add(version(), Box::new(InMemoryLog));
            let database = database.expect("an unused name");
            let excluded = ExcludedTables::parse(if flags & 4 == 0 { "" } else { "P" }, NAME);
            let own = Uuid::from_u128(1);
            let (standby, protocol) =
                Replication::with_test_source(&database, own, settings, excluded);
            (TestedServer::Standby(database, standby), protocol)
        };
        Harness {
            server,
            protocol,
            last_request: 0,
            forwarded: Vec::new(),
            last_id: 0,
            jobs: Vec::new(),
        }
    }

    fn database(&self) -> Option<Arc<Database>> {
        match &self.server {
            TestedServer::Relay(relay) => relay.database(),
            TestedServer::Standby(database, _) => Some(database.clone()),
        }
    }

    fn version(&self) -> Option<Version> {
        let database = self.database()?;
        Some(database.committed().version.clone())
    }

    fn connect(&mut self) {
        self.forwarded.clear();
        self.protocol.connect();
        let first = self.take_requests();
        let expected = match self.server {
            TestedServer::Relay(_) => "get_schema",
            TestedServer::Standby(..) => "get_server_id",
        };
        assert_eq!(first, [expected]);
    }

    /// Checks and records the requests that the relay or standby has sent. Returns their methods.
    fn take_requests(&mut self) -> Vec<String> {
        let mut sent = Framer::default();
        sent.push(&self.protocol.take_sent());
        let mut methods = Vec::new();
        while let Some(document) = sent.take().expect("JSON") {
            let message = Message::parse(document.root()).expect("a message");
            let Message::Request { method, id, .. } = message else {
                panic!("a relay or standby only sends requests");
            };
            let number = id.integer().and_then(|id| u64::try_from(id).ok());
            let number = number.expect("a number");
            assert!(number > self.last_id, "request ids must increase");
            self.last_id = number;
            assert!(METHODS.contains(&&*method), "{method}");
            match &*method {
                "transact" | "convert" => self.forwarded.push(number),
                _ => self.last_request = number,
            }
            methods.push(method.to_string());
        }
        assert_eq!(sent.unhandled(), 0, "the last message is incomplete");
        methods
    }

    /// Handles a line. Returns false if the relay or standby has disconnected permanently.
    fn step(&mut self, kind: u8, line: &[u8], rest: &[u8]) -> bool {
        let reply = |id: u64, result: &[u8], error: &[u8]| {
            let mut text = format!("{{\"id\":{id},\"result\":").into_bytes();
            text.extend_from_slice(result);
            text.extend_from_slice(b",\"error\":");
            text.extend_from_slice(error);
            text.push(b'}');
            text
        };
        let mut first = || {
            if self.forwarded.is_empty() {
                0
            } else {
                self.forwarded.remove(0)
            }
        };
        let message = match kind {
            b'{' => line.to_vec(),
            b'=' => reply(self.last_request, rest, b"null"),
            b'!' => reply(self.last_request, b"null", rest),
            b'r' => reply(first(), rest, b"null"),
            b'e' => reply(first(), b"null", rest),
            b't' => {
                self.submit(rest);
                return self.process_pending();
            }
            b'-' => {
                self.protocol.disconnect();
                self.connect();
                return true;
            }
            _ => return true,
        };
        let Ok(document) = Document::parse(message) else {
            return true;
        };
        let before = self.version();
        let result = self.protocol.receive(document.root());
        let after = self.version();
        match result {
            Ok(()) => {
                if let Some(after) = after {
                    check_copy(before.as_ref(), &after);
                }
                self.process_pending()
            }
            Err(disconnect) => {
                if let (Some(before), Some(after)) = (&before, &after) {
                    assert_eq!(
                        before.sequence(),
                        after.sequence(),
                        "a rejected message changed data"
                    );
                    assert_eq!(before.id(), after.id());
                    assert!(Arc::ptr_eq(before.schema(), after.schema()));
                }
                assert_eq!(before.is_some(), after.is_some());
                self.disconnect(&disconnect)
            }
        }
    }

    fn process_pending(&mut self) -> bool {
        let result = self.protocol.process_pending();
        self.take_requests();
        match result {
            Ok(()) => true,
            Err(disconnect) => self.disconnect(&disconnect),
        }
    }

    /// Handles a disconnect by the relay or standby. Returns whether it connects again.
    fn disconnect(&mut self, disconnect: &Disconnect) -> bool {
        self.protocol.disconnect();
        if let TestedServer::Standby(_, standby) = &self.server {
            let failed = standby.phase() == Phase::Failed;
            assert_eq!(failed, !disconnect.reconnects, "{disconnect:?}");
        } else {
            assert!(disconnect.reconnects, "a relay always reconnects");
        }
        if disconnect.reconnects {
            self.connect();
        }
        disconnect.reconnects
    }

    /// Submits a client's transaction.
    fn submit(&mut self, text: &[u8]) {
        let (Some(database), Ok(document)) = (self.database(), Document::parse(text)) else {
            return;
        };
        let schema = database.committed().version.schema().clone();
        let mut uuids = UuidSequence(1 << 32);
        let ends = Arc::new(EndCounter::default());
        let number = self.jobs.len() as u64;
        self.jobs.push(ends.clone());
        database.submit(Job {
            key: JobKey {
                session: number % 2,
                number,
            },
            order: 0,
            transaction: Transaction::parse(document.root(), &schema, || uuids.next()),
            read_only: false,
            role: None,
            arrived: Instant::now(),
            owns_lock: Arc::new(|name| name == "mine"),
            answer: ends,
            text: Bytes::copy_from_slice(text),
            id: None,
            forwarded_in_term: None,
            oversight: Default::default(),
        });
    }

    async fn finish(mut self, service: &Arc<Service>) {
        self.protocol.disconnect();
        match &self.server {
            TestedServer::Relay(relay) => relay.stop().await,
            TestedServer::Standby(_, standby) => standby.promote(),
        }
        let is_relay = matches!(self.server, TestedServer::Relay(_));
        service.remove(NAME);
        for ends in &self.jobs {
            let ends = ends.0.load(Ordering::Relaxed);
            assert!(ends <= 1, "a transaction ended twice");
            // Transactions of a standby's clients can stay blocked in a `wait`.
            assert!(ends == 1 || !is_relay, "a transaction did not end");
        }
    }
}

/// Checks a copy after an accepted message.
fn check_copy(before: Option<&Version>, after: &Version) {
    let empty = Version::empty(after.schema().clone());
    let before = match before {
        Some(before) if Arc::ptr_eq(before.schema(), after.schema()) => before,
        _ => &empty,
    };
    if before.sequence() == after.sequence() && before.id() == after.id() {
        update_check::assert_same(before, after);
        return;
    }
    if has_valid_defaults(after.schema()) {
        let before = before.clone().with_sequence(0);
        let changes = before.changes_to(after);
        check(&before, after, &changes);
        update_check::check(&before, after, &changes);
    }
}

/// Returns whether the types of all columns allow their default values.
fn has_valid_defaults(schema: &Schema) -> bool {
    let columns = schema.all_tables().flat_map(|(_, table)| &table.columns);
    columns.into_iter().all(|column| {
        let column_type = &column.column_type;
        let default = column_type.default_datum();
        let pairs = default.pairs().iter();
        let keys = default
            .atoms()
            .iter()
            .chain(pairs.clone().map(|(key, _)| key));
        keys.into_iter()
            .all(|key| column_type.key.check(key).is_ok())
            && pairs.into_iter().all(|(_, value)| {
                let base = column_type.value.as_ref();
                base.is_none_or(|base| base.check(value).is_ok())
            })
    })
}

/// Counts how often a client's transaction has ended.
#[derive(Default)]
struct EndCounter(AtomicUsize);

impl EndCounter {
    fn end(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl JobCallbacks for EndCounter {
    fn done(&self, _: Vec<u8>) {
        self.end();
    }

    fn refused(&self, _: Vec<u8>) {
        self.end();
    }

    fn blocked(&self, _: Option<u64>) {}

    fn canceled(&self) {
        self.end();
    }

    fn unknown(&self) {
        self.end();
    }
}
