//! Events that arrive in the middle of a session's turn.
//!
//! Connections are in memory and all tasks share one thread, so a test can run them until all are idle. No spurious
//! readiness of a socket can hide that a session was not woken.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_testkit::wait::DEADLINE;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::commit_log::{CommitCallback, CommitLog, InMemoryLog, Proposal};
use crate::remote_context::{RemoteContext, SessionOptions};
use crate::service::Service;

fn empty(name: &str) -> Version {
    let schema = json!({"name": name, "tables": {"T": {"columns": {"n": {"type": "integer"}}}}});
    let schema = Schema::from_text(schema.to_string().as_bytes()).expect("a schema");
    Version::empty(Arc::new(schema))
}

fn start(log: impl CommitLog + 'static) -> Arc<Service> {
    let service = Service::new().expect("a service");
    service.add(empty("D"), Box::new(log)).expect("added");
    service
}

fn request(id: &str, method: &str, params: Value) -> Value {
    json!({"id": id, "method": method, "params": params})
}

fn insert(n: i64) -> Value {
    let insert = json!({"op": "insert", "table": "T", "row": {"n": n}});
    request("insert", "transact", json!(["D", insert]))
}

struct Client(InMemoryStream);

impl Client {
    fn connect(service: &Arc<Service>) -> Client {
        let (near, far) = InMemoryStream::pair();
        let (stream, peer) = (Stream::InMemory(far), "client".to_owned());
        let remote = RemoteContext::new("", SessionOptions::default());
        service.begin(Connection { stream, peer }, &remote);
        Client(near)
    }

    /// Sends requests in one piece, and returns what the client has received when the server is idle.
    async fn exchange(&self, requests: &[Value]) -> Vec<Value> {
        let text: String = requests.iter().map(Value::to_string).collect();
        if !text.is_empty() {
            assert_eq!(self.0.try_write(text.as_bytes()).ok(), Some(text.len()));
        }
        for _ in 0..50 {
            tokio::task::yield_now().await;
        }
        let mut buffer = vec![0; 1 << 16];
        let count = self.0.try_read(&mut buffer).unwrap_or(0);
        let messages = serde_json::Deserializer::from_slice(&buffer[..count]).into_iter();
        messages.collect::<Result<_, _>>().expect("JSON")
    }
}

type Interruption = Box<dyn FnOnce() + Send>;

/// A log that never finishes a proposal by itself. It can run a callback in the middle of a session's turn, when the
/// session checks whether a request must wait.
#[derive(Clone, Default)]
struct LateLog {
    is_replicated: bool,
    syncing: Arc<Mutex<Vec<Proposal>>>,
    interruption: Arc<Mutex<Option<Interruption>>>,
}

impl LateLog {
    fn interrupt_next_request(&self, interruption: impl FnOnce() + Send + 'static) {
        *self.interruption.lock() = Some(Box::new(interruption));
    }
}

impl CommitLog for LateLog {
    fn propose(&self, proposal: Proposal) {
        self.syncing.lock().push(proposal);
    }

    fn resume(&self) {}

    fn convert(&self, _: u64, _: Version, done: CommitCallback) {
        done(Ok(()));
    }

    fn is_replicated(&self) -> bool {
        let interruption = self.interruption.lock().take();
        if let Some(interruption) = interruption {
            interruption();
        }
        self.is_replicated
    }
}

#[tokio::test]
async fn request_that_arrives_while_a_sync_ends_is_answered() {
    let select = json!({"op": "select", "table": "T", "where": []});
    for (method, params) in [
        ("transact", json!(["D", select])),
        ("echo", json!([])),
        ("lock", json!(["l"])),
    ] {
        let log = LateLog::default();
        let client = Client::connect(&start(log.clone()));
        assert!(client.exchange(&[insert(1)]).await.is_empty());
        let write = log.syncing.lock().pop().expect("a proposal");
        log.interrupt_next_request(move || (write.done)(Ok(())));
        let replies = client.exchange(&[request("late", method, params)]).await;
        let ids: Vec<_> = replies.iter().map(|reply| &reply["id"]).collect();
        assert_eq!(ids, ["insert", "late"], "{method}");
    }
}

#[tokio::test]
async fn lock_notification_precedes_replies_to_later_requests() {
    let service = start(InMemoryLog);
    let [owner, first, second] = [(); 3].map(|()| Client::connect(&service));
    let [lock, unlock] = ["lock", "unlock"].map(|method| request(method, method, json!(["l"])));
    for client in [&owner, &first, &second] {
        client.exchange(std::slice::from_ref(&lock)).await;
    }
    // The owner, session 0, leaves while the first client's read of `_Server` is handled.
    let leaving = service.clone();
    service.refresh_by("D", Arc::new(move || leaving.leave(0)));
    let read = request("read", "transact", json!(["_Server"]));
    let messages = first.exchange(&[read, unlock, lock]).await;
    let summary = |message: &Value| match message["method"].as_str() {
        Some(method) => method.to_owned(),
        None => message["result"].to_string(),
    };
    let messages: Vec<_> = messages.iter().map(summary).collect();
    assert_eq!(messages, ["[]", "locked", "{}", r#"{"locked":false}"#]);
    assert_eq!(second.exchange(&[]).await[0]["method"], "locked");
}

#[tokio::test]
async fn transaction_ends_at_the_timeout_of_the_wait_that_blocks_it() {
    let wait = |n: i64, timeout: Option<u64>| {
        let mut wait = json!({"op": "wait", "table": "T", "where": [["n", "==", n]],
            "columns": ["n"], "until": "!=", "rows": []});
        if let Some(timeout) = timeout {
            wait["timeout"] = timeout.into();
        }
        wait
    };
    for first in [None, Some(200), Some(3_600_000)] {
        let client = Client::connect(&start(InMemoryLog));
        let waits = json!(["D", wait(1, first), wait(2, Some(400))]);
        let began = Instant::now();
        let requests = [request("waits", "transact", waits), insert(1)];
        let mut replies = client.exchange(&requests).await;
        while replies.len() < 2 {
            assert!(began.elapsed() < DEADLINE, "{first:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
            replies.extend(client.exchange(&[]).await);
        }
        let reply = replies.iter().find(|reply| reply["id"] == "waits");
        let results = &reply.expect("a reply")["result"];
        // On a busy machine, the short first wait can expire before the insert.
        if first != Some(200) || results[0] == json!({}) {
            assert_eq!(results[1]["error"], "timed out", "{first:?}");
            assert!(began.elapsed() >= Duration::from_millis(400));
        }
    }
}

#[tokio::test]
async fn only_change_aware_client_sees_other_databases_in_server() {
    let changes: [fn(&Arc<Service>); 2] = [
        |service| drop(service.add(empty("E"), Box::new(InMemoryLog))),
        |service| service.remove("D"),
    ];
    for change in changes {
        let log = LateLog {
            is_replicated: true,
            ..LateLog::default()
        };
        let service = start(log.clone());
        let monitor = json!(["_Server", "m", {"Database": {"columns": ["name"]}}]);
        let monitor = [request("monitor", "monitor", monitor)];
        let [aware, unaware] = [(); 2].map(|()| Client::connect(&service));
        let set_aware = request("aware", "set_db_change_aware", json!([true]));
        aware.exchange(&[set_aware]).await;
        aware.exchange(&monitor).await;
        unaware.exchange(&monitor).await;
        unaware.exchange(&[insert(1)]).await;
        // Make the change after the session has checked its flags, but before it flushes updates ahead of the reply.
        log.interrupt_next_request(move || change(&service));
        let echo = request("echo", "echo", json!([]));
        let received = unaware.exchange(&[echo]).await;
        let ids: Vec<_> = received.iter().map(|message| &message["id"]).collect();
        assert_eq!(ids, ["echo"]);
        assert_eq!(aware.exchange(&[]).await[0]["method"], "update");
    }
}

#[tokio::test]
async fn long_read_waits_for_a_turn_while_short_ones_are_answered() {
    let service = start(InMemoryLog);
    let (scanner, other) = (Client::connect(&service), Client::connect(&service));
    for n in 0..50 {
        other.exchange(&[insert(n)]).await;
    }
    let select = |count| {
        let select = json!({"op": "select", "table": "T", "where": [["n", "==", 50]]});
        let params = [vec![json!("D")], vec![select; count]].concat();
        request("select", "transact", params.into())
    };
    let turns = std::iter::from_fn(|| service.long_reads.try_acquire().ok());
    let turns: Vec<_> = turns.collect();
    let requests = [select(50), request("echo", "echo", json!([]))];
    assert!(scanner.exchange(&requests).await.is_empty());
    assert_eq!(other.exchange(&[insert(50), select(1)]).await.len(), 2);
    drop(turns);
    let replies = scanner.exchange(&[]).await;
    assert_eq!(replies[0]["result"][49]["rows"][0]["n"], 50);
    assert_eq!(replies[1]["id"], "echo");
}
