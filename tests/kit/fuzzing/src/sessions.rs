//! Complete sessions of clients with a server, over a socket.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use ovsdb::jsonrpc::Framer;
use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::hand_over::opening::{Continuation, Library, continuation};
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::{Builder, Runtime};

use crate::sample_database::version;

/// Maximum size of an input in bytes. The rest is ignored, as it only takes time.
const MAX_INPUT: usize = 64 << 10;
/// Maximum duration of a session. A longer one counts as hanging.
const SESSION_TIMEOUT: Duration = Duration::from_secs(20);

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    let builder = builder.worker_threads(1).enable_all();
    builder.build().expect("a runtime")
});
static DIRECTORY: LazyLock<TempDir> = LazyLock::new(|| tempfile::tempdir().expect("a directory"));

/// Sends an input to a server, and checks that all replies are JSON and that the session ends. Bit 0 of the first byte
/// makes the client read-only, and bit 1 gives it a role. The client sends the rest at once, and then closes its side.
pub fn run(data: &[u8]) {
    let Some((flags, input)) = data.split_first() else {
        return;
    };
    let options = SessionOptions {
        read_only: flags & 1 != 0,
        role: (flags & 2 != 0).then(|| "role".to_owned()),
        ..SessionOptions::default()
    };
    let input = &input[..input.len().min(MAX_INPUT)];
    // A follower decides as soon as it has the library's request for the role, so later bytes must not matter.
    for library in [
        Library::C,
        Library::Python(ovsdb::Uuid::nil()),
        Library::Libovsdb,
    ] {
        let early = continuation(library, &input[..input.len() / 2]);
        if matches!(early, Continuation::Role | Continuation::LockAndRole) {
            assert_eq!(continuation(library, input), early);
        }
    }
    let received = RUNTIME.block_on(async {
        tokio::time::timeout(SESSION_TIMEOUT, run_session(options, input))
            .await
            .expect("the session ends")
    });
    let mut framer = Framer::default();
    framer.push(&received);
    while let Some((_, length)) = framer.peek().expect("the server sends JSON") {
        framer.consume(length);
    }
    assert!(
        framer.unhandled() == 0,
        "the last message of the server is incomplete"
    );
}

/// Returns all data that the server sends to a client that sends `input`.
async fn run_session(options: SessionOptions, input: &[u8]) -> Vec<u8> {
    let service = Service::new().expect("a service");
    let added = service.add(version(), Box::new(InMemoryLog));
    drop(added.expect("no other database"));
    let socket = DIRECTORY.path().join("socket");
    let listener = Listener::open(&Remote::Unix(socket.clone())).expect("a socket");
    let context = RemoteContext::new("", options);
    let accepting = tokio::spawn(service.clone().accept(Arc::new(listener), context));
    let mut client = ovsdb_net::unix::connect(&socket).expect("a connection");
    let (mut replies, mut output) = client.split();
    let mut received = Vec::new();
    let sending = async {
        // The server may have closed the connection already.
        let _ = output.write_all(input).await;
        let _ = output.shutdown().await;
    };
    let (_, _) = tokio::join!(sending, replies.read_to_end(&mut received));
    while service.session_count() > 0 {
        tokio::task::yield_now().await;
    }
    accepting.abort();
    // The next session creates its socket at the same path.
    let _ = accepting.await;
    received
}
