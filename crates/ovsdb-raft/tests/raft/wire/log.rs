//! Log lines about invalid peers. The tracing subscriber is global, so no other test of this binary may set one.

use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use ovsdb_fixtures::raft::transport::*;
use ovsdb_raft::entry::Servers;
use ovsdb_raft::wire::transport::{ConnectionEvent, LocalMember};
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
        .with_max_level(tracing::Level::WARN)
        .with_writer(move || writer.clone())
        .finish();
    tracing::subscriber::set_global_default(subscriber).expect("the only one");
    // Another thread may already have cached a log statement as disabled.
    tracing::callsite::rebuild_interest_cache();
    let start = Instant::now();
    let address = reserve("127.0.0.1");
    let members = Servers::new();
    // The database name distinguishes this test's log lines from those of other tests.
    let member = LocalMember {
        db: "logged".into(),
        ..local(1, address)
    };
    let mut one = Endpoint::start(member, address, &members, without_timeouts());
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
        .filter(|line| line.contains("invalid message") && line.contains("db=\"logged\""))
        .collect();
    // The limit is a burst of 10 lines, and one more every 2 seconds.
    let allowed = 10 + start.elapsed().as_secs() as usize / 2;
    assert!((10..=allowed).contains(&rejections.len()), "{text}");
    for part in [
        "WARN",
        " tcp:127.0.0.1:",
        ": invalid message: message is not a JSON object: connection closed",
    ] {
        assert!(rejections[0].contains(part), "{}", rejections[0]);
    }
}
