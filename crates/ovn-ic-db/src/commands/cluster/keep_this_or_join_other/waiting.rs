//! Waits until it is known which databases need a decision.
//!
//! Each database finds the other cluster by itself. Just after a start, one may ask for a decision before the other
//! does, and deciding only that one would mix the data of both clusters.

use std::time::Duration;

use anyhow::anyhow;
use ic_client::waiting::{SILENCE, announce};
use ic_client::{database_status, local_socket};
use ic_protocol::membership_query::query_membership;
use ic_schemas::IcDatabase;
use ovsdb_daemon::program;
use ovsdb_net::address::{Address, Host};
use ovsdb_net::client::Client;
use tokio::time::{Instant, sleep, timeout};

use super::Decision;
use super::control::{LocalServer, NotWaiting, UndecidedDatabase};

/// Pause before the server is queried again, as it may have been started just now.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which a database must have had a quorum to count as having no conflict, unless its leader is on a node of
/// the other cluster. A member asks the other nodes for their cluster every 3 s.
const SETTLE_TIME: Duration = Duration::from_secs(7);

/// The state of both databases.
#[derive(Default)]
pub struct Conflict {
    /// The databases that the command decides, the northbound one first.
    pub selected: Vec<UndecidedDatabase>,
    /// A database that waits too, but that `--only` leaves out.
    pub unselected: Option<UndecidedDatabase>,
    /// The databases that have a quorum, and need no decision.
    pub settled: Vec<IcDatabase>,
    /// Whether a recovery was undone.
    pub has_undone: bool,
}

/// What the queries so far have shown of one database.
struct Watch {
    database: IcDatabase,
    is_selected: bool,
    is_undone: bool,
    /// Whether the database was waiting at the last attempt to undo a recovery. `None` before the first one.
    was_waiting: Option<bool>,
    has_quorum_since: Option<Instant>,
}

/// Returns the conflict once each of `selected` waits for a decision or needs none. For [`Decision::KeepThis`], undoes a
/// recovery whose cluster is gone.
///
/// # Errors
/// If none waits, or if the state of one is still unknown after the timeout.
pub async fn find_conflict(
    server: &LocalServer,
    selected: &[IcDatabase],
    decision: Decision,
) -> anyhow::Result<Conflict> {
    let mut watches = IcDatabase::BOTH.map(|database| Watch {
        database,
        is_selected: selected.contains(&database),
        is_undone: false,
        was_waiting: None,
        has_quorum_since: None,
    });
    let (start, mut has_announced) = (Instant::now(), false);
    loop {
        let (mut conflict, mut idle) = (Conflict::default(), Vec::new());
        for watch in &mut watches {
            match watch.query(server, decision).await? {
                None => conflict.has_undone = true,
                Some(Ok(undecided)) if watch.is_selected => conflict.selected.push(undecided),
                Some(Ok(undecided)) => conflict.unselected = Some(undecided),
                Some(Err(reason)) => idle.push((watch, reason)),
            }
        }
        let has_found = conflict.has_undone || !conflict.selected.is_empty();
        // A restore reads the other database too, to find out which switches are used.
        let needs_both = decision == Decision::KeepThis && !conflict.selected.is_empty();
        let (mut failure, mut is_complete, mut is_settling) = (None, true, false);
        for (watch, reason) in idle {
            if !has_found {
                failure = failure.or(watch.is_selected.then_some(reason));
            } else if !watch.is_selected && !needs_both {
                continue;
            } else if watch.is_settled(server, &conflict).await {
                conflict.settled.push(watch.database);
                continue;
            } else if watch.is_selected {
                failure = Some(unsettled(watch.database, reason, conflict.has_undone));
            }
            is_complete = false;
            is_settling |= watch.has_quorum_since.is_some();
        }
        let grace = if is_settling {
            SETTLE_TIME
        } else {
            Duration::ZERO
        };
        if is_complete || start.elapsed() + RETRY_INTERVAL > server.limit + grace {
            return failure.map_or(Ok(conflict), Err);
        }
        if !has_announced && start.elapsed() >= SILENCE {
            has_announced = true;
            announce(&match failure {
                Some(reason) => format!("this node's server to ask for a decision\n  {reason:#}"),
                None => "the other database to have a quorum".to_owned(),
            });
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns the error for a database whose state is unknown, while the other one is known to have a conflict.
fn unsettled(database: IcDatabase, reason: anyhow::Error, has_undone: bool) -> anyhow::Error {
    let outcome = if has_undone {
        "only one database is decided"
    } else {
        "nothing was changed"
    };
    let other = match database {
        IcDatabase::Northbound => IcDatabase::Southbound,
        IcDatabase::Southbound => IcDatabase::Northbound,
    };
    reason.context(format!(
        "{outcome}, as {} is not ready for a decision and may need one; repeat the command, or add --only={} to \
         decide one database",
        database.database(),
        other.short()
    ))
}

impl Watch {
    /// Returns the decision that the database waits for, or the reason why it cannot be made. `None` once its recovery
    /// is undone.
    async fn query(
        &mut self,
        server: &LocalServer,
        decision: Decision,
    ) -> anyhow::Result<Option<anyhow::Result<UndecidedDatabase>>> {
        if self.is_undone {
            return Ok(None);
        }
        let waiting = server.undecided(self.database).await;
        if waiting.is_ok() {
            self.has_quorum_since = None;
        }
        if decision == Decision::JoinOther {
            return Ok(Some(waiting));
        }
        // A server that offers the command logs each call.
        let is_new = self.was_waiting.replace(waiting.is_ok()) != Some(waiting.is_ok());
        let is_offered = !waiting.as_ref().is_err_and(|it| it.is::<NotWaiting>());
        if self.is_selected
            && (is_new || !is_offered)
            && let Some(report) = server.undo_recovery(self.database, waiting.is_ok()).await?
        {
            program::print(&format!("{}: {report}", self.database.database()));
            self.is_undone = true;
            return Ok(None);
        }
        let name = self.database.database();
        Ok(Some(waiting.and_then(|it| {
            if it.servers.is_empty() {
                Err(anyhow!(
                    "{name}: the server knows no node of the other cluster yet"
                ))
            } else {
                Ok(it)
            }
        })))
    }

    /// Returns whether a database that asks for no decision needs none.
    async fn is_settled(&mut self, server: &LocalServer, conflict: &Conflict) -> bool {
        let socket = local_socket(&server.run_directory, self.database);
        let membership = async {
            let client = Client::connect(&socket).await.ok()?;
            query_membership(client, self.database.database())
                .await
                .ok()
        };
        let Ok(Some(membership)) = timeout(server.limit, membership).await else {
            self.has_quorum_since = None;
            return false;
        };
        let status = database_status(&socket, self.database, server.limit).await;
        let member = status.and_then(|it| it.member);
        let has_quorum = membership.is_some_and(|it| it.connected);
        let Some(member) = member.filter(|it| has_quorum && it.decision.is_none()) else {
            self.has_quorum_since = None;
            return false;
        };
        let others = conflict.selected.iter().flat_map(|it| &it.servers);
        let others = Vec::from_iter(others.filter_map(Address::host));
        let leader = member
            .servers
            .iter()
            .find(|it| Some(it.id) == member.leader);
        let is_led_by_others = leader
            .and_then(|it| Host::of_address(&it.address))
            .is_some_and(|it| others.contains(&&it));
        let since = self.has_quorum_since.get_or_insert_with(Instant::now);
        is_led_by_others || since.elapsed() >= SETTLE_TIME
    }
}
