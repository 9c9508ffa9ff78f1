//! The transactions by which a running server adds and removes the hold's mark.

use std::sync::Arc;
use std::time::Duration;

use ic_files::hold_mark;
use ic_observer::hold::{FILL_TIME, HoldEnd};
use ic_protocol::external_ids::mutation;
use ovsdb_engine::Version;
use ovsdb_server::database::Database;
use ovsdb_server::own_transaction;
use serde_json::{Value, json};

use super::state::{HoldState, MarkChange};
use super::{Hold, NORTHBOUND};
use crate::clock::timestamp;

/// Pause after a failure to change the mark.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl Hold {
    /// Starts adding a mark if an unknown ID or a lost switch calls for one.
    pub(super) fn mark_if_due(self: &Arc<Self>, state: &mut HoldState) {
        if self.is_enabled && state.begin_change(timestamp(), MarkChange::Addition) {
            let why = "a zone has seen a transaction or a transit switch that this database lacks, so zones are held back";
            tokio::spawn(Arc::clone(self).change_mark(MarkChange::Addition, why.to_owned()));
        }
    }

    /// Starts adding a mark if that is due. Starts removing it if this server is the leader, and the observer has ended
    /// the hold or it is disabled.
    pub(crate) fn change_mark_if_due(self: &Arc<Self>, end: Option<HoldEnd>) {
        self.mark_if_due(&mut self.state.lock());
        let why = match end {
            _ if !self.is_enabled => "OVN_IC_DB_PROTECT_ZONES is false".to_owned(),
            Some(HoldEnd::NothingAdded) => format!(
                "no transit switch is known to be missing, and none was added for {} s",
                FILL_TIME.as_secs()
            ),
            Some(HoldEnd::NothingMissing) => "no transit switch is known to be missing".to_owned(),
            None => return,
        };
        if self.is_leader() {
            let mut state = self.state.lock();
            let has_begun = if self.is_enabled {
                state.begin_change(timestamp(), MarkChange::Removal)
            } else {
                state.is_marked() && state.force_change(MarkChange::Removal)
            };
            if has_begun {
                let why = format!("zones of an earlier database are served from now on: {why}");
                tokio::spawn(Arc::clone(self).change_mark(MarkChange::Removal, why));
            }
        }
    }

    async fn change_mark(self: Arc<Self>, change: MarkChange, why: String) {
        let is_committed = match self.database() {
            Some(database) => {
                let operations = match change {
                    MarkChange::Addition => continuing_mark,
                    MarkChange::Removal => removal,
                };
                let is_committed = commit(&database, operations, &why).await;
                // The state must see the change while it knows whose it is.
                self.with_state(&database, |_, _| ());
                is_committed
            }
            None => false,
        };
        if is_committed {
            tracing::info!(db = NORTHBOUND.short(), "{why}");
        } else {
            // A full disk and a lost quorum have their own findings.
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        self.state.lock().end_change();
    }
}

fn continuing_mark(version: &Version) -> Vec<Value> {
    hold_mark::operations_with(version, &hold_mark::continuing_value(version))
}

fn removal(_: &Version) -> Vec<Value> {
    let keys = hold_mark::KEYS.map(|key| (key.to_owned(), None));
    vec![mutation(hold_mark::TABLE, &keys.into())]
}

/// Changes the mark durably. Returns whether that has succeeded.
pub(super) async fn commit(
    database: &Arc<Database>,
    operations: fn(&Version) -> Vec<Value>,
    comment: &str,
) -> bool {
    let version = database.committed().version.clone();
    let mut params = vec![json!(NORTHBOUND.database())];
    params.extend(operations(&version));
    params.push(json!({"op": "comment", "comment": comment}));
    params.push(json!({"op": "commit", "durable": true}));
    let results =
        own_transaction::execute(database, &version, Value::from(params).to_string()).await;
    matches!(
        results.and_then(|it| own_transaction::first_error(&it)),
        Ok(None)
    )
}
