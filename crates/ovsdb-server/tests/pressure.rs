//! Sessions under load: pipelined requests, slow readers and many clients.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_server::commit_log::{CommitCallback, CommitLog, InMemoryLog, Proposal};
use ovsdb_server::database::Database;
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_testkit::MessageReader;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","tables":{
    "T":{"isRoot":true,"columns":{"n":{"type":"integer"},"text":{"type":"string"}}}}}"#;
const MONITOR: &str = r#"{"method":"monitor_cond","params":["D","m",{"T":{}}],"id":"monitor"}"#;
/// Timeout of each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Server {
    service: Arc<Service>,
    database: Arc<Database>,
    socket: std::path::PathBuf,
    _dir: tempfile::TempDir,
}

fn start() -> Server {
    start_with(Box::new(InMemoryLog))
}

fn start_with(log: Box<dyn CommitLog>) -> Server {
    let dir = tempfile::tempdir().expect("temporary directory");
    let socket = dir.path().join("db.sock");
    let listener = Listener::open(&Remote::Unix(socket.clone())).expect("listen");
    let options = SessionOptions::default();
    let service = Service::new().expect("service");
    let schema = Schema::from_text(SCHEMA.as_bytes()).expect("schema");
    let version = Version::empty(Arc::new(schema));
    let database = service.add(version, log).expect("added");
    let context = RemoteContext::new("", options);
    tokio::spawn(service.clone().accept(Arc::new(listener), context));
    Server {
        service,
        database,
        socket,
        _dir: dir,
    }
}

fn insert(n: usize, text: &str) -> String {
    format!(
        r#"{{"method":"transact","params":["D",{{"op":"insert","table":"T","row":{{"n":{n},"text":"{text}"}}}}],"id":{n}}}"#
    )
}

/// The client sends requests of several kinds without waiting for replies. The update of each transaction precedes its
/// reply.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pipelined_requests_get_replies_in_order() {
    const COUNT: usize = 4000;
    let server = start();
    let stream = UnixStream::connect(&server.socket).await.expect("connect");
    let (reader, mut writer) = stream.into_split();
    let mut requests = MONITOR.to_owned();
    let text = "x".repeat(300);
    for n in 0..COUNT {
        requests += &match n % 4 {
            0 | 1 => insert(n, &text),
            2 => format!(
                r#"{{"method":"transact","params":["D",{{"op":"select","table":"T","where":[["n","==",{}]],"columns":["n"]}}],"id":{n}}}"#,
                n - 1
            ),
            _ => format!(r#"{{"method":"list_dbs","params":[],"id":{n}}}"#),
        };
    }
    let write = tokio::spawn(async move {
        writer.write_all(requests.as_bytes()).await.expect("write");
        writer
    });
    let mut messages = MessageReader::new(reader);
    assert!(messages.next().await.contains(r#""id":"monitor""#));
    let mut received = 0;
    for n in 0..COUNT {
        let reply = loop {
            let message = messages.next().await;
            if !message.contains(r#""method":"update2""#) {
                break message;
            }
            received += message.matches(r#""insert""#).count();
        };
        assert!(
            reply.contains(&format!(r#""error":null,"id":{n},"#)),
            "{reply}"
        );
        let inserted = n / 4 * 2 + (n % 4 + 1).min(2);
        assert!(
            received >= inserted,
            "reply {n} after {received} of {inserted} updates"
        );
        if n % 4 == 2 {
            let row = format!(r#"[{{"rows":[{{"n":{}}}]}}]"#, n - 1);
            assert!(reply.contains(&row), "{reply}");
        }
    }
    assert_eq!(received, COUNT / 2);
    drop(write.await.expect("written"));
    server.service.close().await;
}

/// If a client sends an echo after another client's transaction was acknowledged, the update precedes the echo reply.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echo_reply_follows_updates_of_acknowledged_transactions() {
    let server = start();
    let connect = async || {
        let stream = UnixStream::connect(&server.socket).await.expect("connect");
        let (reader, writer) = stream.into_split();
        (MessageReader::new(reader), writer)
    };
    // More monitors, which make sending the updates slower.
    let (mut others, mut others_writer) = connect().await;
    for n in 0..100 {
        let columns = format!(r#"{{"columns":["n"],"where":[["n",">",{n}]]}}"#);
        let request =
            format!(r#"{{"method":"monitor_cond","params":["D",{n},{{"T":{columns}}}],"id":{n}}}"#);
        others_writer
            .write_all(request.as_bytes())
            .await
            .expect("write");
        assert!(others.next().await.contains(r#""error":null"#));
    }
    let others = tokio::spawn(async move {
        loop {
            others.next().await;
        }
    });
    let (mut updates, mut watcher) = connect().await;
    let (mut replies, mut writer) = connect().await;
    watcher.write_all(MONITOR.as_bytes()).await.expect("write");
    assert!(updates.next().await.contains(r#""id":"monitor""#));
    for n in 1..2000 {
        let request = insert(n, "");
        writer.write_all(request.as_bytes()).await.expect("write");
        assert!(replies.next().await.contains(r#""error":null"#));
        let echo = format!(r#"{{"method":"echo","params":[],"id":"{n}"}}"#);
        watcher.write_all(echo.as_bytes()).await.expect("write");
        let update = updates.next().await;
        assert!(update.contains(&format!(r#""n":{n}"#)), "{n}: {update}");
        let echo = updates.next().await;
        assert!(echo.contains(&format!(r#""id":"{n}""#)), "{n}: {echo}");
    }
    others.abort();
}

/// The log of a cluster member. Its database executes nothing until the test makes it the leader.
struct ReplicatedLog;

impl CommitLog for ReplicatedLog {
    fn propose(&self, proposal: Proposal) {
        (proposal.done)(Ok(()));
    }

    fn resume(&self) {}

    fn replace(&self, _: u64, _: Version, done: CommitCallback) {
        done(Ok(()));
    }

    fn is_replicated(&self) -> bool {
        true
    }
}

/// `ovsdb-server` does the same. A transaction in a cluster can take any time, and a client that probes the connection
/// meanwhile must not disconnect.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echo_gets_reply_although_cluster_has_no_leader() {
    let server = start_with(Box::new(ReplicatedLog));
    let stream = UnixStream::connect(&server.socket).await.expect("connect");
    let (reader, mut writer) = stream.into_split();
    let mut messages = MessageReader::new(reader);
    let select = r#"{"method":"transact","params":["D",{"op":"select","table":"T","where":[],"columns":["n"]}],"id":"read"}"#;
    let requests = [
        MONITOR,
        &insert(1, ""),
        r#"{"method":"echo","params":["x"],"id":"echo"}"#,
        r#"{"method":"nosuch","params":[],"id":"nosuch"}"#,
        r#"{"method":"lock","params":["l"],"id":"lock"}"#,
        r#"{"method":"transact","params":["nosuch"],"id":"no database"}"#,
        r#"{"method":"get_server_id","params":[],"id":"after"}"#,
        &insert(2, ""),
        // Must see both rows.
        select,
    ];
    let requests = requests.concat();
    writer.write_all(requests.as_bytes()).await.expect("write");
    for id in ["monitor", "echo", "nosuch", "lock", "no database", "after"] {
        let reply = messages.next().await;
        assert!(reply.contains(&format!(r#""id":"{id}""#)), "{reply}");
    }
    assert_eq!(server.database.committed().version.row_count(), 0);
    server.database.become_leader(1, None);
    let mut rest = Vec::new();
    let is_read = |last: &String| last.contains(r#""id":"read""#);
    while !rest.last().is_some_and(is_read) {
        rest.push(messages.next().await);
    }
    let position = |part: &str| rest.iter().position(|message| message.contains(part));
    assert!(position(r#""n":1"#) < position(r#""id":1,"#), "{rest:?}");
    assert!(position(r#""id":1,"#) < position(r#""id":2,"#), "{rest:?}");
    let read = rest.last().expect("a reply");
    assert!(
        read.contains(r#"{"n":1}"#) && read.contains(r#"{"n":2}"#),
        "{read}"
    );
    server.service.close().await;
}

/// The server limits the memory for a client that does not read, by merging its updates. Other clients are not delayed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_reader_gets_merged_updates() {
    const COUNT: usize = 3000;
    let server = start();
    let late = UnixStream::connect(&server.socket).await.expect("connect");
    let (late_reader, mut late_writer) = late.into_split();
    late_writer
        .write_all(MONITOR.as_bytes())
        .await
        .expect("write");
    let mut late = MessageReader::new(late_reader);
    late.next().await;

    let writer = UnixStream::connect(&server.socket).await.expect("connect");
    let (reader, mut writer) = writer.into_split();
    let mut replies = MessageReader::new(reader);
    let text = "y".repeat(2000);
    for n in 0..COUNT {
        writer
            .write_all(insert(n, &text).as_bytes())
            .await
            .expect("write");
        replies.next().await;
    }
    // The updates have six megabytes in total.
    let mut inserted = 0;
    let mut messages = 0;
    while inserted < COUNT {
        let message = late.next().await;
        inserted += message.matches(r#""insert""#).count();
        messages += 1;
    }
    assert_eq!(inserted, COUNT);
    assert!(messages < COUNT, "{messages} messages: nothing was merged");
    server.service.close().await;
}

/// A client that shuts down its sending side still gets all replies. A blocked wait does not keep the connection open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn half_closed_connection_gets_all_replies() {
    const COUNT: usize = 500;
    let server = start();
    let mut stream = UnixStream::connect(&server.socket).await.expect("connect");
    let wait = r#"{"method":"transact","params":["D",{"op":"wait","table":"T","where":[],"columns":["n"],"until":"==","rows":[{"n":-1}]}],"id":"w"}"#;
    let mut requests = wait.to_owned();
    for n in 0..COUNT {
        requests += &insert(n, "z");
        requests += &format!(r#"{{"method":"echo","params":[{n}],"id":"e{n}"}}"#);
    }
    let (mut reader, mut writer) = stream.split();
    let mut received = String::new();
    let write = async {
        writer.write_all(requests.as_bytes()).await.expect("write");
        writer.shutdown().await.expect("half close");
    };
    let read = reader.read_to_string(&mut received);
    let both = async { tokio::join!(write, read) };
    let (_, end) = tokio::time::timeout(TIMEOUT, both).await.expect("in time");
    end.expect("the end");
    assert_eq!(received.matches(r#"{"uuid":"#).count(), COUNT);
    assert_eq!(received.matches(r#""id":"e"#).count(), COUNT);
    server.service.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_is_disconnected_unless_it_answers_probes() {
    const INTERVAL: Duration = Duration::from_millis(500);
    const ECHO: &str = r#"{"id":"echo","method":"echo","params":[]}"#;
    let address = "127.0.0.1:0".parse().expect("address");
    let listener = Listener::open(&Remote::Tcp(address)).expect("listen");
    let port = listener.port().expect("port");
    let options = SessionOptions {
        probe_interval: Some(INTERVAL),
        ..SessionOptions::default()
    };
    let service = Service::new().expect("service");
    let context = RemoteContext::new("", options);
    tokio::spawn(service.clone().accept(Arc::new(listener), context));
    let start = std::time::Instant::now();
    let connect = || TcpStream::connect(("127.0.0.1", port));
    let mut silent = connect().await.expect("connect");
    let mut responsive = connect().await.expect("connect");
    let responsive = tokio::spawn(async move {
        let mut echoes = 0;
        let mut buffer = [0; ECHO.len()];
        while echoes < 3 {
            responsive.read_exact(&mut buffer).await.expect("an echo");
            assert_eq!(std::str::from_utf8(&buffer), Ok(ECHO));
            echoes += 1;
            let reply = br#"{"id":"echo","result":[],"error":null}"#;
            responsive.write_all(reply).await.expect("reply");
        }
    });
    let mut received = String::new();
    let end = silent.read_to_string(&mut received);
    tokio::time::timeout(TIMEOUT, end)
        .await
        .expect("in time")
        .expect("the end");
    assert_eq!(received, ECHO);
    assert!(start.elapsed() >= 2 * INTERVAL);
    responsive
        .await
        .expect("the responsive client stays connected");
    service.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_writes_survive_concurrent_conversions() {
    const CLIENTS: usize = 4;
    const WRITES: usize = 300;
    let server = start();
    let mut writers = tokio::task::JoinSet::new();
    // The conversions start when all clients have sent `set_db_change_aware`; others would be disconnected.
    let ready = Arc::new(tokio::sync::Barrier::new(CLIENTS + 1));
    for client in 0..CLIENTS {
        let socket = server.socket.clone();
        let ready = ready.clone();
        writers.spawn(async move {
            let stream = UnixStream::connect(socket).await.expect("connect");
            let (reader, mut writer) = stream.into_split();
            let aware = r#"{"method":"set_db_change_aware","params":[true],"id":"aware"}"#;
            writer.write_all(aware.as_bytes()).await.expect("write");
            writer.write_all(MONITOR.as_bytes()).await.expect("write");
            let mut messages = MessageReader::new(reader);
            assert!(messages.next().await.contains(r#""id":"aware""#));
            ready.wait().await;
            let mut acknowledged = 0;
            let mut canceled = 0;
            for n in 0..WRITES {
                writer
                    .write_all(insert(client * WRITES + n, "").as_bytes())
                    .await
                    .expect("write");
                loop {
                    let message = messages.next().await;
                    if message.contains(&format!(r#""id":{}"#, client * WRITES + n)) {
                        acknowledged += usize::from(message.contains(r#""uuid""#));
                        canceled += usize::from(message.contains("canceled"));
                        break;
                    }
                }
            }
            assert_eq!(acknowledged + canceled, WRITES);
            acknowledged
        });
    }
    let stream = UnixStream::connect(&server.socket).await.expect("connect");
    let (reader, mut writer) = stream.into_split();
    let mut messages = MessageReader::new(reader);
    let aware = r#"{"method":"set_db_change_aware","params":[true],"id":"aware"}"#;
    writer.write_all(aware.as_bytes()).await.expect("write");
    messages.next().await;
    ready.wait().await;
    for i in 0..20 {
        let schema = SCHEMA.replace("1.0.0", &format!("1.0.{}", i + 1));
        let convert = format!(r#"{{"method":"convert","params":["D",{schema}],"id":{i}}}"#);
        writer.write_all(convert.as_bytes()).await.expect("write");
        let reply = messages.next().await;
        assert!(reply.contains(r#""result":{}"#), "{reply}");
        tokio::time::sleep(Duration::from_millis(3)).await;
    }
    let mut acknowledged = 0;
    while let Some(count) = writers.join_next().await {
        acknowledged += count.expect("a writer");
    }
    let database = server.service.database("D").expect("database");
    let commit = database.committed();
    assert_eq!(commit.version.row_count(), acknowledged);
    assert_eq!(commit.version.schema().version, "1.0.20");
    server.service.close().await;
}

/// Sessions are notified shortly after the new schema is in use. A client that connects in between already has it, and
/// must not be disconnected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_schema_notification_keeps_newer_sessions() {
    const ECHO: &[u8] = br#"{"method":"echo","params":[],"id":0}"#;
    let server = start();
    let stream = UnixStream::connect(&server.socket).await.expect("connect");
    let (reader, mut writer) = stream.into_split();
    let mut messages = MessageReader::new(reader);
    for _ in 0..3 {
        writer.write_all(ECHO).await.expect("write");
        assert!(messages.next().await.contains(r#""id":0"#));
        let database = server.service.database("D").expect("database");
        let schema = database.committed().version.schema().clone();
        server.service.schema_changed(schema);
    }
    server.service.close().await;
}

/// Both clients share one thread of the server.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn client_with_endless_requests_does_not_delay_others() {
    const ECHO: &[u8] = br#"{"method":"echo","params":[],"id":0}"#;
    let server = start();
    let socket = server.socket.clone();
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = stop.clone();
    let busy = std::thread::spawn(move || {
        let mut writer = std::os::unix::net::UnixStream::connect(socket).expect("connect");
        let mut reader = writer.try_clone().expect("clone");
        let reading = std::thread::spawn(move || std::io::copy(&mut reader, &mut std::io::sink()));
        let requests = ECHO.repeat(5000);
        while !stopped.load(Ordering::Relaxed) {
            writer.write_all(&requests).expect("write");
        }
        writer.shutdown(std::net::Shutdown::Write).expect("shut");
        reading.join().expect("no panic").expect("read")
    });
    let stream = UnixStream::connect(&server.socket).await.expect("connect");
    let (reader, mut writer) = stream.into_split();
    let mut messages = MessageReader::new(reader);
    let mut max_latency = Duration::ZERO;
    let start = std::time::Instant::now();
    while start.elapsed() < Duration::from_secs(2) {
        let sent_at = std::time::Instant::now();
        writer.write_all(ECHO).await.expect("write");
        messages.next().await;
        max_latency = max_latency.max(sent_at.elapsed());
    }
    stop.store(true, Ordering::Relaxed);
    let read = tokio::task::spawn_blocking(move || busy.join());
    let read = read.await.expect("no panic").expect("no panic");
    assert!(read > 1 << 20, "the busy client got only {read} bytes");
    assert!(max_latency < Duration::from_millis(700), "{max_latency:?}");
    server.service.close().await;
}

/// The first eight sessions run in the service's runtime, and all others in the overflow runtime.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn many_sessions_use_overflow_runtime() {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let overflow = builder.worker_threads(1).enable_all().build();
    // Leaked, as a failed assertion would drop it within another runtime, which panics.
    let overflow = Box::leak(Box::new(overflow.expect("runtime")));
    let server = start();
    server
        .service
        .set_overflow_runtime(overflow.handle().clone());
    let mut clients = Vec::new();
    for (count, overflow_count) in [(8, 0), (9, 1), (12, 4)] {
        while clients.len() < count {
            let stream = UnixStream::connect(&server.socket).await.expect("connect");
            let (reader, writer) = stream.into_split();
            clients.push((MessageReader::new(reader), writer));
        }
        for (n, (messages, writer)) in clients.iter_mut().enumerate() {
            let request = insert(n, "x");
            writer.write_all(request.as_bytes()).await.expect("write");
            let reply = messages.next().await;
            assert!(reply.starts_with(r#"{"error":null"#), "{reply}");
        }
        assert_eq!(
            overflow.metrics().num_alive_tasks(),
            overflow_count,
            "{count}"
        );
    }
    drop(clients);
    server.service.close().await;
}

/// A session sends a limited number of bytes in a turn. Wherever a reply ends, the next request must be handled.
#[tokio::test]
async fn request_behind_large_reply_is_answered() {
    let server = start();
    let listener = Listener::open(&Remote::Tcp(([127, 0, 0, 1], 0).into())).expect("listen");
    let port = listener.port().expect("port");
    let options = SessionOptions {
        probe_interval: None,
        ..SessionOptions::default()
    };
    tokio::spawn(
        server
            .service
            .clone()
            .accept(Arc::new(listener), RemoteContext::new("", options)),
    );
    let mut stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("connect");
    let (reader, mut writer) = UnixStream::connect(&server.socket)
        .await
        .expect("connect")
        .into_split();
    let mut inserted = MessageReader::new(reader);
    let reply = |text: &str| {
        format!(r#"{{"id":1,"result":[{{"rows":[{{"text":"{text}"}}]}}],"error":null}}"#)
    };
    // The longest replies come first, so that the socket's buffer has grown for the others.
    for n in (1..=16).rev() {
        let text = "x".repeat((n << 17) - reply("").len());
        writer
            .write_all(insert(n, &text).as_bytes())
            .await
            .expect("write");
        inserted.next().await;
        let select =
            format!(r#"{{"op":"select","table":"T","where":[["n","==",{n}]],"columns":["text"]}}"#);
        let requests = format!(
            r#"{{"method":"transact","params":["D",{select}],"id":1}}{{"method":"echo","params":[],"id":2}}"#
        );
        stream.write_all(requests.as_bytes()).await.expect("write");
        let expected = reply(&text) + r#"{"id":2,"result":[],"error":null}"#;
        let mut received = vec![0; expected.len()];
        let read = tokio::time::timeout(TIMEOUT, stream.read_exact(&mut received));
        read.await.expect("in time").expect("read");
        assert!(received == expected.as_bytes(), "reply {n}");
    }
}
