//! Serving the clients of a control socket.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ovsdb::json::Document;
use ovsdb::jsonrpc::Framer;
use ovsdb::jsonrpc::limits::MAX_CONTROL_REQUEST;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_server::listener::Listener;
use ovsdb_server::message_log;
use ovsdb_util::{ThreadLimit, panics};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{Instrument as _, Span};

use crate::control::Commands;
use crate::control::format::ReplyFormat;

/// Maximum time to finish commands and replies when the server stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of threads that the clients of one socket occupy. Further commands wait.
const MAX_THREADS: usize = 4;

/// Serves a control socket until `shutdown` is done. Then it waits for replies in progress, such as the one to
/// `exit`.
pub async fn serve(
    listener: Listener,
    commands: Arc<Commands>,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    let (stop, stopped) = watch::channel(false);
    let mut clients = JoinSet::new();
    let threads = Arc::new(ThreadLimit::new(MAX_THREADS));
    // Further connections are closed at once.
    let max_clients = ovsdb_util::descriptors::shares().control;
    tokio::pin!(shutdown);
    let result = loop {
        tokio::select! {
            () = &mut shutdown => break Ok(()),
            Some(_) = clients.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok(Connection { peer, .. }) if clients.len() >= max_clients => {
                    tracing::warn!("{peer}: rejected: limit of {max_clients} control connections reached");
                }
                Ok(connection) => {
                    let client = serve_client(connection, commands.clone(), stopped.clone());
                    let (threads, client) = (threads.clone(), panics::contain(client.in_current_span()));
                    clients.spawn(async move { threads.apply(client).await });
                }
                Err(error) => break Err(error),
            },
        }
    };
    drop(listener);
    let _ = stop.send(true);
    let all = async { while clients.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, all).await;
    result
}

/// Serves a client, one request at a time as `ovsdb-server` does.
async fn serve_client(
    Connection { mut stream, peer }: Connection,
    commands: Arc<Commands>,
    mut stopped: watch::Receiver<bool>,
) {
    let mut input = Framer::default();
    let mut format = ReplyFormat::default();
    loop {
        let request = tokio::select! {
            biased;
            request = next_text(&mut stream, &mut input) => request,
            _ = stopped.wait_for(|stopped| *stopped) => return,
        };
        let reply = match request {
            Ok(Some(document)) => {
                message_log::received(&Span::current(), &peer, document.root());
                commands.answer_in(document.root(), &mut format).await
            }
            Ok(None) => return,
            Err(why) => Err(why),
        };
        match reply {
            Ok(reply) => {
                message_log::sent_text(&Span::current(), &peer, &reply);
                crate::logging::before_reply();
                if stream.write_all(&reply).await.is_err() {
                    return;
                }
            }
            Err(why) => {
                tracing::warn!("{peer}: {why}, closing the control connection");
                return;
            }
        }
    }
}

/// Reads the next JSON text. Returns `None` if the client has closed the connection.
async fn next_text(
    stream: &mut Stream,
    input: &mut Framer,
) -> Result<Option<Document<Bytes>>, String> {
    loop {
        if let Some(document) = input.take().map_err(|e| e.to_string())? {
            return Ok(Some(document));
        }
        if input.memory() >= MAX_CONTROL_REQUEST {
            return Err(format!("request longer than {MAX_CONTROL_REQUEST} bytes"));
        }
        match stream.read_buf(&mut input.read_buffer()).await {
            Ok(0) => return Ok(None),
            Ok(_) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb_server::remote::Remote;
    use ovsdb_testkit::environment::short_temp_dir;
    use ovsdb_testkit::wait::DEADLINE;
    use tokio::net::UnixStream;

    #[tokio::test]
    async fn invalid_input_closes_only_its_connection() {
        let folder = tempfile::tempdir_in(short_temp_dir()).unwrap();
        let path = folder.path().join("c.ctl");
        let listener = Listener::open(&Remote::Unix(path.clone())).unwrap();
        let mut commands = Commands::new("program 1.0");
        commands.register("join", Some("WORD..."), 1, 3, |args| async move {
            Ok(args.join("+"))
        });
        let server = tokio::spawn(serve(listener, Arc::new(commands), std::future::pending()));
        let mut other = UnixStream::connect(&path).await.unwrap();
        for garbage in [
            b"hello".to_vec(),
            b"{}".to_vec(),
            [b"[\"".to_vec(), vec![b'x'; MAX_CONTROL_REQUEST]].concat(),
        ] {
            let mut client = UnixStream::connect(&path).await.unwrap();
            let _ = client.write_all(&garbage).await;
            let mut byte = [0];
            let end = tokio::time::timeout(DEADLINE, client.read(&mut byte)).await;
            assert!(matches!(end.expect("closed"), Ok(0) | Err(_)));
        }
        let two =
            br#"{"id":1,"method":"join","params":["a"]}{"id":"x","method":"join","params":[1]}"#;
        other.write_all(two).await.unwrap();
        let expected = concat!(
            r#"{"id":1,"result":"a\n","error":null}"#,
            r#"{"id":"x","result":null,"error":"\"join\" command has non-string argument\n"}"#
        );
        let mut got = vec![0; expected.len()];
        other.read_exact(&mut got).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&got), expected);
        server.abort();
    }
}
