//! A client connection that sends one request at a time, or a few together.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use ovsdb::json::{Document, Json, write};
use ovsdb::jsonrpc::envelope::Output as _;
use ovsdb::jsonrpc::limits::DEFAULT_MAX_REPLY;
use ovsdb::jsonrpc::{Framer, Message, envelope};
use ovsdb_util::text::os_error_text;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::address::Address;
use crate::client::{keys, source};
use crate::connect::{ConnectTimeouts, connect_from};
use crate::stream::Stream;

/// Callers limit the time of a whole request, and most of them to less than that of a handshake.
const TIMEOUTS: ConnectTimeouts = ConnectTimeouts {
    connect: Duration::MAX,
    handshake: Duration::from_secs(30),
};

/// A connection to an OVSDB server. It has no timeouts: callers set them.
#[derive(Debug)]
pub struct Client {
    stream: Stream,
    input: Framer,
    last_id: i64,
    max_message: usize,
    progress: ProgressCallback,
    /// The notifications that calls have received, until they are taken. `None` if they are ignored.
    notifications: Option<Vec<Document<Bytes>>>,
}

/// Called with the number of bytes received so far of the current message.
struct ProgressCallback(Box<dyn Fn(usize) + Send>);

impl std::fmt::Debug for ProgressCallback {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("ProgressCallback")
    }
}

/// Why a call returned no result.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The connection failed.
    #[error("{}", os_error_text(.0))]
    Io(#[from] io::Error),
    /// The server closed the connection.
    #[error("the server closed the connection")]
    Closed,
    /// The server sent data that is not a valid reply.
    #[error("the server does not speak OVSDB: {0}")]
    Protocol(String),
    /// The server does not know the method.
    #[error("unknown method")]
    UnknownMethod,
    /// The server replied with an error, given here as text, or cannot be used for this reason.
    #[error("{0}")]
    Rejected(String),
}

/// The result of a call as JSON text, or the server's error.
pub type CallResult = Result<Vec<u8>, CallError>;

impl Client {
    /// Connects to a server. Resolves its name if necessary.
    ///
    /// # Errors
    /// If the connection or the TLS handshake fails, or if no TLS files are loaded for an `ssl:` address.
    pub async fn connect(remote: &Address) -> io::Result<Client> {
        let (source, keys) = (source::get(), keys::of(remote));
        let connected = connect_from(source, remote, Path::new(""), keys.as_ref(), TIMEOUTS).await;
        let stream = connected.map_err(|failure| failure.error)?.into();
        Ok(Client::on(stream))
    }

    /// Creates the client of a stream that is connected already.
    pub fn on(stream: Stream) -> Client {
        Client {
            stream,
            input: Framer::default(),
            last_id: 0,
            max_message: DEFAULT_MAX_REPLY,
            progress: ProgressCallback(Box::new(|_| {})),
            notifications: None,
        }
    }

    /// Sets the maximum length of a received message, in bytes. Calls fail if the server sends a longer one.
    pub fn set_max_message(&mut self, bytes: usize) {
        self.max_message = bytes;
    }

    /// Sets a callback that gets the number of bytes received so far of the current message.
    pub fn on_progress(&mut self, callback: impl Fn(usize) + Send + 'static) {
        self.progress = ProgressCallback(Box::new(callback));
    }

    /// Returns the notifications that have preceded the replies since the last call of this function. Until its first
    /// call, they are ignored. A server sends a monitor's pending updates before any reply, so an `echo` fetches them.
    pub fn take_notifications(&mut self) -> Vec<Document<Bytes>> {
        self.notifications.replace(Vec::new()).unwrap_or_default()
    }

    /// Calls a method and waits for its reply. `params` is a JSON array. Returns the result as JSON text.
    ///
    /// # Errors
    /// If the server replies with an error, or if the connection fails.
    pub async fn call(&mut self, method: &str, params: &str) -> CallResult {
        let mut results = self.call_together(&[(method, params)]).await?;
        results.pop().unwrap_or(Err(CallError::Closed))
    }

    /// Calls several methods with their parameters in one round trip, and returns a result for each, in their order.
    /// Nothing is read until all are sent, so only the first request may be long.
    ///
    /// # Errors
    /// If the connection fails before the last reply.
    pub async fn call_together(
        &mut self,
        calls: &[(&str, &str)],
    ) -> Result<Vec<CallResult>, CallError> {
        let first_id = self.last_id + 1;
        let mut requests = Vec::new();
        for (method, params) in calls {
            self.last_id += 1;
            let id = self.last_id.to_string();
            envelope::request(&mut requests, id.as_bytes(), method, params.as_bytes());
        }
        self.stream.write_all(&requests).await?;
        let mut results = BTreeMap::new();
        let mut kept = 0;
        while results.len() < calls.len() {
            let document = self.receive().await?;
            let message = Message::parse(document.root()).map_err(CallError::Protocol)?;
            match message {
                Message::Request { method, params, id } if method == "echo" => {
                    let mut reply = Vec::new();
                    envelope::reply(&mut reply, id.source(), |out| out.put(params.source()));
                    self.stream.write_all(&reply).await?;
                }
                Message::Reply { id, result, error }
                    if let Some(id) = id.integer()
                        && (first_id..=self.last_id).contains(&id) =>
                {
                    let result = match (result, error) {
                        (Some(result), None) => Ok(result.source().to_vec()),
                        (_, Some(error)) => Err(error_of(error)),
                        (None, None) => Ok(b"null".to_vec()),
                    };
                    results.insert(id, result);
                }
                Message::Notification { .. } => {
                    if let Some(notifications) = &mut self.notifications {
                        kept += document.root().source().len();
                        if kept > self.max_message {
                            let why = format!("over {} bytes of notifications", self.max_message);
                            return Err(CallError::Protocol(why));
                        }
                        notifications.push(document);
                    }
                }
                // Late replies are ignored.
                _ => {}
            }
        }
        Ok(results.into_values().collect())
    }

    async fn receive(&mut self) -> Result<Document<Bytes>, CallError> {
        let invalid = |what: &dyn std::fmt::Display| CallError::Protocol(what.to_string());
        loop {
            if let Some(document) = self.input.take().map_err(|e| invalid(&e))? {
                return Ok(document);
            }
            if self.input.unhandled() >= self.max_message {
                let limit = self.max_message;
                return Err(invalid(&format!("message longer than {limit} bytes")));
            }
            if self.stream.read_buf(&mut self.input.read_buffer()).await? == 0 {
                return Err(CallError::Closed);
            }
            (self.progress.0)(self.input.unhandled());
        }
    }
}

/// Converts the `error` member of a reply. The text is `details (error)` for an OVSDB error object, and the JSON text
/// for anything else.
fn error_of(error: Json<'_>) -> CallError {
    let text = |name: &str| Some(error.member(name)?.string()?.into_owned());
    if error.is_string("unknown method") {
        return CallError::UnknownMethod;
    }
    CallError::Rejected(match (text("error"), text("details")) {
        (Some(tag), Some(details)) => format!("{details} ({tag})"),
        (Some(tag), None) => tag,
        (None, _) => match error.string() {
            Some(text) => text.into_owned(),
            None => String::from_utf8_lossy(error.source()).into_owned(),
        },
    })
}

/// Returns a string as JSON text, for the parameters of a call.
pub fn quoted(text: &str) -> String {
    let mut out = Vec::new();
    write::string(&mut out, text);
    String::from_utf8_lossy(&out).into_owned()
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixListener;

    use super::*;
    use ovsdb_testkit::environment::short_temp_dir;

    /// Returns the result of a call that the server answers with these bytes.
    async fn call(answer: &[u8]) -> Result<Vec<u8>, CallError> {
        let directory = tempfile::tempdir_in(short_temp_dir()).expect("a directory");
        let path = directory.path().join("s");
        let listener = UnixListener::bind(&path).expect("a socket");
        let answer = answer.to_vec();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let mut request = [0; 1024];
            let length = stream.read(&mut request).await.expect("a request");
            stream.write_all(&answer).await.expect("sent");
            stream.shutdown().await.expect("the end");
            // The client may reply to an echo, which must not fail: so the socket stays open until the client closes
            // it.
            let mut rest = Vec::new();
            stream.read_to_end(&mut rest).await.expect("its end");
            request[..length].to_vec()
        });
        let remote = Address::Unix(path.to_string_lossy().into_owned());
        let mut client = Client::connect(&remote).await.expect("connected");
        let result = tokio::time::timeout(Duration::from_secs(20), client.call("m", "[1]"));
        let result = result.await.expect("an end");
        drop(client);
        let request = server.await.expect("no panic");
        assert_eq!(request, br#"{"id":1,"method":"m","params":[1]}"#);
        result
    }

    #[tokio::test]
    async fn call_skips_echoes_notifications_and_other_replies() {
        let stream = concat!(
            r#"{"id":"echo","method":"echo","params":[]}"#,
            r#"{"id":null,"method":"update","params":[null,{}]}"#,
            r#"{"id":7,"result":[],"error":null} {"id":1,"error":null,"result":{"a":[1]}}"#
        );
        assert_eq!(
            call(stream.as_bytes()).await.expect("result"),
            br#"{"a":[1]}"#
        );
        let errors = [
            (
                r#"{"error":"unknown database","details":"no D"}"#,
                "no D (unknown database)",
            ),
            (r#"{"error":"timed out"}"#, "timed out"),
            (r#""unknown method""#, "unknown method"),
            (r#""canceled""#, "canceled"),
            ("[1]", "[1]"),
        ];
        for (error, words) in errors {
            let reply = format!(r#"{{"id":1,"result":null,"error":{error}}}"#);
            let returned = call(reply.as_bytes()).await.expect_err(error);
            assert_eq!(returned.to_string(), words);
        }
    }

    #[tokio::test]
    async fn calls_are_sent_before_any_reply_and_keep_their_order() {
        let (near, mut far) = tokio::net::UnixStream::pair().expect("sockets");
        let mut client = Client::on(Stream::Unix(near));
        let server = async {
            let expected = r#"{"id":1,"method":"a","params":[]}{"id":2,"method":"b","params":[7]}"#;
            let mut requests = vec![0; expected.len()];
            far.read_exact(&mut requests).await.expect("both requests");
            assert_eq!(requests, expected.as_bytes());
            let replies = concat!(
                r#"{"id":2,"result":[8],"error":null}{"id":3,"result":[],"error":null}"#,
                r#"{"id":1,"result":null,"error":"unknown method"}"#
            );
            far.write_all(replies.as_bytes()).await.expect("sent");
        };
        let (results, ()) =
            tokio::join!(client.call_together(&[("a", "[]"), ("b", "[7]")]), server);
        let results = results.expect("both replies");
        assert!(
            matches!(&results[..], [Err(CallError::UnknownMethod), Ok(second)] if second == b"[8]"),
            "{results:?}"
        );
    }

    #[tokio::test]
    async fn invalid_reply_is_an_error() {
        for (answer, words) in [
            ("", "the server closed the connection"),
            (r#"{"id":1,"#, "the server closed the connection"),
            ("[]", "the server does not speak OVSDB: "),
            ("HTTP/1.1 400", "the server does not speak OVSDB: "),
        ] {
            let error = call(answer.as_bytes()).await.expect_err(answer);
            assert!(error.to_string().starts_with(words), "{answer}: {error}");
        }
    }
}
