//! Plans a new cluster from the file of one server of a lost cluster.

use std::fmt::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use ic_bootstrap::lineage;
use ic_files::hold_mark;
use ic_files::inspection::{Recovered, TransactionFacts};
use ic_files::replaced_members::ReplacedMember;
use ic_protocol::added_nodes::AddedNodes;
use ic_settings::NEW_CLUSTER_TIMER;
use ovsdb::Uuid;
use ovsdb_net::address::Host;
use ovsdb_raft::entry::Payload;
use ovsdb_raft::file::replay::DEFAULT_ELECTION_TIMER;
use ovsdb_raft::file::{FileMembership, LogStart, NewClusterSpec, NewLogFile, Position, Replayed};

/// Minimum number of log indexes between the end of the old log and the start of the new one. Clients remember the
/// highest index that they have seen, and disconnect from a server below it as outdated. The lost servers may have had
/// more entries than the surviving one.
const INDEX_GAP: u64 = 1_000_000;

const HOLD_NOTE: &str = "\n  Zones that have seen newer data are held back until their transit switches exist; see `ovn-ic-db doctor`.";

/// The first file of a new cluster, not yet written.
#[derive(Debug)]
pub struct RecoveryPlan {
    /// The file.
    pub file: NewLogFile,
    /// What is recovered and what is lost, for the person who has to confirm it.
    pub description: String,
    /// The value of the hold's mark, or `None` for a southbound database.
    pub mark: Option<String>,
    /// The IDs of the recovered transactions, oldest first.
    pub transactions: Vec<Uuid>,
    /// The other members of the cluster that the new one replaces.
    pub replaced_members: Vec<ReplacedMember>,
}

impl RecoveryPlan {
    /// Plans a cluster with all entries of a file. Entries that are not known to be committed are included, as a lost
    /// server may have committed and acknowledged them.
    pub fn new(
        recovered: &Recovered,
        local_address: Option<&str>,
        now: SystemTime,
    ) -> anyhow::Result<RecoveryPlan> {
        let file = &recovered.file;
        let Some(version) = &file.version else {
            bail!("contains no data: the server has not joined a cluster yet");
        };
        let date = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let date = u64::try_from(date.as_millis()).unwrap_or(u64::MAX);
        let (start_after, timer, own_address, mut description) = match &file.member {
            Some(member) => (
                Position {
                    term: member.term,
                    index: start_index(member.entries.last().index, date),
                },
                member.election_timer(),
                Some(member.header.identity.local_address.as_str()),
                describe_member(member, version.row_count(), &file.last),
            ),
            None => (
                Position::by_clock(date),
                NEW_CLUSTER_TIMER,
                None,
                format!(
                    "standalone database of {} rows, the last transaction of {}",
                    version.row_count(),
                    file.last.date_text()
                ),
            ),
        };
        if let Some(damage) = &recovered.damage {
            let _ = write!(
                description,
                "\n  DAMAGED: {}\n  lost by the damage: {}",
                damage.fault, damage.lost
            );
        }
        if let Some(torn) = &file.torn {
            let _ = write!(description, "\n  incomplete last record, dropped: {torn}");
        }
        let local_address = local_address.or(own_address).context(
            "a standalone file contains no Raft address: set it with --local-address=tcp:IP:PORT",
        )?;
        let own = Host::of_address(local_address);
        let added = AddedNodes::of(version).other_than(own.as_slice());
        if !added.is_empty() {
            let _ = write!(
                description,
                "\n  still allowed to join, by `cluster add`: {}\n  To revoke that, run `ovn-ic-db cluster remove HOST` after the start.",
                ovsdb_util::text::line(&added.join(", "))
            );
        }
        // A server that has left must not replace its cluster, not even after a wiped member has joined it.
        let member = file.member.as_ref().filter(|it| !it.left);
        let old = member.and_then(|it| it.header.identity.cluster_id);
        let spec = NewClusterSpec {
            server_id: Uuid::new_v4(),
            cluster_id: old
                .map_or_else(Uuid::new_v4, |old| lineage::successor(old, Uuid::new_v4())),
            eid: Uuid::new_v4(),
            local_address: local_address.to_owned(),
            election_timer: (timer != DEFAULT_ELECTION_TIMER).then_some(timer),
            date,
            comment: Some("recovered from the file of one server".to_owned()),
            start_after,
        };
        // The raised index defeats the zones' own check for stale data, so the hold has to protect them.
        let marked = hold_mark::renewed(version)?;
        let mark = hold_mark::value(&marked).map(str::to_owned);
        if mark.is_some() {
            description.push_str(HOLD_NOTE);
        }
        Ok(RecoveryPlan {
            file: NewLogFile::new_cluster(spec, &marked)?,
            description,
            mark,
            transactions: file.member.iter().flat_map(transactions).collect(),
            replaced_members: member.into_iter().flat_map(other_members).collect(),
        })
    }
}

/// Returns the index after which the new log starts. The gap alone is not enough: clients may have seen a cluster that
/// was recovered from another member's file, and only the clock orders the two recoveries.
fn start_index(last_index: u64, date: u64) -> u64 {
    let after_gap = last_index.saturating_add(INDEX_GAP);
    after_gap.max(Position::by_clock(date).index)
}

/// Returns the members of a file's cluster, except for its own.
fn other_members(member: &Replayed) -> impl Iterator<Item = ReplacedMember> {
    let identity = &member.header.identity;
    let addresses = member.servers().into_iter().flat_map(|it| it.values());
    let others = addresses.filter(|it| **it != identity.local_address);
    others.filter_map(|address| {
        Some(ReplacedMember {
            cluster: identity.cluster_id?,
            host: Host::of_address(address)?,
        })
    })
}

/// Returns the transaction IDs of a member's snapshot and entries.
fn transactions(member: &Replayed) -> impl Iterator<Item = Uuid> {
    let snapshot = match &member.header.origin {
        LogStart::Snapshot(snapshot) => Some(snapshot.meta.eid),
        LogStart::Joining { .. } => None,
    };
    let entries = member
        .entries
        .iter()
        .filter_map(|entry| match &entry.payload {
            Payload::Data { eid, .. } => Some(*eid),
            _ => None,
        });
    snapshot.into_iter().chain(entries)
}

/// Describes what is recovered from a cluster member's file, and which servers are lost.
fn describe_member(member: &Replayed, rows: usize, last_transaction: &TransactionFacts) -> String {
    let identity = &member.header.identity;
    let last = member.entries.last();
    let mut text = format!(
        "database of server {} at {}: {rows} rows up to index {} (term {}), the last transaction of {}",
        identity.server_id,
        identity.local_address,
        last.index,
        last.term,
        last_transaction.date_text()
    );
    match member.membership() {
        FileMembership::Left | FileMembership::NotAMember => text.push_str(
            "\n  WARNING: this server was not a member at the end, so its data may be outdated",
        ),
        FileMembership::Joining | FileMembership::Member => {}
    }
    let uncommitted = last.index.saturating_sub(member.commit_index);
    let _ = match uncommitted {
        0 => write!(text, "\n  all entries are committed"),
        _ => write!(
            text,
            "\n  included: {uncommitted} entries after index {} that may not be committed",
            member.commit_index
        ),
    };
    let cluster = identity.cluster_id.unwrap_or_default();
    let _ = write!(
        text,
        "\n  lost: data that only other servers have, and the old cluster {cluster} with these servers:"
    );
    let servers = member.servers().into_iter().flatten();
    for (server, address) in servers.filter(|(server, _)| **server != identity.server_id) {
        let _ = write!(text, "\n    {server} at {address}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATE: u64 = 1_800_000_000_000;

    #[test]
    fn second_recovery_starts_after_the_writes_of_the_first() {
        let seen_by_zones = start_index(50, DATE) + 100_000;
        assert!(start_index(40, DATE + 60_000) > seen_by_zones);
    }

    #[test]
    fn clock_that_is_behind_does_not_lower_the_index() {
        let last = start_index(50, DATE);
        assert_eq!(start_index(last, DATE - 60_000), last + INDEX_GAP);
    }
}
