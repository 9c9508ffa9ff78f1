//! A client with a session. It has at most one connection at a time, and keeps the monitored data.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::Schema;
use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_server::database::Database;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::Interest;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::locks::Locks;
use super::monitored::{Conditions, MonitoredRows};
use super::protocol::{self, Incoming, LOCK, Reader};
use crate::clients::Clients;
use crate::draws::{delay, draws};
use crate::member::Member;
use crate::network::ProcessLifetime;

/// Minimum time between the end of a connection and the next one.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(100);
/// Usual maximum delay before each read of the client, in microseconds; see [`delay`].
const MAX_READ_DELAY: u64 = 20_000;
/// Maximum number of bytes of one read.
const READ_SIZE: usize = 4 << 10;
/// Number of reads between two comparisons with the member's database.
const COMPARE_INTERVAL: u64 = 16;
/// Clients from this number on do not send `set_db_change_aware`, so a conversion disconnects them.
const FIRST_UNAWARE_CLIENT: usize = 2;
/// Time without a message after which members probe a client.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// A client with a session.
pub struct SessionClient {
    number: usize,
    seed: u64,
    clients: Clients,
    locks: Locks,
    state: Mutex<State>,
}

struct State {
    data: MonitoredRows,
    /// The last transaction that the data contains, or `None` if there is no data.
    last_transaction: Option<String>,
    /// The conditions that selected the data.
    conditions: Conditions,
    /// New conditions that the member has not acknowledged yet, with the number of the request.
    requested: Option<(u64, Conditions)>,
    /// The number of the last request for new conditions.
    changes: u64,
    connection: Option<ClientConnection>,
    connections: u64,
    next_attempt: Instant,
}

struct ClientConnection {
    member: usize,
    stream: Arc<InMemoryStream>,
    /// Ends the reading task when dropped, so that the stream is closed.
    _reading: DropGuard,
    /// Whether the monitor's initial data was received.
    monitoring: bool,
    /// Transactions without a reply, and whether the client owned the lock when it sent them.
    transactions: BTreeMap<i64, bool>,
}

impl ClientConnection {
    /// Sends a message. If it does not fit into the buffer, a part of it is lost, and the member closes the connection.
    fn send(&self, message: &str) {
        let _ = self.stream.try_write(message.as_bytes());
    }
}

impl SessionClient {
    /// Creates a client without a connection.
    pub fn new(number: usize, seed: u64, clients: Clients, locks: Locks) -> Arc<SessionClient> {
        let conditions = Conditions {
            below: None,
            at_least: (number % 2 == 1).then_some(5),
        };
        let state = State {
            data: MonitoredRows::default(),
            last_transaction: None,
            conditions,
            requested: None,
            changes: 0,
            connection: None,
            connections: 0,
            next_attempt: Instant::now(),
        };
        Arc::new(SessionClient {
            number,
            seed,
            clients,
            locks,
            state: Mutex::new(state),
        })
    }

    fn note(&self, member: usize, what: impl std::fmt::Display) {
        let trace = &self.clients.trace;
        trace.note(format_args!(
            "session client {} at member {member}: {what}",
            self.number
        ));
    }

    fn fault(&self, member: usize, what: &str) {
        let trace = &self.clients.trace;
        trace.fault(format!("client {} at member {member}: {what}", self.number));
    }

    /// Returns whether the client is to connect now.
    pub fn is_due(&self) -> bool {
        let state = self.state.lock();
        state.connection.is_none() && state.next_attempt <= Instant::now()
    }

    /// Connects to a member that has the database, and closes any other connection.
    pub fn connect(self: &Arc<Self>, member: &Member) {
        let Some((process, database)) = member.process.as_ref().zip(member.database()) else {
            return;
        };
        self.close();
        let (near, far) = InMemoryStream::pair();
        serve(&process.service, Stream::InMemory(far), self.number);
        let stream = Arc::new(near);
        let closed = CancellationToken::new();
        let mut state = self.state.lock();
        let connected = ClientConnection {
            member: member.number,
            stream: stream.clone(),
            _reading: closed.clone().drop_guard(),
            monitoring: false,
            transactions: BTreeMap::new(),
        };
        if self.number < FIRST_UNAWARE_CLIENT {
            let aware = json!([true]);
            connected.send(&protocol::request("aware", "set_db_change_aware", &aware));
        }
        connected.send(&protocol::request("lock", "lock", &json!([LOCK])));
        connected.send(&state.monitor());
        state.connection = Some(connected);
        state.connections += 1;
        let reading = ConnectionReader {
            client: self.clone(),
            member: member.number,
            connection: state.connections,
            schema: database.committed().version.schema().clone(),
            database: database.clone(),
            lifetime: process.lifetime.clone(),
            closed,
            stream,
        };
        drop(state);
        self.note(member.number, "connects");
        tokio::spawn(reading.run());
    }

    /// Closes the connection, if there is one.
    pub fn close(&self) {
        let stream = self
            .state
            .lock()
            .connection
            .as_ref()
            .map(|it| it.stream.clone());
        if let Some(stream) = stream {
            self.handle_disconnect(&stream);
        }
    }

    /// Removes the state of a connection that has ended.
    fn handle_disconnect(&self, stream: &Arc<InMemoryStream>) {
        let mut state = self.state.lock();
        let ended = state
            .connection
            .take_if(|it| Arc::ptr_eq(&it.stream, stream));
        let Some(ended) = ended else { return };
        state.next_attempt = Instant::now() + RECONNECT_INTERVAL;
        state.adopt_requested();
        // The lock is released before the stream is closed, because the member then gives the lock to the next client.
        self.locks.released(self.number, ended.member);
        drop(state);
        self.note(ended.member, "disconnected");
    }

    /// Requests new conditions, unless an earlier request is pending.
    pub fn change_conditions(&self, below: i64) {
        let mut state = self.state.lock();
        let conditions = Conditions {
            below: Some(below),
            ..state.conditions
        };
        let can = state.requested.is_none();
        let Some(connection) = state.connection.as_ref().filter(|it| can && it.monitoring) else {
            return;
        };
        let number = state.changes + 1;
        connection.send(&protocol::change(number, &conditions.change_requests()));
        state.changes = number;
        state.requested = Some((number, conditions));
    }

    /// Sends a transaction that inserts a row if the client owns the lock.
    pub fn write_as_owner(&self, number: i64) {
        let mut state = self.state.lock();
        let Some(connection) = &mut state.connection else {
            return;
        };
        let owner = self.locks.is_owner(self.number, connection.member);
        let params = json!([
            "Story",
            {"op": "assert", "lock": LOCK},
            {"op": "insert", "table": "Row", "row": {"number": number}},
        ]);
        connection.send(&protocol::request(&number.to_string(), "transact", &params));
        connection.transactions.insert(number, owner);
    }

    /// Returns a missing reply, or how the client's data differs from the database of its member. Returns `None` if
    /// nothing is missing.
    pub fn missing(&self, members: &[Member]) -> Option<String> {
        let state = self.state.lock();
        let number = self.number;
        let connected = state.connection.as_ref().filter(|it| it.monitoring);
        let database = connected.and_then(|it| members[it.member].database());
        let Some((connected, database)) = connected.zip(database) else {
            return Some(format!("client {number} has no monitor"));
        };
        if let Some(row) = connected.transactions.keys().next() {
            return Some(format!("the client of row {row} has no reply"));
        }
        let expected = state.conditions.select(&database.committed().version);
        let rows = state.data.rows();
        (state.requested.is_some() || rows != expected).then(|| {
            let (rows, expected) = (rows.len(), expected.len());
            let member = connected.member;
            format!("client {number} has {rows} rows, expected the {expected} of member {member}")
        })
    }

    /// Handles a message.
    ///
    /// # Errors
    /// If the connection has to be closed.
    fn receive(&self, reading: &ConnectionReader, message: Incoming) -> Result<(), String> {
        let member = reading.member;
        let mut state = self.state.lock();
        let State {
            data, connection, ..
        } = &mut *state;
        let current = |it: &&mut ClientConnection| Arc::ptr_eq(&it.stream, &reading.stream);
        let Some(connection) = connection.as_mut().filter(current) else {
            return Err("replaced by another connection".to_owned());
        };
        match message {
            Incoming::Probe(id) => {
                connection.send(&json!({"id": id, "result": [], "error": null}).to_string());
            }
            Incoming::Update(transaction, updates) => {
                self.add_shown(member, data.apply(&updates));
                state.last_transaction = Some(transaction);
            }
            Incoming::MonitorCanceled => {
                connection.monitoring = false;
                state.adopt_requested();
                let monitor = state.monitor();
                if let Some(connection) = &state.connection {
                    connection.send(&monitor);
                }
            }
            Incoming::Locked => self.lock_acquired(reading),
            Incoming::Reply(id, Ok(result)) => match &*id {
                "lock" if result["locked"] == true => self.lock_acquired(reading),
                "monitor" => {
                    connection.monitoring = true;
                    if result[0] == false {
                        *data = MonitoredRows::default();
                    }
                    self.add_shown(member, data.apply(&result[2]));
                    state.last_transaction = result[1].as_str().map(str::to_owned);
                }
                id => match id.parse() {
                    Ok(number) => {
                        let owner = connection.transactions.remove(&number);
                        drop(state);
                        self.handle_result(member, number, owner == Some(true), &result);
                        return Ok(());
                    }
                    Err(_) => state.conditions_acknowledged(id),
                },
            },
            Incoming::Reply(id, Err(error)) if id == "monitor" => return Err(error.to_string()),
            Incoming::Reply(id, Err(_)) => {
                let transactions = &mut connection.transactions;
                transactions.retain(|number, _| number.to_string() != id);
            }
            Incoming::Rows(_) | Incoming::Other => {}
        }
        Ok(())
    }

    /// Records new rows that a member sent, or a fault if its changes do not apply to the client's data.
    fn add_shown(&self, member: usize, numbers: Result<Vec<i64>, String>) {
        match numbers {
            Ok(numbers) => self.clients.known.lock().shown.extend(numbers),
            Err(why) => self.fault(member, &why),
        }
    }

    fn lock_acquired(&self, reading: &ConnectionReader) {
        let ConnectionReader {
            member,
            stream,
            lifetime,
            ..
        } = reading;
        let trace = &self.clients.trace;
        self.locks
            .acquired(self.number, *member, stream, lifetime, trace);
    }

    /// Records the result of a transaction.
    fn handle_result(&self, member: usize, number: i64, owner: bool, result: &Value) {
        let result = result.to_string();
        self.note(member, &result);
        if !result.contains("\"error\"") {
            // The log can have been compacted since the member sent the result, so the disks are not checked.
            self.clients.known.lock().acknowledged.insert(number);
        } else if owner && result.contains("not owner") {
            self.fault(member, "write rejected although the client owns the lock");
        }
    }

    /// Compares the client's data with the database, if both have the same last transaction.
    fn compare(&self, reading: &ConnectionReader) {
        let state = self.state.lock();
        let committed = reading.database.committed();
        let last = Some(committed.version.id().to_string());
        let monitoring = state.connection.as_ref().is_some_and(|it| it.monitoring);
        if !monitoring || state.requested.is_some() || state.last_transaction != last {
            return;
        }
        let (rows, expected) = (
            state.data.rows(),
            state.conditions.select(&committed.version),
        );
        drop(state);
        if rows != expected {
            let (rows, expected) = (rows.len(), expected.len());
            let what = format!(
                "monitored rows differ from the database: {rows} rows, expected {expected}"
            );
            self.fault(reading.member, &what);
        }
    }
}

impl State {
    /// Returns the request for a monitor that resumes after the last transaction.
    fn monitor(&self) -> String {
        let requests = self.conditions.monitor_requests();
        protocol::monitor(&requests, self.last_transaction.as_deref())
    }

    /// Applies requested conditions whose acknowledgment was lost. Either conditions can have selected the data, so the
    /// data is dropped.
    fn adopt_requested(&mut self) {
        if let Some((_, conditions)) = self.requested.take() {
            self.conditions = conditions;
            self.data = MonitoredRows::default();
            self.last_transaction = None;
        }
    }

    /// Applies requested conditions when their request is acknowledged.
    fn conditions_acknowledged(&mut self, id: &str) {
        let acknowledged =
            |requested: &mut (u64, Conditions)| protocol::change_id(requested.0) == id;
        if let Some((_, conditions)) = self.requested.take_if(acknowledged) {
            self.conditions = conditions;
        }
    }
}

/// The task that reads from a connection.
struct ConnectionReader {
    client: Arc<SessionClient>,
    member: usize,
    /// The number of the client's connection.
    connection: u64,
    database: Arc<Database>,
    /// The schema when the connection was made.
    schema: Arc<Schema>,
    lifetime: ProcessLifetime,
    /// Canceled when the client has closed the connection.
    closed: CancellationToken,
    stream: Arc<InMemoryStream>,
}

impl ConnectionReader {
    async fn run(self) {
        if let Err(why) = self.read_all().await {
            self.client.note(self.member, why);
        }
        self.client.handle_disconnect(&self.stream);
    }

    async fn read_all(&self) -> Result<(), String> {
        let mut reader = Reader::default();
        let mut buffer = vec![0; READ_SIZE];
        for read in 0.. {
            tokio::select! {
                biased;
                () = self.closed.cancelled() => return Ok(()),
                () = self.lifetime.wait_for_end() => {}
                _ = self.stream.ready(Interest::READABLE) => {}
            }
            let client = &self.client;
            let purpose = [2, client.number as u64, self.connection, read];
            sleep(delay(&mut draws(client.seed, &purpose), MAX_READ_DELAY)).await;
            if self.lifetime.has_ended() || self.closed.is_cancelled() {
                return Ok(());
            }
            let count = self.stream.try_read(&mut buffer);
            let count = count.map_err(|error| error.to_string())?;
            if count == 0 {
                self.check_end();
                return Ok(());
            }
            reader.push(&buffer[..count]);
            while let Some(message) = reader.next() {
                client.receive(self, message)?;
            }
            if read % COMPARE_INTERVAL == 0 {
                client.compare(self);
            }
        }
        Ok(())
    }

    /// Checks the reason of a connection that the member closed. It may close connections when it shuts down, after a
    /// conversion, or if the outcome of a transaction is unknown.
    fn check_end(&self) {
        let state = self.client.state.lock();
        let connection = state.connection.as_ref();
        if connection.is_some_and(|it| !it.transactions.is_empty()) {
            return;
        }
        drop(state);
        let committed = self.database.committed();
        let converted = !Arc::ptr_eq(committed.version.schema(), &self.schema);
        if !self.lifetime.is_stopping() && !converted {
            let why = "disconnected without a reason";
            self.client.fault(self.member, why);
        }
    }
}

/// Starts a session on the server's end of a client's connection.
pub fn serve(service: &Arc<Service>, stream: Stream, client: usize) {
    let connection = Connection {
        stream,
        peer: format!("client-{client}"),
    };
    let options = SessionOptions {
        probe_interval: Some(PROBE_INTERVAL),
        ..SessionOptions::default()
    };
    drop(service.begin(connection, &RemoteContext::new("simulated", options)));
}
