//! Checks that the cluster recovers after the last fault, and that its data is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ovsdb_engine::Version;
use ovsdb_raft::status::MemberState;
use tokio::time::{Instant, sleep};

use super::history::LateEffect;
use crate::clients::{TransactionKind, rows, total};
use crate::cluster::Cluster;
use crate::sessions::Tool;

/// Time between two checks whether all members serve clients.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum time for which a conversion may lack its reply in a settled cluster. It is below the time after which a follower
/// replies without having seen the schema, so that this fallback hides no fault.
const CONVERSION_TIME: Duration = Duration::from_secs(20);
/// The first row that is written after the last fault.
const FIRST_ROW: i64 = 1_000_000_000;

impl Cluster {
    /// Returns the number of members if all of them run, are connected and have the same members, or `None` otherwise.
    pub(crate) fn settled(&self) -> Option<usize> {
        let remaining = self.members.iter().filter(|member| !member.removed);
        let statuses: Vec<_> = remaining
            .map(|member| member.status().zip(member.leadership()))
            .collect::<Option<_>>()?;
        let (newest, _) = statuses
            .iter()
            .max_by_key(|(_, leadership)| (leadership.leading.is_some(), leadership.term))?;
        let members = &newest.servers;
        let legacy = self.legacy.iter().filter(|member| member.is_member());
        let count = statuses.len() + legacy.count();
        let settled = statuses.iter().all(|(status, leadership)| {
            members.iter().any(|member| member.id == status.server_id)
                && !matches!(status.state, MemberState::Joining | MemberState::Failed)
                && leadership.connected
                && status.servers.len() == members.len()
        });
        (settled && members.len() == count).then_some(members.len())
    }

    /// Waits until all members are equal and all clients have their replies. Writes nothing, because a new entry could
    /// restart a replication that has stopped.
    pub(crate) async fn check_rest(&mut self, timeout: Duration) {
        let start = Instant::now();
        let mut unsettled_at = start;
        loop {
            self.maintain().await;
            let Some(missing) = self.missing_at_rest() else {
                return;
            };
            if self.settled().is_none() {
                unsettled_at = Instant::now();
            }
            let is_conversion_late =
                self.conversions.pending().is_some() && unsettled_at.elapsed() > CONVERSION_TIME;
            if start.elapsed() > timeout || is_conversion_late {
                let seconds = start.elapsed().as_secs();
                let text = format!("{seconds} s without faults and writes: {missing}");
                return self.trace.fault(text);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Waits until every member serves clients again, and checks the members' data.
    pub(crate) async fn check_end(&mut self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut written: BTreeMap<i64, usize> = BTreeMap::new();
        let mut next = FIRST_ROW;
        loop {
            self.maintain().await;
            // A removal that began as the last step may end only after the first writes.
            written.retain(|_, member| !self.members[*member].removed);
            let missing = self.missing(&written);
            if missing.is_none() {
                break;
            }
            if Instant::now() > deadline {
                let missing = missing.unwrap_or_default();
                let seconds = timeout.as_secs();
                let text = format!("{seconds} s after the last fault: {missing}");
                return self.trace.fault(text);
            }
            if self.settled().is_some() {
                for member in self.next_write_targets(&mut written) {
                    self.write(member, TransactionKind::Insert, next, 1);
                    written.insert(next, member);
                    next += 1;
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
        self.check_hand_over(deadline).await;
        self.promises.compare_logs();
        self.check_rows();
        self.check_order();
        self.check_history();
        self.check_schema();
    }

    /// Checks that a client that needs the leader is served at each member. An `ovsdb-server` takes no such sessions.
    async fn check_hand_over(&mut self, deadline: Instant) {
        let members = self
            .members
            .iter()
            .filter(|it| !it.removed && self.legacy.is_empty());
        for (number, port) in members
            .map(|it| (it.number, it.port.clone()))
            .collect::<Vec<_>>()
        {
            while !Tool::is_served_at(&port, self.clients.clone()).await {
                if Instant::now() > deadline {
                    let text =
                        format!("member {number} does not hand a session over to the leader");
                    return self.trace.fault(text);
                }
                self.maintain().await;
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    /// Returns the members to write to next: at first all of them, then those whose clients received no result.
    fn next_write_targets(&self, written: &mut BTreeMap<i64, usize>) -> Vec<usize> {
        if written.is_empty() {
            let members = self.members.iter().filter(|member| !member.removed);
            return members.map(|member| member.number).collect();
        }
        let known = self.clients.known.lock();
        let failed = written.extract_if(.., |row, _| known.without_result.contains(row));
        failed.map(|(_, member)| member).collect()
    }

    fn versions(&self) -> Vec<(usize, Version)> {
        let members = self.members.iter().filter(|member| !member.removed);
        let version = |member: &crate::member::Member| {
            let version = member.database()?.committed().version.clone();
            Some((member.number, version))
        };
        members.filter_map(version).collect()
    }

    /// Returns the condition that the cluster does not meet yet, or `None` if it has recovered.
    fn missing(&self, written: &BTreeMap<i64, usize>) -> Option<String> {
        let known = self.clients.known.lock();
        let unanswered = written
            .iter()
            .find(|(row, _)| !known.acknowledged.contains(row));
        if let Some((_, member)) = unanswered {
            return Some(format!("member {member} does not serve clients"));
        }
        drop(known);
        let unwritten = || written.is_empty().then(|| "nothing was written".to_owned());
        self.missing_at_rest().or_else(unwritten)
    }

    /// Returns what members or clients still wait for, or `None` if the cluster is at rest.
    fn missing_at_rest(&self) -> Option<String> {
        if self.settled().is_none() {
            let states = self.members.iter().map(|member| {
                let status = member.status()?;
                Some((member.leadership()?, status.state, status.troubles))
            });
            let states: Vec<_> = states.collect();
            return Some(format!("not all servers are connected members: {states:?}"));
        }
        let known = self.clients.known.lock();
        let mut pending = known.pending.iter();
        if let Some((row, _)) = pending.find(|(_, process)| !process.has_ended()) {
            return Some(format!("the client of row {row} has no reply"));
        }
        let rows: Vec<_> = self
            .versions()
            .iter()
            .map(|(_, version)| rows(version))
            .collect();
        if rows.iter().any(|other| *other != rows[0]) {
            let counts: Vec<usize> = rows.iter().map(Vec::len).collect();
            return Some(format!("the members have different rows: {counts:?}"));
        }
        drop(known);
        if let Some(version) = self.conversions.pending() {
            return Some(format!("the conversion to {version} has no reply"));
        }
        if self.writers.iter().any(|writer| !writer.is_finished()) {
            return Some("a client still writes".to_owned());
        }
        let versions = self.versions();
        let ids: Vec<_> = versions.iter().map(|(_, version)| version.id()).collect();
        if ids.iter().any(|other| *other != ids[0]) {
            return Some(format!(
                "the members have different last transactions: {ids:?}"
            ));
        }
        let schemas = self.schema_versions();
        if schemas.iter().any(|other| *other != schemas[0]) {
            return Some(format!("the members have different schemas: {schemas:?}"));
        }
        let mut clients = self.session_clients.values();
        clients
            .find_map(|client| client.missing(&self.members))
            .or_else(|| self.zones.missing(&self.members))
    }

    fn schema_versions(&self) -> Vec<String> {
        let versions = self.versions().into_iter();
        let schema_version = |(_, version): (usize, Version)| version.schema().version.to_string();
        versions.map(schema_version).collect()
    }

    /// Checks that the schema is that of the last acknowledged conversion.
    fn check_schema(&self) {
        let Some(schema_version) = self.schema_versions().into_iter().next() else {
            return;
        };
        if let Some(lost) = self.conversions.lost(&schema_version) {
            let text = format!(
                "the conversion to {lost} was acknowledged, but the schema is {schema_version}"
            );
            self.trace.fault(text);
        }
    }

    /// Checks that each member has all rows that a client wrote or read, and each row only once.
    fn check_rows(&self) {
        let known = self.clients.known.lock();
        for (member, version) in self.versions() {
            let rows = rows(&version);
            let set: BTreeSet<i64> = rows.iter().copied().collect();
            if set.len() != rows.len() {
                let twice = rows.windows(2).find(|pair| pair[0] == pair[1]);
                let text = format!("member {member} has row {twice:?} more than once");
                return self.trace.fault(text);
            }
            for (rows, what) in [
                (&known.acknowledged, "was acknowledged"),
                (&known.shown, "was read"),
            ] {
                if let Some(row) = rows.difference(&set).next() {
                    let text = format!("row {row} {what}, but member {member} lost it");
                    return self.trace.fault(text);
                }
            }
            let expected = known.increments.intersection(&set).count();
            let total = total(&version);
            if i64::try_from(expected) != Ok(total) {
                let text = format!("the accounts of member {member} have {total}, not {expected}");
                return self.trace.fault(text);
            }
        }
    }

    /// Checks that transactions took effect in the order in which clients saw them.
    fn check_history(&self) {
        let versions = self.versions();
        let present = versions.iter().take(1).flat_map(|(_, it)| rows(it));
        let log = present.filter_map(|row| Some((self.promises.index_of(row)?, row)));
        let log = log.collect();
        let late = self.promises.history().late_effects(&log);
        for effect in late {
            match effect {
                LateEffect::Permitted => self.trace.count("late writes that no member could drop"),
                LateEffect::Fault(text) => return self.trace.fault(text),
            }
        }
    }

    /// Checks that the transactions of each session were executed in their order.
    fn check_order(&self) {
        let versions = self.versions();
        let present = versions.first().map(|(_, version)| rows(version));
        let present: BTreeSet<i64> = present.into_iter().flatten().collect();
        for session in self.clients.known.lock().sessions.values() {
            // Entries of the other rows can have been in a log and then replaced. Executed again, their transactions
            // can fail.
            let session = session.iter().filter(|row| present.contains(row));
            let indexes = session.filter_map(|row| {
                let index = self.promises.index_of(*row)?;
                Some((index, *row))
            });
            let indexes: Vec<_> = indexes.collect();
            if let Some(pair) = indexes.windows(2).find(|pair| pair[0].0 > pair[1].0) {
                let (first, second) = (pair[0].1, pair[1].1);
                let text = format!("row {second} was written before row {first} of its session");
                return self.trace.fault(text);
            }
        }
    }
}
