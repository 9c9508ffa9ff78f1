//! Sessions under load: slow readers, silent and busy clients, and conversions.

use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_testkit::MessageReader;
use ovsdb_testkit::wait::DEADLINE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UnixStream};

use crate::in_memory_client::Client;
use crate::local_server::{MONITOR, SCHEMA, insert, start};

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

/// The kernel holds megabytes of the reply, and would report free space only after several probe intervals. The client
/// shares the server's only thread, so it reads between two deadlines even if the process stalls.
#[tokio::test]
async fn client_that_slowly_reads_a_large_reply_needs_to_answer_no_probe() {
    const INTERVAL: Duration = Duration::from_millis(500);
    const SIZE: usize = 8 << 20;
    let address = "127.0.0.1:0".parse().expect("address");
    let listener = Listener::open(&Remote::Tcp(address)).expect("listen");
    let address = ([127, 0, 0, 1], listener.port().expect("port")).into();
    let options = SessionOptions {
        probe_interval: Some(INTERVAL),
        ..SessionOptions::default()
    };
    let service = Service::new().expect("service");
    tokio::spawn(service.accept(Arc::new(listener), RemoteContext::new("", options)));
    let socket = TcpSocket::new_v4().expect("socket");
    socket.set_recv_buffer_size(32 << 10).expect("option");
    let mut client = socket.connect(address).await.expect("connect");
    let echo = format!(
        r#"{{"id":1,"method":"echo","params":["{}"]}}"#,
        "x".repeat(SIZE)
    );
    client.write_all(echo.as_bytes()).await.expect("write");
    let mut reply = vec![0; SIZE];
    for (number, piece) in reply.chunks_mut(64 << 10).enumerate() {
        client.read_exact(piece).await.expect("the whole reply");
        if number < 25 {
            tokio::time::sleep(INTERVAL / 4).await;
        }
    }
}

/// The responsive client is a task on the server's only thread, and a probe wakes it directly. So it always answers before
/// the server checks the timer again, even if the process stalls.
#[tokio::test]
async fn client_is_disconnected_unless_it_answers_probes() {
    const INTERVAL: Duration = Duration::from_millis(100);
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
    let mut silent = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("connect");
    let responsive = Client::connect(&service, Some(INTERVAL));
    let responsive = tokio::spawn(async move {
        for _ in 0..3 {
            assert_eq!(responsive.next_bytes().await, ECHO);
            responsive.send(r#"{"id":"echo","result":[],"error":null}"#);
        }
    });
    let mut received = String::new();
    let end = silent.read_to_string(&mut received);
    tokio::time::timeout(DEADLINE, end)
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

/// Both clients share the server's only thread. The busy one's connection holds all of its requests and replies, so its
/// session never has to wait. The other client's delay is counted in replies to the busy one.
#[tokio::test]
async fn client_with_endless_requests_does_not_delay_others() {
    const ECHO: &str = r#"{"method":"echo","params":[],"id":0}"#;
    const REPLY: &str = r#"{"id":0,"result":[],"error":null}"#;
    const COUNT: usize = 100_000;
    /// Number of requests that the server gets in four reads.
    const MAX_DELAY: usize = 4 * (64 << 10) / ECHO.len();
    let server = start();
    let streams = InMemoryStream::pair_with_capacity(COUNT * ECHO.len());
    let busy = Client::connect_over(streams, &server.service, None);
    let other = Client::connect(&server.service, None);
    busy.send(&ECHO.repeat(COUNT));
    let mut answered = 0;
    let turns = tokio::time::timeout(DEADLINE, async {
        while answered < COUNT {
            other.send(ECHO);
            assert_eq!(other.next_bytes().await, REPLY);
            let delay = busy.take_arrived().len() / REPLY.len();
            assert!(delay <= MAX_DELAY, "an echo waited for {delay} requests");
            answered += delay;
        }
    });
    turns.await.expect("all replies for the busy client");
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
