//! Monitor updates for clients that only listen.
//!
//! Connections are in memory and all tasks share one thread, so a test can run them until all are idle. Neither
//! a later request nor a timer can hide that a session was not woken.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;

const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","tables":{
    "A":{"columns":{"text":{"type":"string"}}},"B":{"columns":{"text":{"type":"string"}}}}}"#;

fn start() -> (Arc<Service>, Client) {
    let service = Service::new().expect("service");
    let schema = Schema::from_text(SCHEMA.as_bytes()).expect("schema");
    let version = Version::empty(Arc::new(schema));
    service.add(version, Box::new(InMemoryLog)).expect("added");
    let writer = Client::connect(&service, None);
    (service, writer)
}

async fn run_other_tasks() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

struct Client(InMemoryStream);

impl Client {
    fn connect(service: &Arc<Service>, probe_interval: Option<Duration>) -> Client {
        let (near, far) = InMemoryStream::pair();
        let (stream, peer) = (Stream::InMemory(far), "client".to_owned());
        let options = SessionOptions {
            probe_interval,
            ..SessionOptions::default()
        };
        service.begin(
            Connection { stream, peer },
            &RemoteContext::new("", options),
        );
        Client(near)
    }

    async fn monitoring(service: &Arc<Service>, tables: &str) -> Client {
        let client = Client::connect(service, None);
        client.monitor(tables).await;
        client
    }

    async fn monitor(&self, tables: &str) {
        self.call("monitor_cond", &format!(r#""D","m",{{{tables}}}"#))
            .await;
    }

    async fn insert(&self, table: &str, text: &str) {
        let params =
            format!(r#""D",{{"op":"insert","table":"{table}","row":{{"text":"{text}"}}}}"#);
        self.call("transact", &params).await;
    }

    async fn call(&self, method: &str, params: &str) -> String {
        let request = format!(r#"{{"method":"{method}","params":[{params}],"id":1}}"#);
        let mut rest = request.as_bytes();
        while !rest.is_empty() {
            rest = &rest[self.0.try_write(rest).expect("the server reads")..];
            run_other_tasks().await;
        }
        let reply = self.received().await;
        assert!(reply.contains(r#""error":null"#), "{reply}");
        reply
    }

    async fn received(&self) -> String {
        let (mut all, mut buffer) = (Vec::new(), vec![0; 1 << 16]);
        while let Ok(count @ 1..) = self.0.try_read(&mut buffer) {
            all.extend_from_slice(&buffer[..count]);
            run_other_tasks().await;
        }
        String::from_utf8(all).expect("UTF-8")
    }
}

#[tokio::test]
async fn each_of_many_clients_gets_each_update_once() {
    let (service, writer) = start();
    let mut clients = Vec::new();
    for _ in 0..150 {
        clients.push(Client::monitoring(&service, r#""A":{}"#).await);
    }
    for text in ["first", "second"] {
        writer.insert("A", text).await;
        for client in &clients {
            let received = client.received().await;
            assert_eq!(received.matches("update2").count(), 1);
            assert!(received.contains(text), "{received}");
        }
        clients.remove(70);
    }
}

#[tokio::test]
async fn update_that_is_larger_than_the_connection_holds_arrives_whole() {
    let (service, writer) = start();
    let client = Client::monitoring(&service, r#""A":{}"#).await;
    writer.insert("A", &"#".repeat(600_000)).await;
    assert_eq!(client.received().await.matches('#').count(), 600_000);
}

#[tokio::test]
async fn client_that_stops_reading_delays_no_other_and_catches_up() {
    let (service, writer) = start();
    let slow = Client::monitoring(&service, r#""A":{}"#).await;
    let fast = Client::monitoring(&service, r#""A":{}"#).await;
    for _ in 0..200 {
        writer.insert("A", &"#".repeat(10_000)).await;
        assert_eq!(fast.received().await.matches('#').count(), 10_000);
    }
    let received = slow.received().await;
    assert_eq!(received.matches('#').count(), 2_000_000);
    let updates = received.matches("update2").count();
    assert!(updates < 50, "{updates} updates were queued, not merged");
}

#[tokio::test]
async fn monitors_of_overlapping_tables_come_and_go_independently() {
    let (service, writer) = start();
    let one = Client::monitoring(&service, r#""A":{}"#).await;
    let other = Client::monitoring(&service, r#""A":{"columns":["text"]}"#).await;
    let both = Client::monitoring(&service, r#""A":{},"B":{}"#).await;
    let notified_by = async |table| {
        writer.insert(table, "").await;
        let received = tokio::join!(one.received(), other.received(), both.received());
        <[String; 3]>::from(received).map(|text| text.contains("update2"))
    };
    assert_eq!(notified_by("A").await, [true, true, true]);
    assert_eq!(notified_by("B").await, [false, false, true]);
    one.call("monitor_cancel", r#""m""#).await;
    both.call("monitor_cancel", r#""m""#).await;
    assert_eq!(notified_by("A").await, [false, true, false]);
    both.monitor(r#""A":{},"B":{}"#).await;
    assert_eq!(notified_by("B").await, [false, false, true]);
}

#[tokio::test]
async fn client_that_gets_updates_must_still_answer_probes() {
    let (service, writer) = start();
    let client = Client::connect(&service, Some(Duration::from_millis(200)));
    let mut received = client.call("monitor_cond", r#""D","m",{"A":{}}"#).await;
    let begun = Instant::now();
    while !client.0.is_closed() {
        assert!(begun.elapsed() < Duration::from_secs(60), "still connected");
        writer.insert("A", "").await;
        received += &client.received().await;
    }
    assert!(received.contains("update2") && received.contains("echo"));
}

#[tokio::test]
async fn client_with_several_monitors_gets_the_updates_of_each() {
    let (service, writer) = start();
    let client = Client::monitoring(&service, r#""A":{}"#).await;
    client
        .call("monitor_cond", r#""D","n",{"A":{},"B":{}}"#)
        .await;
    for (table, updates) in [("A", 2), ("B", 1), ("A", 2)] {
        writer.insert(table, "").await;
        assert_eq!(client.received().await.matches("update2").count(), updates);
    }
}
