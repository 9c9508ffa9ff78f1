//! Monitor updates for clients that only listen.
//!
//! Connections are in memory and all tasks share one thread, so a test can run them until all are idle. Neither
//! a later request nor a timer can hide that a session was not woken.

use std::sync::Arc;
use std::time::Duration;

use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::service::Service;
use ovsdb_testkit::wait::DEADLINE;

use crate::in_memory_client::Client;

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
    // The client causes its first update itself, which therefore precedes the probe however slow the machine is.
    client.send(r#"{"method":"monitor_cond","params":["D","m",{"A":{}}],"id":1}"#);
    client.send(
        r#"{"method":"transact","params":["D",{"op":"insert","table":"A","row":{}}],"id":2}"#,
    );
    let mut received = String::new();
    let updates = tokio::time::timeout(DEADLINE, async {
        while !client.0.is_closed() {
            writer.insert("A", "").await;
            received += &client.received().await;
        }
    });
    updates.await.expect("the end of the connection");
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
