//! The order of replies and updates for clients that send requests without waiting.

use std::sync::Arc;

use ovsdb_engine::Version;
use ovsdb_server::commit_log::{CommitCallback, CommitLog, Proposal};
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_testkit::MessageReader;
use ovsdb_testkit::wait::DEADLINE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use crate::local_server::{MONITOR, insert, start, start_with};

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

    fn convert(&self, _: u64, _: Version, done: CommitCallback) {
        done(Ok(()));
    }

    fn is_replicated(&self) -> bool {
        true
    }
}

/// A transaction in a cluster can take arbitrarily long, and a client that probes the connection meanwhile must not
/// disconnect. `ovsdb-server` behaves the same way.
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
    let (_, end) = tokio::time::timeout(DEADLINE, both).await.expect("in time");
    end.expect("the end");
    assert_eq!(received.matches(r#"{"uuid":"#).count(), COUNT);
    assert_eq!(received.matches(r#""id":"e"#).count(), COUNT);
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
        let read = tokio::time::timeout(DEADLINE, stream.read_exact(&mut received));
        read.await.expect("in time").expect("read");
        assert!(received == expected.as_bytes(), "reply {n}");
    }
}
