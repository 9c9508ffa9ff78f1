//! Runs the transcripts in `testdata`, which contain the messages that clients send and those that they receive.
//!
//! - `A> TEXT` sends bytes as client A. The first such line also opens A's connection.
//! - `A< TEXT` is a message that A received after the previous `>` line. The sender's messages come first, then those
//!   of the other clients by name.
//! - `A.` waits for A's next message.
//! - `A!` waits for the end of A's connection.
//! - `<N>` stands for a random UUID, numbered in the order of first occurrence. It can be sent as well.
//! - `#` starts a comment.
//!
//! Client R uses a read-only remote, and client S one with an RBAC role. `UPDATE_EXPECT=1` updates the files with
//! the received messages.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use expect_test::expect_file;
use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::listener::Listener;
use ovsdb_server::program_methods::{MethodCall, MethodResult};
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_testkit::MessageReader;
use ovsdb_testkit::environment::short_temp_dir;
use ovsdb_testkit::wait::{DEADLINE, wait_until_async};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;

const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","cksum":"1 1","tables":{
    "T":{"isRoot":true,"indexes":[["name"]],"columns":{
        "name":{"type":"string"},
        "n":{"type":"integer"},
        "set":{"type":{"key":"integer","min":0,"max":"unlimited"}}}},
    "U":{"isRoot":true,"columns":{"n":{"type":"integer"}}}}}"#;
/// ID of the requests whose reply shows that a client has received all earlier messages.
const SYNC: &str = "sync";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_match_transcripts() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata");
    let mut paths: Vec<_> = std::fs::read_dir(&dir)
        .expect("testdata")
        .map(|entry| entry.expect("entry").path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "no transcripts");
    for path in paths {
        // The diff does not name the file, so print it. A failed test shows this line before the diff.
        println!("{}", path.display());
        let transcript = std::fs::read_to_string(&path).expect("transcript");
        let actual = TranscriptRunner::start().await.run(&transcript).await;
        expect_file![path].assert_eq(&actual);
    }
}

/// Answers the program's own methods.
fn answer(call: &MethodCall) -> MethodResult {
    if call.method == "program.fail" {
        return Err("it has \"failed\"".to_owned());
    }
    // Later requests wait for the reply.
    std::thread::sleep(Duration::from_millis(20));
    let (params, host, may_write) = (&call.params, &call.host, call.may_write);
    Ok(format!(r#"{{"params":{params},"host":"{host}","may_write":{may_write}}}"#).into())
}

struct Client {
    connection: MessageReader<UnixStream>,
    /// The last sent text, for error messages.
    last_sent: String,
}

struct TranscriptRunner {
    service: Arc<Service>,
    /// The directory with one socket per remote.
    dir: tempfile::TempDir,
    clients: BTreeMap<String, Client>,
    uuids: Vec<String>,
}

impl TranscriptRunner {
    async fn start() -> TranscriptRunner {
        let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
        let service = Service::new().expect("service");
        let schema = Schema::from_text(SCHEMA.as_bytes()).expect("schema");
        let version = Version::empty(Arc::new(schema));
        service.add(version, Box::new(InMemoryLog)).expect("added");
        service.set_program_methods(&["program.call", "program.fail"], Arc::new(answer));
        let read_only = SessionOptions {
            read_only: true,
            ..SessionOptions::default()
        };
        let with_role = SessionOptions {
            role: Some("role".to_owned()),
            ..SessionOptions::default()
        };
        for (name, options) in [
            ("default", SessionOptions::default()),
            ("R", read_only),
            ("S", with_role),
        ] {
            let remote = Remote::Unix(dir.path().join(name));
            let listener = Listener::open(&remote).expect("listen");
            let context = RemoteContext::new(name, options);
            tokio::spawn(service.clone().accept(Arc::new(listener), context));
        }
        TranscriptRunner {
            service,
            dir,
            clients: BTreeMap::new(),
            uuids: Vec::new(),
        }
    }

    /// Runs a transcript, and returns it with the messages that were received.
    async fn run(&mut self, transcript: &str) -> String {
        let mut actual = String::new();
        let mut lines = transcript.lines().peekable();
        while let Some(line) = lines.next() {
            if let Some((_, "<")) = line.split_once(' ').map(|(head, _)| head.split_at(1)) {
                continue;
            }
            let _ = writeln!(actual, "{line}");
            let name = line.chars().next().unwrap_or('#').to_string();
            match line.get(1..2) {
                _ if name == "#" => {}
                Some(">") => {
                    let text = self.insert_uuids(line[2..].trim_start());
                    self.send(&name, &text).await;
                    // The message that the next line waits for may arrive at any time.
                    if lines.peek().and_then(|next| next.get(1..)) != Some(".") {
                        self.receive_all(&name, &mut actual).await;
                    }
                }
                Some(".") => self.receive_one(&name, &mut actual).await,
                Some("!") => {
                    let client = self.clients.remove(&name);
                    let end = client.expect("connected").next().await;
                    assert_eq!(end, None, "{name}: unexpected message");
                }
                _ => panic!("invalid line {line:?}"),
            }
        }
        self.service.close().await;
        wait_until_async("the end of all sessions", || {
            self.service.session_count() == 0
        })
        .await;
        actual
    }

    async fn send(&mut self, name: &str, text: &str) {
        if !self.clients.contains_key(name) {
            let remote = if matches!(name, "R" | "S") {
                name
            } else {
                "default"
            };
            let socket = self.dir.path().join(remote);
            let stream = UnixStream::connect(socket).await.expect("connect");
            let client = Client {
                connection: MessageReader::new(stream),
                last_sent: String::new(),
            };
            self.clients.insert(name.to_owned(), client);
        }
        let client = self.clients.get_mut(name).expect("client");
        client.last_sent = format!("{name} sent {text}");
        client
            .connection
            .stream
            .write_all(text.as_bytes())
            .await
            .expect("send");
    }

    /// Writes all messages that the clients have received, starting with those of the sender.
    async fn receive_all(&mut self, sender: &str, out: &mut String) {
        let mut names: Vec<_> = self.clients.keys().cloned().collect();
        names.sort_by_key(|name| name != sender);
        for name in names {
            let client = self.clients.get_mut(&name).expect("client");
            let sync = format!(r#"{{"method":"list_dbs","params":[],"id":"{SYNC}"}}"#);
            // Fails if the connection was closed, which a `!` line expects. Earlier messages can still be read.
            let _ = client.connection.stream.write_all(sync.as_bytes()).await;
            while let Some(message) = self.clients.get_mut(&name).expect("client").next().await {
                if message.contains(&format!(r#""id":"{SYNC}""#)) {
                    break;
                }
                let _ = writeln!(out, "{name}< {}", self.replace_random_parts(&message));
            }
        }
    }

    /// Waits for the next message of a client and writes it.
    async fn receive_one(&mut self, name: &str, out: &mut String) {
        let message = self.clients.get_mut(name).expect("client").next().await;
        let message = message.expect("a message");
        let _ = writeln!(out, "{name}< {}", self.replace_random_parts(&message));
    }

    /// Replaces what differs between runs: random UUIDs, and the duration of a wait.
    fn replace_random_parts(&mut self, text: &str) -> String {
        let mut out = String::new();
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let candidate = rest.get(..36).filter(|c| !c.starts_with("00000000-"));
            if let Some(uuid) = candidate.filter(|c| ovsdb::atom::parse_uuid(c).is_some()) {
                let known = self.uuids.iter().position(|known| known == uuid);
                let number = known.unwrap_or_else(|| {
                    self.uuids.push(uuid.to_owned());
                    self.uuids.len() - 1
                });
                let _ = write!(out, "<{number}>");
                rest = &rest[36..];
            } else {
                out.push(first);
                rest = &rest[first.len_utf8()..];
            }
        }
        if let Some((before, after)) = out.split_once(" timed out after ")
            && let Some((_, after)) = after.split_once(' ')
        {
            return format!("{before} timed out after N {after}");
        }
        out
    }

    /// Replaces each `<N>` by its UUID.
    fn insert_uuids(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (number, uuid) in self.uuids.iter().enumerate() {
            text = text.replace(&format!("<{number}>"), uuid);
        }
        text
    }
}

impl Client {
    /// Returns the next message with its members in alphabetical order, or `None` at the end of the connection.
    async fn next(&mut self) -> Option<String> {
        let message = tokio::time::timeout(DEADLINE, self.connection.next_or_end()).await;
        message.unwrap_or_else(|_| panic!("timeout: no message after {}", self.last_sent))
    }
}
