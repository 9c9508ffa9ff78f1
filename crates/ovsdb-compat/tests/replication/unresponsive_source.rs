//! A source that causes requests of the relay without reading them.

use std::io::Write;
use std::os::unix::net::UnixListener;

use crate::client::TIMEOUT;
use crate::local_server::LocalServer;

/// Number of bytes that the source sends at most. It causes more requests than a relay queues.
const MAX_SENT: usize = 256 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn source_that_does_not_read_is_disconnected() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let socket = dir.join("source.sock");
    let listener = UnixListener::bind(&socket).expect("a socket");
    let _relay = LocalServer::relay(dir, "local", &socket);
    let send = move || {
        let (mut relay, _) = listener.accept().expect("a relay");
        relay.set_write_timeout(Some(TIMEOUT)).expect("a timeout");
        // Each of these notifications makes the relay send its requests again.
        let canceled = r#"{"method":"monitor_canceled","params":[["monid","_Server"]],"id":null}"#
            .repeat(1024);
        let mut sent = 0;
        while sent < MAX_SENT {
            if let Err(error) = relay.write_all(canceled.as_bytes()) {
                return Some(error.kind());
            }
            sent += canceled.len();
        }
        None
    };
    let error = tokio::task::spawn_blocking(send).await.expect("a source");
    let closed = [
        std::io::ErrorKind::BrokenPipe,
        std::io::ErrorKind::ConnectionReset,
    ];
    assert!(
        error.is_some_and(|kind| closed.contains(&kind)),
        "{error:?}"
    );
}
