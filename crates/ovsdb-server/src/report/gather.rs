//! Builds the report on a database.

use std::time::Duration;

use super::{
    ContentsReport, ContextProvider, DatabaseStatus, LoadReport, MAX_SESSIONS, SessionReport,
};
use crate::locks::SessionId;
use crate::memory::Limit;
use crate::service::{ServedDatabase, Service};

impl Service {
    /// Sets the function that returns information about the process. Without it there are no reports. Only the
    /// first call has an effect.
    pub fn set_context_provider(&self, provider: ContextProvider) {
        let _ = self.context_provider.set(provider);
    }

    /// Returns the rates of a database's transactions, or `None` if there is no such database.
    pub fn load(&self, name: &str) -> Option<LoadReport> {
        self.served(name).as_deref().map(load)
    }

    /// Returns a report on a database for a session, which is not listed itself. Returns `None` if there is
    /// neither such a database nor a member of its cluster, or if reports are not available.
    pub(crate) fn report(
        &self,
        name: &str,
        served: Option<&ServedDatabase>,
        requester: SessionId,
    ) -> Option<DatabaseStatus> {
        let context = self.context_provider.get()?(name);
        if served.is_none() && context.member.is_none() {
            return None;
        }
        let (sessions, left_out) = self.session_registry.first(MAX_SESSIONS, requester);
        let watched = served.map(watched).unwrap_or_default();
        let sessions = sessions.into_iter().map(|(id, stats)| {
            let watch = watched.get(&id);
            SessionReport {
                peer: stats.peer.clone(),
                connected: milliseconds(stats.since.elapsed()),
                monitors: watch.map_or(0, |watch| count(watch.monitors)),
                tables: watch.map(|watch| watch.tables.clone()).unwrap_or_default(),
                backlog: count(stats.backlog()),
                server_address: stats.server_address(),
                certificate: stats.certificate(),
            }
        });
        Some(DatabaseStatus {
            name: name.to_owned(),
            process: context.process,
            contents: served.map(contents),
            load: served.map(load),
            problem: context.problem,
            file: context.file,
            port_failure: context.port_failure,
            member: context.member,
            sessions: sessions.collect(),
            sessions_left_out: count(left_out),
            message_limit: Some(count(self.memory.limit(Limit::Message))),
        })
    }
}

fn load(served: &ServedDatabase) -> LoadReport {
    LoadReport {
        transactions: served.transactions.recent(),
        changes: served.database.recent_changes(),
    }
}

fn contents(served: &ServedDatabase) -> ContentsReport {
    let now = served.database.committed();
    let schema = now.version.schema();
    let rows = now.version.tables();
    let rows = rows.map(|(id, table)| (schema.table(id).name.to_string(), count(table.len())));
    ContentsReport {
        schema_version: schema.version.clone(),
        schema_checksum: schema.cksum.clone(),
        rows: rows.collect(),
        commits: now.version.sequence(),
    }
}

/// A session's monitors of a database.
struct Watch {
    monitors: usize,
    tables: Vec<String>,
}

fn watched(served: &ServedDatabase) -> rustc_hash::FxHashMap<SessionId, Watch> {
    let now = served.database.committed();
    let schema = now.version.schema();
    let all = served.monitors.watched().into_iter();
    let all = all.map(|(session, (monitors, tables))| {
        // The schema may have been converted in between.
        let known = tables
            .into_iter()
            .filter(|id| id.index() < schema.tables.len());
        let tables = known.map(|id| schema.table(id).name.to_string()).collect();
        (session, Watch { monitors, tables })
    });
    all.collect()
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// Converts a duration to milliseconds, the unit that reports use.
pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
