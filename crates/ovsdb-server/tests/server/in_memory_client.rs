//! A client on an in-memory connection. On a single-threaded runtime, it and the server take turns in a fixed order.

use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_testkit::wait::DEADLINE;
use tokio::io::Interest;

async fn run_other_tasks() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

pub struct Client(pub InMemoryStream);

impl Client {
    pub fn connect(service: &Arc<Service>, probe_interval: Option<Duration>) -> Client {
        Client::connect_over(InMemoryStream::pair(), service, probe_interval)
    }

    pub fn connect_over(
        (near, far): (InMemoryStream, InMemoryStream),
        service: &Arc<Service>,
        probe_interval: Option<Duration>,
    ) -> Client {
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

    pub async fn monitoring(service: &Arc<Service>, tables: &str) -> Client {
        let client = Client::connect(service, None);
        client.monitor(tables).await;
        client
    }

    pub async fn monitor(&self, tables: &str) {
        self.call("monitor_cond", &format!(r#""D","m",{{{tables}}}"#))
            .await;
    }

    pub async fn insert(&self, table: &str, text: &str) {
        let params =
            format!(r#""D",{{"op":"insert","table":"{table}","row":{{"text":"{text}"}}}}"#);
        self.call("transact", &params).await;
    }

    pub async fn call(&self, method: &str, params: &str) -> String {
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

    /// Sends a text that fits into the connection, without letting the server run.
    pub fn send(&self, text: &str) {
        assert_eq!(self.0.try_write(text.as_bytes()).ok(), Some(text.len()));
    }

    /// Returns what has arrived, without letting the server run.
    pub fn take_arrived(&self) -> String {
        let (mut all, mut buffer) = (Vec::new(), [0; 4096]);
        while let Ok(count @ 1..) = self.0.try_read(&mut buffer) {
            all.extend_from_slice(&buffer[..count]);
        }
        String::from_utf8(all).expect("UTF-8")
    }

    /// Waits until bytes arrive, and returns them. They are empty at the end of the connection.
    pub async fn next_bytes(&self) -> String {
        let readable = tokio::time::timeout(DEADLINE, self.0.ready(Interest::READABLE));
        readable.await.expect("a message");
        self.take_arrived()
    }

    /// Returns all that the server has to send.
    pub async fn received(&self) -> String {
        let (mut all, mut buffer) = (Vec::new(), vec![0; 1 << 16]);
        while let Ok(count @ 1..) = self.0.try_read(&mut buffer) {
            all.extend_from_slice(&buffer[..count]);
            run_other_tasks().await;
        }
        String::from_utf8(all).expect("UTF-8")
    }
}
