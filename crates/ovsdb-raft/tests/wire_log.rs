//! Log lines about invalid peers. This test needs its own process, as the tracing subscriber is global.

#[path = "wire/support.rs"]
mod support;

use std::io::Write;
use std::sync::{Arc, Mutex};

use ovsdb_raft::entry::Servers;
use ovsdb_raft::wire::transport::{ConnectionEvent, TransportConfig};
use support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("lock").extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn rejections_are_logged_with_a_rate_limit() {
    let lines = Lines::default();
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_writer(move || writer.clone())
        .finish();
    tracing::subscriber::set_global_default(subscriber).expect("the only one");
    let address = free("127.0.97.1");
    let members = Servers::new();
    let mut one = Node::start(
        local(1, address),
        address,
        &members,
        TransportConfig::default(),
    );
    for _ in 0..40 {
        let mut stream = TcpStream::connect(address).await.expect("connected");
        stream.write_all(b"[]").await.expect("written");
        one.wait("a rejection", |event| match event {
            ConnectionEvent::Refused { .. } => Some(()),
            _ => None,
        })
        .await;
    }
    let text = String::from_utf8(lines.0.lock().expect("lock").clone()).expect("text");
    let rejections: Vec<_> = text
        .lines()
        .filter(|line| line.contains("invalid message"))
        .collect();
    assert!((10..30).contains(&rejections.len()), "{text}");
    for part in [
        "WARN",
        " tcp:127.0.0.1:",
        ": invalid message: message is not a JSON object: connection closed",
        "db=\"test\"",
    ] {
        assert!(rejections[0].contains(part), "{}", rejections[0]);
    }
}
