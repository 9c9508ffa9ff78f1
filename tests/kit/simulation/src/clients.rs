//! Clients without connections, which submit transactions directly. Each transaction inserts a row with a unique
//! number, by which the checks find it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use ovsdb::json::Document;
use ovsdb::{Atom, Datum, Uuid};
use ovsdb_engine::{Row, Transaction, Version};
use ovsdb_server::database::Database;
use ovsdb_server::job::{Job, JobCallbacks, JobKey};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::checks::promises::Promises;
use crate::member::Process;
use crate::network::ProcessLifetime;
use crate::trace::Trace;

/// Number of sessions that write to one process.
const SESSIONS: u64 = 3;
/// The lowest session number. The sessions of connections have small numbers.
const FIRST_SESSION: u64 = 1 << 48;

/// The operations that create the accounts.
const ACCOUNTS: &str = r#"{"op":"insert","table":"Account","row":{"name":"count"}},
{"op":"insert","table":"Account","row":{"name":"left"}},
{"op":"insert","table":"Account","row":{"name":"right"}}"#;

/// The operations of a transaction, in addition to the insertion of its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransactionKind {
    /// Creates the accounts.
    Begin,
    /// No other operation.
    Insert,
    /// Adds one to a value.
    Increment,
    /// Subtracts an amount from one value, and adds it to another.
    Move,
    /// Waits for the row of the preceding transaction.
    Wait,
    /// No other operation, but the row has a text of this number of bytes.
    Large(usize),
}

/// The results that all clients received.
#[derive(Debug, Default)]
pub struct ClientRecords {
    /// Rows whose transactions were acknowledged.
    pub acknowledged: BTreeSet<i64>,
    /// Rows whose transactions ended without a result: the client was disconnected, or a conversion canceled the
    /// transaction.
    pub without_result: BTreeSet<i64>,
    /// Rows whose transactions have not ended, and the processes that have to reply.
    pub pending: BTreeMap<i64, ProcessLifetime>,
    /// Rows that a client has read, directly or through a monitor.
    pub shown: BTreeSet<i64>,
    /// Rows whose transactions add one to the account `count`.
    pub increments: BTreeSet<i64>,
    /// The rows of each session in the order of their transactions. Transactions with a wait are missing: later ones
    /// can overtake them.
    pub sessions: BTreeMap<u64, Vec<i64>>,
}

/// All clients of a scenario. Clones share their state.
#[derive(Clone)]
pub struct Clients {
    /// The results that the clients received.
    pub known: Arc<Mutex<ClientRecords>>,
    /// Checks that acknowledged transactions are durable.
    pub promises: Arc<Promises>,
    /// The trace of the scenario.
    pub trace: Trace,
}

/// The client of one transaction.
struct Client {
    clients: Clients,
    member: usize,
    lifetime: ProcessLifetime,
    database: Weak<Database>,
    session: u64,
    number: i64,
}

impl Client {
    fn fault(&self, what: &str) {
        let (number, member) = (self.number, self.member);
        let trace = &self.clients.trace;
        trace.fault(format!("client {number} at member {member}: {what}"));
    }

    /// Returns whether a row of the table `Row` is that of this transaction.
    fn is_own(&self, row: &Row, version: &Version) -> bool {
        let schema = version.schema();
        let column = schema
            .find("Row")
            .and_then(|it| schema.table(it).find("number"));
        let value = column.and_then(|column| row.columns().get(column.index()));
        value == Some(&Datum::One(Atom::Integer(self.number)))
    }

    /// Returns whether the last result is the UUID that the transaction's row has at this member.
    fn names_own_row(&self, results: &str) -> Option<bool> {
        let results: Vec<Value> = serde_json::from_str(results).ok()?;
        let uuid: Uuid = results.last()?["uuid"][1].as_str()?.parse().ok()?;
        let version = &self.database.upgrade()?.committed().version;
        let row = version.row(version.schema().find("Row")?, &uuid)?;
        Some(self.is_own(row, version))
    }

    /// Returns whether the member has applied the transaction's entry, and has recognized it as its client's.
    fn is_applied(&self) -> Option<bool> {
        let database = self.database.upgrade()?;
        let version = &database.committed().version;
        let table = version.schema().find("Row")?;
        Some(database.with_history(|history| {
            let commits = history.iter().filter(|it| it.session == Some(self.session));
            let tables = commits.filter_map(|commit| commit.changes.table(table));
            let mut rows = tables.flat_map(|it| &it.rows).flat_map(|it| &it.new);
            rows.any(|row| self.is_own(row, version))
        }))
    }

    fn note(&self, what: &str) {
        // Replies of a process that has ended do not reach the client.
        if !self.lifetime.has_ended() {
            let (number, member) = (self.number, self.member);
            let trace = &self.clients.trace;
            trace.note(format_args!("client {number} at member {member}: {what}"));
        }
    }

    fn ended_without_result(&self) {
        let mut known = self.clients.known.lock();
        known.pending.remove(&self.number);
        known.without_result.insert(self.number);
    }
}

impl JobCallbacks for Client {
    fn done(&self, results: Vec<u8>) {
        let results = String::from_utf8_lossy(&results);
        self.note(&results);
        self.clients.known.lock().pending.remove(&self.number);
        if self.lifetime.has_ended() || results.contains("\"error\"") {
            return;
        }
        if self.names_own_row(&results) != Some(true) {
            self.fault("the results do not have the UUID of the row");
        }
        let known = &self.clients.known;
        known.lock().acknowledged.insert(self.number);
        let promises = &self.clients.promises;
        promises.history().acknowledged(self.number);
        promises.acknowledged(self.member, self.number);
    }

    /// Ends the transaction. A session would execute it again after the next change.
    fn blocked(&self, _: Option<u64>) {
        self.note("blocked");
        self.clients.known.lock().pending.remove(&self.number);
    }

    fn canceled(&self) {
        self.note("canceled");
        self.ended_without_result();
    }

    fn unknown(&self) {
        self.note("unknown");
        // The client would send the transaction again.
        if !self.lifetime.has_ended() && self.is_applied() == Some(true) {
            self.fault("no results although the member has applied the transaction");
        }
        self.ended_without_result();
    }

    fn is_gone(&self) -> bool {
        self.lifetime.has_ended()
    }
}

impl Clients {
    /// Submits transactions to a member's process, in one of its sessions, without waiting for replies.
    pub fn submit(
        &self,
        member: usize,
        process: &Process,
        database: &Arc<Database>,
        work: TransactionKind,
        numbers: std::ops::Range<i64>,
    ) {
        let first = numbers.start;
        let slot = (first.unsigned_abs() / 10) % SESSIONS;
        let session = FIRST_SESSION | (member as u64) << 32 | process.number << 8 | slot;
        for number in numbers {
            if work == TransactionKind::Increment {
                self.known.lock().increments.insert(number);
            }
            // The first transaction has no preceding one to wait for.
            let work = match work {
                TransactionKind::Wait if number == first => TransactionKind::Insert,
                work => work,
            };
            if work != TransactionKind::Wait {
                let mut known = self.known.lock();
                known.sessions.entry(session).or_default().push(number);
            }
            let lifetime = process.lifetime.clone();
            self.known.lock().pending.insert(number, lifetime);
            self.promises.history().sent(number, member);
            let text = transaction(work, number);
            let document = Document::parse(text.clone()).expect("JSON");
            let schema = database.committed().version.schema().clone();
            let client = Client {
                clients: self.clone(),
                member,
                lifetime: process.lifetime.clone(),
                database: Arc::downgrade(database),
                session,
                number,
            };
            database.submit(Job {
                key: JobKey {
                    session,
                    number: number.unsigned_abs(),
                },
                order: 0,
                transaction: Transaction::parse(document.root(), &schema, Uuid::new_v4),
                read_only: false,
                role: None,
                arrived: std::time::Instant::now(),
                owns_lock: Arc::new(|_| false),
                answer: Arc::new(client),
                text: text.into(),
                id: None,
                forwarded_in_term: None,
                oversight: Default::default(),
            });
        }
    }

    /// Reads all rows from a member.
    pub fn read(&self, member: usize, database: &Database) {
        let rows = rows(&database.committed().version);
        self.trace
            .note(format_args!("member {member} has {} rows", rows.len()));
        self.known.lock().shown.extend(rows);
    }
}

fn transaction(work: TransactionKind, number: i64) -> String {
    let add = |name: &str, value: i64| {
        format!(
            r#"{{"op":"mutate","table":"Account","where":[["name","==","{name}"]],"mutations":[["value","+=",{value}]]}},"#
        )
    };
    let before = match work {
        TransactionKind::Begin => format!("{ACCOUNTS},"),
        TransactionKind::Insert | TransactionKind::Large(_) => String::new(),
        TransactionKind::Increment => add("count", 1),
        TransactionKind::Move => add("left", -number) + &add("right", number),
        TransactionKind::Wait => format!(
            r#"{{"op":"wait","table":"Row","timeout":2000,"columns":["number"],"until":"==","where":[["number","==",{0}]],"rows":[{{"number":{0}}}]}},"#,
            number - 1
        ),
    };
    let text = match work {
        TransactionKind::Large(bytes) => format!(r#","text":"{}""#, "x".repeat(bytes)),
        _ => String::new(),
    };
    format!(
        r#"["Story",{before}{{"op":"insert","table":"Row","row":{{"number":{number}{text}}}}}]"#
    )
}

fn integers(version: &Version, table: &str, column: &str) -> Vec<i64> {
    let Some(table) = version.schema().find(table) else {
        return Vec::new();
    };
    let Some(column) = version.schema().table(table).find(column) else {
        return Vec::new();
    };
    let rows = version.table(table).rows();
    let integer = |atom: &Atom| match atom {
        Atom::Integer(number) => *number,
        _ => i64::MIN,
    };
    rows.filter_map(|row| row.get(column).atoms().first().map(integer))
        .collect()
}

/// Returns the sorted numbers of all rows in the table `Row`.
pub fn rows(version: &Version) -> Vec<i64> {
    let mut rows = integers(version, "Row", "number");
    rows.sort_unstable();
    rows
}

/// Returns whether a database has the accounts.
pub fn has_accounts(database: &Database) -> bool {
    !integers(&database.committed().version, "Account", "value").is_empty()
}

/// Returns the sum of the accounts. It is the number of increments, as moves do not change it.
pub fn total(version: &Version) -> i64 {
    integers(version, "Account", "value").iter().sum()
}
