//! Follows whether the other members share their transaction IDs.
//!
//! A member lacks the IDs of the others' sessions, and those from before its snapshot. Without the mark, `ovsdb-server`
//! and 0.12.0 share none, so a check of IDs beside them would hold sound zones.

use std::collections::{BTreeMap, BTreeSet};

use ic_observer::hold::decision::RECONNECT_TIME;
use ic_observer::reports::member::{DatabaseReport, KnownTransactions, MemberReport};
use ic_view::view::Timestamp;

use crate::clock::milliseconds;

/// What another member has answered.
#[derive(Debug)]
pub(crate) enum MemberAnswer {
    Known(Box<KnownTransactions>),
    /// It serves this cluster's database, and shares no IDs.
    Withheld,
    /// It is down, has yet to load the database, or has another one.
    Absent,
}

impl MemberAnswer {
    /// Takes the IDs out of a member's report. `own` is this server's report.
    pub(crate) fn take_from(report: &mut MemberReport, own: &MemberReport) -> MemberAnswer {
        let known = report.transactions_of_hold.take();
        let Some(northbound) = report.databases.first() else {
            return MemberAnswer::Withheld;
        };
        let cluster = |database: &DatabaseReport| Some(database.raft.as_ref()?.cluster_id.clone());
        // Two databases without a mark differ only in their cluster IDs.
        if northbound.schema_version.is_empty()
            || cluster(northbound) != own.databases.first().and_then(cluster)
        {
            return MemberAnswer::Absent;
        }
        match known {
            Some(known) => MemberAnswer::Known(Box::new(known)),
            None => MemberAnswer::Withheld,
        }
    }
}

/// What follows from an ID that this member does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IdCheck {
    /// Nothing, as a member that does not share its IDs may know it.
    Impossible,
    /// Some member may yet be heard. The nodes of a rebuilt cluster start one by one, and its zones must not pass
    /// in between.
    Undecided,
    /// No member knows it.
    Certain,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Awaited { since: Timestamp },
    Shares,
    Withholds,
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

    pub(super) fn record(&mut self, now: Timestamp, host: &str, answer: &MemberAnswer) {
        let Some(sharing) = self.all.as_mut().and_then(|all| all.get_mut(host)) else {
            return;
        };
        *sharing = match (answer, *sharing) {
            (MemberAnswer::Known(_), _) => Sharing::Shares,
            (MemberAnswer::Withheld, _) => Sharing::Withholds,
            // One missed answer must not let a zone pass.
            (MemberAnswer::Absent, Sharing::Shares) => Sharing::Awaited { since: now },
            (MemberAnswer::Absent, former) => former,
        };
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
            Sharing::Awaited { .. } | Sharing::Withholds => IdCheck::Impossible,
        });
        checks.min().unwrap_or(IdCheck::Certain)
    }
}

#[cfg(test)]
mod tests {
    use ic_observer::reports::member::RaftReport;

    use super::IdCheck::{Certain, Impossible, Undecided};
    use super::*;

    fn report(cluster: &str, schema_version: &str, shares: bool) -> MemberReport {
        let database = DatabaseReport {
            schema_version: schema_version.to_owned(),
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
        let own = report("own", "1.0.0", true);
        let (joining, stranger) = (report("own", "", false), report("other", "1.0.0", true));
        let (earlier, ovsdb_server) = (report("own", "1.0.0", false), MemberReport::default());
        for (reports, expected) in [
            (vec![], [Undecided, Impossible]),
            (vec![&joining], [Undecided, Impossible]),
            (vec![&stranger], [Undecided, Impossible]),
            (vec![&joining, &own], [Certain, Certain]),
            (vec![&own, &joining], [Undecided, Impossible]),
            (vec![&earlier], [Impossible, Impossible]),
            (vec![&ovsdb_server], [Impossible, Impossible]),
            (vec![&earlier, &own], [Certain, Certain]),
        ] {
            let mut members = OtherMembers::default();
            assert_eq!(members.id_check(0), Undecided);
            members.set_hosts(0, ["b".to_owned()].into());
            for report in &reports {
                members.record(
                    0,
                    "b",
                    &MemberAnswer::take_from(&mut (*report).clone(), &own),
                );
            }
            let checks = [25_999, 26_000].map(|now| members.id_check(now));
            assert_eq!(checks, expected, "{reports:?}");
            assert_eq!(members.set_hosts(0, BTreeSet::new()), ["b"]);
            assert_eq!(members.id_check(0), Certain);
        }
    }
}
