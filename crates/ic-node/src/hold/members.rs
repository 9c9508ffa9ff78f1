//! Follows whether the other members share their transaction IDs.
//!
//! A member lacks the IDs of the others' sessions, and those from before its snapshot. Without the mark, `ovsdb-server`
//! and 0.12.0 share none, so a check of IDs beside them would hold sound zones.

use std::collections::{BTreeMap, BTreeSet};

use ic_observer::hold::decision::RECONNECT_TIME;
use ic_observer::reports::member::{KnownTransactions, MemberReport};
use ic_view::view::Timestamp;

use crate::clock::milliseconds;

/// Takes the IDs out of another member's report. Returns `None` if it shares none, or has another database. `own` is this
/// server's report.
pub(crate) fn take_shared_ids(
    report: &mut MemberReport,
    own: &MemberReport,
) -> Option<KnownTransactions> {
    let cluster = |report: &MemberReport| {
        let northbound = report.databases.first()?;
        Some(northbound.raft.as_ref()?.cluster_id.clone())
    };
    // Two databases without a mark differ only in their cluster IDs.
    if cluster(report) != cluster(own) {
        report.transactions_of_hold = None;
    }
    report.transactions_of_hold.take()
}

/// What follows from an ID that this member does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IdCheck {
    /// Nothing, as a member that does not share its IDs may know it.
    Impossible,
    /// A member may yet share its IDs. The nodes of a rebuilt cluster start one by one, and its zones must not pass
    /// in between. One that is starting looks like one that never shares, so only time tells them apart.
    Undecided,
    /// No member knows it.
    Certain,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Awaited { since: Timestamp },
    Shares,
}

#[derive(Debug, Default)]
pub(super) struct OtherMembers {
    /// `None` until the membership is known.
    all: Option<BTreeMap<String, Sharing>>,
}

impl OtherMembers {
    /// Sets the hosts of the other members. Returns those that were removed.
    pub(super) fn set_hosts(&mut self, now: Timestamp, hosts: BTreeSet<String>) -> Vec<String> {
        let all = self.all.get_or_insert_default();
        let removed = all.extract_if(.., |host, _| !hosts.contains(host));
        let removed = removed.map(|(host, _)| host).collect();
        for host in hosts {
            all.entry(host).or_insert(Sharing::Awaited { since: now });
        }
        removed
    }

    /// Records whether a member's last answer had its IDs.
    pub(super) fn record(&mut self, now: Timestamp, host: &str, shares: bool) {
        let Some(sharing) = self.all.as_mut().and_then(|all| all.get_mut(host)) else {
            return;
        };
        if shares {
            *sharing = Sharing::Shares;
        } else if *sharing == Sharing::Shares {
            *sharing = Sharing::Awaited { since: now };
        }
    }

    /// Asks for new answers, now that the mark is gone. 0.12.0 has shared its IDs only until then.
    pub(super) fn await_again(&mut self, now: Timestamp) {
        for sharing in self.all.iter_mut().flat_map(BTreeMap::values_mut) {
            if *sharing == Sharing::Shares {
                *sharing = Sharing::Awaited { since: now };
            }
        }
    }

    pub(super) fn id_check(&self, now: Timestamp) -> IdCheck {
        let Some(all) = &self.all else {
            return IdCheck::Undecided;
        };
        let checks = all.values().map(|sharing| match *sharing {
            Sharing::Shares => IdCheck::Certain,
            Sharing::Awaited { since } if now < since + milliseconds(RECONNECT_TIME) => {
                IdCheck::Undecided
            }
            Sharing::Awaited { .. } => IdCheck::Impossible,
        });
        checks.min().unwrap_or(IdCheck::Certain)
    }
}

#[cfg(test)]
mod tests {
    use ic_observer::reports::member::{DatabaseReport, RaftReport};

    use super::IdCheck::{Certain, Impossible, Undecided};
    use super::*;

    fn report(cluster: &str, shares: bool) -> MemberReport {
        let database = DatabaseReport {
            raft: Some(RaftReport {
                cluster_id: Some(cluster.to_owned()),
                ..RaftReport::default()
            }),
            ..DatabaseReport::default()
        };
        MemberReport {
            databases: vec![database],
            transactions_of_hold: shares.then(KnownTransactions::default),
            ..MemberReport::default()
        }
    }

    #[test]
    fn ids_are_checked_only_while_all_members_share_theirs() {
        let (own, earlier) = (report("own", true), report("own", false));
        let (stranger, ovsdb_server) = (report("other", true), MemberReport::default());
        for (reports, expected) in [
            (vec![], [Undecided, Impossible]),
            (vec![&stranger], [Undecided, Impossible]),
            (vec![&ovsdb_server], [Undecided, Impossible]),
            (vec![&own, &earlier], [Undecided, Impossible]),
            (vec![&earlier, &own], [Certain, Certain]),
        ] {
            let mut members = OtherMembers::default();
            assert_eq!(members.id_check(0), Undecided);
            members.set_hosts(0, ["b".to_owned()].into());
            for report in &reports {
                let known = take_shared_ids(&mut (*report).clone(), &own);
                members.record(0, "b", known.is_some());
            }
            let checks = [25_999, 26_000].map(|now| members.id_check(now));
            assert_eq!(checks, expected, "{reports:?}");
            assert_eq!(members.set_hosts(0, BTreeSet::new()), ["b"]);
            assert_eq!(members.id_check(0), Certain);
        }
    }
}
