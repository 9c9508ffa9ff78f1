//! The sessions of zones and of the operator.

use std::collections::BTreeSet;
use std::sync::Arc;

use ic_guard::mark::MARK_KEY;
use ovsdb::Uuid;
use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_server::locks::SessionId;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::Interest;
use tokio::task::JoinHandle;

use super::routes::visible_to;
use crate::database::DATABASE;
use crate::member::{Member, Process};
use crate::network::ProcessLifetime;
use crate::sessions::protocol::{self, Incoming, Reader};
use crate::trace::Trace;

/// A session that has sent one request.
struct Session {
    id: SessionId,
    stream: InMemoryStream,
    reader: Reader,
    lifetime: ProcessLifetime,
}

impl Session {
    /// Connects as a zone, or for `None` as the operator.
    fn start(zone: Option<u8>, process: &Process, request: &str) -> Session {
        let (stream, far) = InMemoryStream::pair();
        let connection = Connection {
            stream: Stream::InMemory(far),
            peer: zone.map_or("operator".to_owned(), |zone| format!("tcp:10.9.0.{zone}:1")),
        };
        let remote = RemoteContext::new("simulated", SessionOptions::default());
        let (id, _) = process.service.begin(connection, &remote);
        let written = stream.try_write(request.as_bytes());
        assert_eq!(written.ok(), Some(request.len()));
        Session {
            id,
            stream,
            reader: Reader::default(),
            lifetime: process.lifetime.clone(),
        }
    }

    /// Returns the next message, or `None` if the connection or the process has ended.
    async fn next(&mut self) -> Option<Incoming> {
        let mut buffer = [0; 4096];
        loop {
            if let Some(message) = self.reader.next() {
                return Some(message);
            }
            tokio::select! {
                biased;
                () = self.lifetime.wait_for_end() => return None,
                _ = self.stream.ready(Interest::READABLE) => {}
            }
            let count = self
                .stream
                .try_read(&mut buffer)
                .ok()
                .filter(|it| *it > 0)?;
            self.reader.push(&buffer[..count]);
        }
    }
}

/// Sends a transaction in a session of its own, and checks its outcome in a task.
pub(super) fn transact(zone: Option<u8>, operations: Vec<Value>, process: &Process, trace: &Trace) {
    let params: Value = [json!(DATABASE)].into_iter().chain(operations).collect();
    let mut session = Session::start(
        zone,
        process,
        &protocol::request("write", "transact", &params),
    );
    let (database, trace) = (
        process.clustered.database().map(Arc::downgrade),
        trace.clone(),
    );
    tokio::spawn(async move {
        if let Some(Incoming::Reply(_, Ok(results))) = session.next().await {
            trace.note(format_args!("results of {zone:?}: {results}"));
            return trace.count(if results.to_string().contains("permission error") {
                "transactions that the guard has refused"
            } else {
                "transactions that the guard has allowed"
            });
        }
        // A follower that has lost the results with its leader must arrive at the same marks, or it cannot reply.
        let is_applied = database
            .and_then(|it| it.upgrade())
            .is_some_and(|database| {
                database
                    .with_history(|history| history.iter().any(|it| it.session == Some(session.id)))
            });
        if is_applied && !session.lifetime.has_ended() && !session.lifetime.is_stopping() {
            trace.fault(format!(
                "{zone:?} has no results although its member has applied the transaction"
            ));
        }
    });
}

/// The routes that a zone has from its monitors.
#[derive(Default)]
struct Received {
    routes: BTreeSet<String>,
    last_transaction: Option<String>,
}

impl Received {
    fn apply(&mut self, zone: u8, transaction: &str, updates: &Value) -> Result<(), String> {
        self.last_transaction = Some(transaction.to_owned());
        for (row, update) in updates["Route"].as_object().into_iter().flatten() {
            let text = update.to_string();
            if text.contains(MARK_KEY) && !text.contains(&format!("\"az{zone}\"")) {
                return Err(format!("sees the withheld route {text}"));
            }
            let fits = match (update.get("delete"), update.get("modify")) {
                (Some(_), _) => self.routes.remove(row),
                (_, Some(_)) => self.routes.contains(row),
                _ => self.routes.insert(row.clone()),
            };
            if !fits {
                return Err(format!("gets {text}, which does not fit its routes"));
            }
        }
        Ok(())
    }
}

/// A zone's monitor of the routes.
#[derive(Default)]
pub(super) struct Watcher {
    received: Arc<Mutex<Received>>,
    /// The member and the task of the last session.
    session: Option<(usize, JoinHandle<()>)>,
}

impl Watcher {
    /// Leaves the present member, and resumes at another one.
    pub(super) fn resume(&mut self, zone: u8, member: usize, process: &Process, trace: &Trace) {
        if let Some((_, task)) = self.session.take() {
            task.abort();
        }
        let (received, trace) = (Arc::clone(&self.received), trace.clone());
        let since = received.lock().last_transaction.clone();
        let request = protocol::monitor(
            &json!({"Route": [{"columns": ["ip_prefix", "external_ids"]}]}),
            since.as_deref(),
        );
        let mut session = Session::start(Some(zone), process, &request);
        let task = tokio::spawn(async move {
            while let Some(message) = session.next().await {
                let mut received = received.lock();
                let applied = match message {
                    Incoming::Reply(_, Ok(reply)) => {
                        if reply[0] == true {
                            trace.count("monitors of zones that have resumed")
                        } else {
                            received.routes.clear()
                        }
                        let nil = Uuid::nil().to_string();
                        received.apply(zone, reply[1].as_str().unwrap_or(&nil), &reply[2])
                    }
                    Incoming::Update(transaction, updates) => {
                        received.apply(zone, &transaction, &updates)
                    }
                    other => Err(format!("gets {other:?}")),
                };
                if let Err(fault) = applied {
                    return trace.fault(format!("zone {zone} at member {member} {fault}"));
                }
            }
        });
        self.session = Some((member, task));
    }

    /// Returns whether the zone has what it may see of its member's routes, or has no session.
    pub(super) fn is_current(&self, zone: u8, members: &[Member]) -> bool {
        let session = self
            .session
            .as_ref()
            .filter(|(_, task)| !task.is_finished());
        let database = session.and_then(|(member, _)| members[*member].database());
        database.is_none_or(|it| {
            self.received.lock().routes == visible_to(zone, &it.committed().version)
        })
    }
}
