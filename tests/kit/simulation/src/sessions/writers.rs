//! Clients that write in a session: a tool that gives up and repeats elsewhere, and a client that waits for all replies.

use std::ops::Range;
use std::time::Duration;

use ovsdb_raft::replica::Leadership;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::port::{ClientConnection, ClientPort};
use super::protocol::{Incoming, request};
use crate::clients::Clients;
use crate::database::DATABASE;

/// Maximum number of connections for one command of a tool. After that the tool exits.
const MAX_ATTEMPTS: i64 = 15;
/// Time between two connections of a tool.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(50);
/// Time between two transactions of a pipeline. Each is forwarded in a request of its own.
const PIPELINE_INTERVAL: Duration = Duration::from_millis(1);
/// The ID of a tool's request for the member's role.
const ROLE: &str = "server";
/// The ID of a tool's lock request.
const LOCK: &str = "lock";

/// The behavior of a tool. Times are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolOptions {
    /// Whether it leaves a member that does not lead. It always leaves one that is not connected to a quorum.
    pub leader_only: bool,
    /// Whether it opens its sessions as Open vSwitch's C library does, so that a follower hands them over.
    #[serde(default)]
    pub is_library: bool,
    /// Whether it sends a read behind its write. The session then reads nothing more until the write has ended.
    pub reads_ahead: bool,
    /// The time from accepting a member to sending the transaction.
    pub delay: u64,
    /// The time after which it gives up a member that does not reply.
    pub timeout: u64,
    /// When it asks for a lock, if it is a library. It does not wait until it owns the lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<LockTime>,
}

/// The place of a lock request among a tool's first requests. It is sent together with the role request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockTime {
    BeforeRole,
    BehindRole,
}

/// A client like `ovn-ic-nbctl`, which repeats a transaction without a reply at the next member.
pub struct Tool {
    /// The records of all clients.
    pub clients: Clients,
    /// The ports of the members, in the order in which it tries them.
    pub ports: Vec<ClientPort>,
    /// Its behavior.
    pub options: ToolOptions,
}

impl Tool {
    /// Returns whether a tool that needs the leader accepts a member.
    pub async fn is_served_at(port: &ClientPort, clients: Clients) -> bool {
        let options = ToolOptions {
            leader_only: true,
            is_library: true,
            reads_ahead: false,
            delay: 0,
            timeout: 5_000,
            lock: None,
        };
        let ports = Vec::new();
        Tool {
            clients,
            ports,
            options,
        }
        .connect(port)
        .await
        .is_some()
    }

    /// Adds an account, and then deletes it. The rows of the attempts have numbers from `first` on.
    pub async fn add_and_delete(self, first: i64) {
        let name = format!("temporary-{first}");
        let add = json!({"op": "insert", "table": "Account", "row": {"name": name}});
        // The unique index rejects the repetition of an attempt that was committed, so the account exists either way.
        let added = self.command(first, &add).await;
        let exists = |results: &Value| {
            let mut errors = results.as_array().into_iter().flatten();
            errors.all(|it| it["error"].is_null() || it["error"] == "constraint violation")
        };
        if !added.is_some_and(|(results, _)| exists(&results)) {
            return;
        }
        let delete = json!({"op": "delete", "table": "Account", "where": [["name", "==", name]]});
        if let Some((results, false)) = self.command(first + MAX_ATTEMPTS, &delete).await
            && results[0]["count"] == 0
        {
            let text = format!("account {name} was added, but its deletion does not find it");
            self.clients.trace.fault(text);
        }
    }

    /// Sends an operation to one member after the other. Returns the results, and whether it was sent more than once.
    async fn command(&self, first: i64, operation: &Value) -> Option<(Value, bool)> {
        let mut is_repeated = false;
        for (row, port) in (first..first + MAX_ATTEMPTS).zip(self.ports.iter().cycle()) {
            if let Some(mut connection) = self.connect(port).await {
                self.clients.transact(&connection, row, Some(operation));
                if self.options.reads_ahead {
                    let select = json!({"op": "select", "table": "Account", "where": []});
                    connection.send(request("read", "transact", &json!([DATABASE, select])));
                }
                let results = self.reply(&mut connection, &row.to_string()).await;
                if let Some(results) = results {
                    self.clients.answered(row, &Ok(results.clone()));
                    return Some((results, is_repeated));
                }
                self.clients.abandoned(row..row + 1, connection);
                self.clients.trace.count("transactions that a tool gave up");
                is_repeated = true;
            }
            sleep(RECONNECT_INTERVAL).await;
        }
        None
    }

    /// Connects to a member and monitors its state. Returns `None` if the member is of no use.
    async fn connect(&self, port: &ClientPort) -> Option<ClientConnection> {
        let mut connection = port.connect()?;
        let columns = json!({"Database": {"columns": ["name", "connected", "leader"]}});
        let mut params = json!(["_Server", "server", columns]);
        if self.options.is_library {
            connection.send(request("schema", "get_schema", &json!(["_Server"])));
            self.reply(&mut connection, "schema").await?;
            params[1] = json!(["monid", "_Server"]);
        }
        let role = (ROLE, request(ROLE, "monitor", &params));
        let lock = (LOCK, request(LOCK, "lock", &json!(["tool"])));
        let requests = match self.options.lock.filter(|_| self.options.is_library) {
            None => vec![role],
            Some(LockTime::BeforeRole) => vec![lock, role],
            Some(LockTime::BehindRole) => vec![role, lock],
        };
        connection.send(requests.iter().map(|(_, text)| text.as_str()).collect());
        for (id, _) in requests {
            let result = self.reply(&mut connection, id).await?;
            if id == ROLE && !self.is_usable(&result) {
                return None;
            }
        }
        sleep(Duration::from_millis(self.options.delay)).await;
        Some(connection)
    }

    /// Waits for the result of a request. Returns `None` if the tool leaves the member before that.
    async fn reply(&self, connection: &mut ClientConnection, id: &str) -> Option<Value> {
        let reply = async {
            loop {
                match connection.receive().await? {
                    Incoming::Reply(other, result) if other == id => return result.ok(),
                    Incoming::Reply(other, _) if other == ROLE || other == LOCK => {
                        let text = format!(
                            "a tool's request \"{other}\" is answered twice, or out of turn"
                        );
                        self.clients.trace.fault(text);
                    }
                    Incoming::Rows(rows) if !self.is_usable(&rows) => return None,
                    _ => {}
                }
            }
        };
        let time = Duration::from_millis(self.options.timeout);
        timeout(time, reply).await.ok()?
    }

    /// Returns whether rows of `_Server` give no reason to leave the member.
    fn is_usable(&self, tables: &Value) -> bool {
        let rows = tables["Database"].as_object().into_iter().flatten();
        let mut rows = rows.map(|(_, row)| &row["new"]);
        rows.find(|row| row["name"] == DATABASE).is_none_or(|row| {
            row["connected"] == true && (row["leader"] == true || !self.options.leader_only)
        })
    }
}

impl Clients {
    /// Sends transactions without waiting for replies, and stays until it has them all or is disconnected.
    pub async fn pipeline(self, mut connection: ClientConnection, rows: Range<i64>) {
        let session = rows.start.unsigned_abs();
        self.known
            .lock()
            .sessions
            .insert(session, rows.clone().collect());
        // The rows that were sent and have no reply.
        let mut open = rows.start..rows.start;
        let mut ticks = tokio::time::interval(PIPELINE_INTERVAL);
        while open.start < rows.end {
            tokio::select! {
                biased;
                message = connection.receive() => match message {
                    Some(Incoming::Reply(id, reply)) if id == open.start.to_string() => {
                        self.answered(open.start, &reply);
                        open.start += 1;
                    }
                    Some(Incoming::Reply(id, _)) => {
                        let text = format!("the reply for row {id} precedes that for row {}", open.start);
                        return self.trace.fault(text);
                    }
                    Some(_) => {}
                    None => return self.abandoned(open, connection),
                },
                _ = ticks.tick(), if open.end < rows.end => {
                    self.transact(&connection, open.end, None);
                    open.end += 1;
                }
            }
        }
    }

    /// Sends a transaction that inserts a row, after another operation if there is one.
    fn transact(&self, connection: &ClientConnection, row: i64, operation: Option<&Value>) {
        let insert = json!({"op": "insert", "table": "Row", "row": {"number": row}});
        let params = match operation {
            Some(operation) => json!([DATABASE, operation, insert]),
            None => json!([DATABASE, insert]),
        };
        connection.send(request(&row.to_string(), "transact", &params));
        let member = connection.member;
        self.trace
            .note(format_args!("client {row} at member {member}: {params}"));
        self.known
            .lock()
            .pending
            .insert(row, connection.lifetime.clone());
        self.promises.history().sent(row, member);
        let (promises, mut leadership) = (self.promises.clone(), connection.leadership.clone());
        let leader_of = |it: &Leadership| (it.term, it.leader, it.leading);
        let first = leader_of(&leadership.borrow());
        let has_changed = move |it: &Leadership| {
            leader_of(it) != first || it.leader.is_none() && it.leading.is_none()
        };
        tokio::spawn(async move {
            if leadership.wait_for(has_changed).await.is_ok() {
                promises.history().leader_changed(row);
            }
        });
    }

    fn answered(&self, row: i64, reply: &Result<Value, Value>) {
        let (Ok(text) | Err(text)) = reply;
        let text = text.to_string();
        self.trace.note(format_args!("client {row}: {text}"));
        let mut known = self.known.lock();
        known.pending.remove(&row);
        if reply.is_ok() && !text.contains("\"error\"") {
            known.acknowledged.insert(row);
            self.promises.history().acknowledged(row);
        }
    }

    /// Closes a connection on which these transactions have no reply.
    fn abandoned(&self, rows: Range<i64>, connection: ClientConnection) {
        let closed = connection.close();
        if closed > Instant::now() {
            self.trace.count("connections closed at a paused member");
        }
        for row in rows {
            self.trace.note(format_args!("client {row}: closed"));
            self.known.lock().pending.remove(&row);
            self.promises.history().abandoned(row, closed);
        }
    }
}
