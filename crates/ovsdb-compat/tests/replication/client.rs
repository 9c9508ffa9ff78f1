//! Requests to the database D, and wrappers of Open vSwitch's command-line clients.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use ovsdb_testkit::client;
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

/// The test client for the database D. It panics where that returns an error.
pub struct Client(client::Client);

impl Client {
    pub fn connect(socket: &Path) -> Client {
        Client(wait_for("the server listens", || {
            client::Client::unix(socket).ok()
        }))
    }

    /// Returns the next message, or `None` at the end of the connection.
    pub fn next(&mut self) -> Option<Value> {
        self.0.receive_or_end().expect("a message")
    }

    pub fn reply(&mut self, id: Value) -> Value {
        self.0.reply(&id).expect("a reply")
    }

    /// Sends a request and returns the whole reply, which may be an error.
    pub fn call(&mut self, method: &str, params: Value) -> Value {
        let id = self.0.request(method, params).expect("sent");
        self.reply(id)
    }

    /// Executes a transaction on database D and returns its results.
    pub fn transact(&mut self, operations: &Value) -> Value {
        let id = self.send_transact(operations);
        self.reply(id)["result"].clone()
    }

    /// Sends a transaction on database D and returns its request ID.
    pub fn send_transact(&mut self, operations: &Value) -> Value {
        let mut params = vec![json!("D")];
        params.extend(operations.as_array().expect("operations").iter().cloned());
        self.0.request("transact", params.into()).expect("sent")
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
