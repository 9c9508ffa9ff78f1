//! A JSON-RPC client, and wrappers of Open vSwitch's command-line clients.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// Timeout of each wait.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Waits until `condition` returns a value.
pub fn wait_for<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Runs a program. Returns its standard output, or its standard error if it fails.
pub fn run(program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program)
        .args(args)
        .output()
        .unwrap_or_else(|error| panic!("{program} (openvswitch-common): {error}"));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(text(&output.stderr)),
    }
}

/// Returns all rows of the database, as `ovsdb-client dump` prints them.
pub fn dump(socket: &Path) -> Result<String, String> {
    let remote = format!("unix:{}", socket.display());
    run("ovsdb-client", &["--timeout=5", "dump", &remote, "D"])
}

/// Waits until two servers have the same rows, and returns them.
pub fn wait_for_same(a: &Path, b: &Path) -> String {
    wait_for("the same rows", || {
        let (a, b) = (dump(a).ok()?, dump(b).ok()?);
        (a == b).then_some(a)
    })
}

/// A connection to a server.
pub struct Client {
    stream: UnixStream,
    buffer: Vec<u8>,
    unread: VecDeque<Value>,
    last_id: u64,
}

impl Client {
    pub fn connect(socket: &Path) -> Client {
        let stream = wait_for("the server listens", || UnixStream::connect(socket).ok());
        stream.set_read_timeout(Some(TIMEOUT)).expect("socket");
        Client {
            stream,
            buffer: Vec::new(),
            unread: VecDeque::new(),
            last_id: 0,
        }
    }

    /// Sends a request and returns its ID.
    pub fn send(&mut self, method: &str, params: Value) -> u64 {
        self.last_id += 1;
        let request = json!({"id": self.last_id, "method": method, "params": params});
        let text = request.to_string();
        self.stream.write_all(text.as_bytes()).expect("sent");
        self.last_id
    }

    /// Returns the next message, or `None` at the end of the connection.
    pub fn next(&mut self) -> Option<Value> {
        if let Some(value) = self.unread.pop_front() {
            return Some(value);
        }
        loop {
            let mut values = serde_json::Deserializer::from_slice(&self.buffer).into_iter();
            if let Some(Ok(value)) = values.next() {
                let length = values.byte_offset();
                self.buffer.drain(..length);
                return Some(value);
            }
            let mut bytes = [0; 4096];
            match self.stream.read(&mut bytes) {
                Ok(0) => return None,
                Ok(count) => self.buffer.extend_from_slice(&bytes[..count]),
                Err(error) => panic!("no message received: {error}"),
            }
        }
    }

    /// Returns the reply to a request. Messages that arrive before it stay in the queue.
    pub fn reply(&mut self, id: u64) -> Value {
        let mut others = VecDeque::new();
        loop {
            let message = self.next().expect("a reply");
            if message["id"] == id {
                others.append(&mut self.unread);
                self.unread = others;
                return message;
            }
            others.push_back(message);
        }
    }

    /// Sends a request and returns the reply.
    pub fn call(&mut self, method: &str, params: Value) -> Value {
        let id = self.send(method, params);
        self.reply(id)
    }

    /// Executes a transaction on database D and returns its results.
    pub fn transact(&mut self, operations: &Value) -> Value {
        let id = self.send_transact(operations);
        self.reply(id)["result"].clone()
    }

    /// Sends a transaction on database D and returns its request ID.
    pub fn send_transact(&mut self, operations: &Value) -> u64 {
        let mut params = vec![json!("D")];
        params.extend(operations.as_array().expect("operations").iter().cloned());
        self.send("transact", Value::Array(params))
    }

    /// Returns the row of database D in `_Server`.
    pub fn server_row(&mut self) -> Value {
        let select = json!(["_Server", {"op": "select", "table": "Database",
            "where": [["name", "==", "D"]],
            "columns": ["model", "connected", "leader", "schema", "cid", "sid", "index"]}]);
        self.call("transact", select)["result"][0]["rows"][0].clone()
    }
}

/// Replaces each UUID by its number in the order of first occurrence.
pub fn without_uuids(text: &str) -> String {
    let mut known: Vec<&str> = Vec::new();
    let mut out = String::new();
    let mut rest = text;
    while let Some(start) = (0..rest.len()).find(|start| is_uuid(rest, *start)) {
        let uuid = &rest[start..start + 36];
        let number = known.iter().position(|other| *other == uuid);
        let number = number.unwrap_or_else(|| {
            known.push(uuid);
            known.len() - 1
        });
        out.push_str(&rest[..start]);
        out.push_str(&format!("<{number}>"));
        rest = &rest[start + 36..];
    }
    out + rest
}

fn is_uuid(text: &str, start: usize) -> bool {
    let Some(bytes) = text.as_bytes().get(start..start + 36) else {
        return false;
    };
    bytes.iter().enumerate().all(|(at, byte)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    })
}
