//! Decides whether one database keeps its quorum without this node.
//!
//! The view knows which members are impaired, but only after several seconds. So a member must also have shown that it
//! works since the command began.

use std::time::Duration;

use ic_view::format;
use ic_view::view::{Impairment, Member};
use ovsdb_file::MAX_SLOW_SYNC;
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::{MemberState, MemberStatus, ServerStatus};
use serde::Serialize;

use crate::commands::cluster::quorum::{detection_time, has_connected, is_answering, report_of};

/// Time for an election to end, and for the view to show that a member is back. Faults that last longer are reported.
const SETTLE_TIME: Duration = Duration::from_secs(6);
/// Time after which the view shows that a sync, which was only slow when the command began, takes too long.
const HANG_DETECTION_TIME: Duration = MAX_SLOW_SYNC.saturating_add(Duration::from_secs(3));
/// Time for what a member knows to reach this node's view.
const REPORT_TIME: Duration = Duration::from_secs(3);

/// Whether this node can stop, from the best case to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Yes,
    /// This node is not part of a quorum.
    NoQuorum,
    Unknown,
    No,
}

impl Answer {
    pub fn exit_status(self) -> u8 {
        match self {
            Answer::Yes => 0,
            Answer::No => 1,
            Answer::Unknown => 2,
            Answer::NoQuorum => 3,
        }
    }
}

#[derive(Debug)]
pub struct Verdict {
    pub answer: Answer,
    /// The answer and its reason, as a sentence.
    pub reason: String,
    /// Whether there is no point in waiting for more evidence.
    pub is_final: bool,
}

impl Verdict {
    pub fn new(answer: Answer, why: &str) -> Verdict {
        let summary = match answer {
            Answer::Yes => "OK to stop",
            Answer::NoQuorum => "No quorum to lose",
            Answer::Unknown => "Unknown whether the quorum needs this node",
            Answer::No => "Stopping this node would end the quorum",
        };
        Verdict {
            answer,
            reason: format!("{summary}: {why}."),
            is_final: true,
        }
    }

    fn final_if(self, is_final: bool) -> Verdict {
        Verdict { is_final, ..self }
    }
}

/// What is known about the cluster of one database.
pub struct Evidence<'a> {
    pub own: &'a MemberStatus,
    /// The status of the other members that have just replied.
    pub others: &'a [MemberStatus],
    /// The members in the view. Empty if there is no view.
    pub reports: &'a [Member],
    /// Whether a certificate's dates can be why members are missing in `others`.
    pub has_invalid_certificate: bool,
    /// Whether the view shows that one member cannot connect to another.
    pub has_failed_link: bool,
    /// The time from the start of the command until `reports` had arrived. `own` and `others` are newer.
    pub waited: Duration,
}

impl Evidence<'_> {
    pub fn verdict(&self) -> Verdict {
        let own = self.own;
        let (size, needed) = (own.servers.len(), own.servers.len() / 2 + 1);
        let others: Vec<_> = own
            .servers
            .iter()
            .filter(|it| it.id != own.server_id)
            .collect();
        if others.len() == size || matches!(own.state, MemberState::Left | MemberState::Failed) {
            return Verdict::new(Answer::NoQuorum, "this node is not a working member");
        }
        let is_settled = self.waited >= SETTLE_TIME;
        let connected = others.iter().filter(|it| self.is_connected(it)).count();
        if connected + 1 < needed {
            let why = format!(
                "this node reaches {connected} of {} other members",
                others.len()
            );
            return Verdict::new(Answer::NoQuorum, &why);
        }
        let working: Vec<_> = others
            .iter()
            .copied()
            .filter(|it| self.fault(it).is_none())
            .collect();
        if working.len() < needed {
            let mut why = format!("it needs {needed} of {size} members");
            for server in &others {
                if let Some(fault) = self.fault(server) {
                    why += &format!("; {}: {fault}", client_host(&server.address));
                }
            }
            let why = if size == 1 {
                "it is the only member"
            } else {
                &why
            };
            return Verdict::new(Answer::No, why).final_if(is_settled || connected < needed);
        }
        if !working
            .iter()
            .any(|it| self.votes_for(it, &working) >= needed)
        {
            return Verdict::new(Answer::No, "the other members do not reach each other")
                .final_if(is_settled);
        }
        if own.leader.is_none() || self.reports.is_empty() {
            return Verdict::new(Answer::Unknown, "no leader reports on the members")
                .final_if(self.waited >= SETTLE_TIME + self.election_timer());
        }
        if let Some(doubt) = self.doubt_after_expiry(&working, needed) {
            return doubt;
        }
        if working.iter().filter(|it| self.is_confirmed(it)).count() < needed {
            return Verdict::new(
                Answer::Unknown,
                "too few members were heard within --timeout",
            )
            .final_if(false);
        }
        let mut why = format!("{} of {size} members would keep the quorum", working.len());
        let mut slow: Vec<_> = working
            .iter()
            .filter_map(|server| {
                let sync = format::duration(self.slow_sync(server)?);
                Some(format!(
                    "{} ({sync} per sync)",
                    client_host(&server.address)
                ))
            })
            .collect();
        if working.len() - slow.len() < needed {
            // Both databases then give the same reason, which is printed once.
            slow.sort();
            let slow = format::sentence_list(&slow);
            if self.waited < HANG_DETECTION_TIME {
                let why = format!("--timeout is too short to rule out a hanging disk on {slow}");
                return Verdict::new(Answer::Unknown, &why).final_if(false);
            }
            why += &format!(", but writes would wait for a slow disk on {slow}");
        }
        Verdict::new(Answer::Yes, &why)
    }

    /// Returns a verdict if a certificate's dates keep members from being asked, and their reports to this node's
    /// server do not show either that they reach each other.
    fn doubt_after_expiry(&self, working: &[&ServerStatus], needed: usize) -> Option<Verdict> {
        if !self.has_invalid_certificate || working.iter().all(|it| self.status_of(it).is_some()) {
            return None;
        }
        // The view has a member's program only while that member's report is current.
        let is_reporting = |server: &ServerStatus| {
            report_of(self.reports, server).is_some_and(|it| !it.program.is_empty())
        };
        let has_waited = self.waited >= detection_time(self.own) + REPORT_TIME;
        let problem = if working.iter().filter(|it| is_reporting(it)).count() < needed {
            "too few of them report to this node"
        } else if self.has_failed_link {
            "a connection between members fails"
        } else if !has_waited {
            "--timeout is too short to rely on their reports"
        } else {
            return None;
        };
        let why = format!(
            "the other members cannot be asked while a certificate has expired or is not valid yet, and {problem}"
        );
        Some(Verdict::new(Answer::Unknown, &why).final_if(has_waited))
    }

    fn election_timer(&self) -> Duration {
        Duration::from_millis(self.own.election_timer)
    }

    /// Returns the duration of a member's syncs in milliseconds, or `None` if they are not known to be slow.
    fn slow_sync(&self, server: &ServerStatus) -> Option<u64> {
        report_of(self.reports, server)?.slow_sync
    }

    /// Returns whether a member's syncs take longer than those with which a cluster is sure to work.
    fn is_too_slow(&self, server: &ServerStatus) -> bool {
        let limit = MAX_SLOW_SYNC.min(self.election_timer() * 2);
        // A disk at the limit is measured slightly above it.
        self.slow_sync(server)
            .is_some_and(|it| Duration::from_millis(it) > limit + limit / 10)
    }

    fn status_of(&self, server: &ServerStatus) -> Option<&MemberStatus> {
        self.others.iter().find(|it| it.server_id == server.id)
    }

    /// Returns whether a member may be part of the present quorum, however badly it works.
    fn is_connected(&self, server: &ServerStatus) -> bool {
        let is_heard = server
            .last_message
            .is_some_and(|age| age < self.own.election_timer);
        has_connected(self.own, server.id) || (is_heard && has_link(self.own, server))
    }

    /// Returns why writes cannot depend on a member, or `None` if they can.
    fn fault(&self, server: &ServerStatus) -> Option<&'static str> {
        if !self.is_connected(server) {
            return Some(Impairment::Absent.words());
        }
        // The view still has a member as absent for a moment after its return.
        let impairment = report_of(self.reports, server).and_then(|it| it.impairment);
        if let Some(impairment) = impairment.filter(|it| *it != Impairment::Absent) {
            return Some(impairment.words());
        }
        if self.is_too_slow(server) {
            return Some("its disk is too slow");
        }
        if self
            .status_of(server)
            .is_some_and(|it| it.state != MemberState::Member)
        {
            return Some("does not serve");
        }
        (!is_answering(self.own, self.reports, server)).then_some("does not answer")
    }

    /// Returns how many of `voters` a candidate reaches, including itself: all, unless its status shows otherwise.
    fn votes_for(&self, candidate: &ServerStatus, voters: &[&ServerStatus]) -> usize {
        let reaches = |from, to| self.status_of(from).is_none_or(|it| has_link(it, to));
        let is_reached = |voter| reaches(candidate, voter) && reaches(voter, candidate);
        voters
            .iter()
            .filter(|it| it.id == candidate.id || is_reached(it))
            .count()
    }

    /// Returns whether a member has run since the command began. Followers send each other only probes, so the last
    /// resort is that its connection has outlasted one.
    fn is_confirmed(&self, server: &ServerStatus) -> bool {
        self.status_of(server).is_some()
            || server
                .last_message
                .is_some_and(|age| Duration::from_millis(age) < self.waited)
            || self.waited >= detection_time(self.own)
    }
}

fn has_link(status: &MemberStatus, server: &ServerStatus) -> bool {
    let mut links = status.connections.iter();
    links.any(|link| link.connected && link.server == Some(server.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cluster::quorum::tests::healthy;

    /// Returns the final answer of a follower after some seconds and a change of its evidence about three members.
    fn answer(
        seconds: u64,
        change: fn(&mut MemberStatus, &mut Member, &mut Vec<MemberStatus>),
    ) -> Option<Answer> {
        let (mut own, mut others) = (healthy(2), Vec::new());
        own.state = MemberState::Member;
        own.servers[2].last_message = None;
        let mut third = Member {
            host: "fd00::3".to_owned(),
            ..Member::default()
        };
        change(&mut own, &mut third, &mut others);
        let evidence = Evidence {
            own: &own,
            others: &others,
            reports: &[third],
            has_invalid_certificate: false,
            has_failed_link: false,
            waited: Duration::from_secs(seconds),
        };
        let verdict = evidence.verdict();
        verdict.is_final.then_some(verdict.answer)
    }

    fn third_of(own: &MemberStatus) -> MemberStatus {
        MemberStatus {
            server_id: own.servers[2].id,
            ..own.clone()
        }
    }

    #[test]
    fn other_follower_counts_once_it_has_replied_or_outlasted_a_probe() {
        assert_eq!(answer(1, |_, _, _| {}), None);
        assert_eq!(answer(9, |_, _, _| {}), Some(Answer::Yes));
        assert_eq!(
            answer(1, |own, _, others| others.push(third_of(own))),
            Some(Answer::Yes)
        );
    }

    #[test]
    fn absent_impaired_and_separated_members_keep_no_quorum() {
        let no = Some(Answer::No);
        assert_eq!(answer(0, |own, _, _| own.connections.truncate(1)), no);
        assert_eq!(answer(0, |own, _, _| own.servers.truncate(2)), no);
        for (seconds, expected) in [(1, None), (9, no)] {
            assert_eq!(
                answer(seconds, |_, third, _| third.impairment =
                    Some(Impairment::CatchingUp)),
                expected
            );
        }
        let separated = answer(9, |own, _, others| {
            others.push(third_of(own));
            others[0].connections.clear();
        });
        assert_eq!(separated, no);
    }

    #[test]
    fn slow_disk_counts_once_it_cannot_be_hanging_and_only_within_the_limit() {
        fn with_sync<const SYNC: u64, const TIMER: u64>(seconds: u64) -> Option<Answer> {
            answer(seconds, |own, third, others| {
                own.election_timer = TIMER;
                third.slow_sync = Some(SYNC);
                others.push(third_of(own));
            })
        }
        assert_eq!(with_sync::<2010, 1000>(1), None);
        assert_eq!(with_sync::<2010, 1000>(9), Some(Answer::Yes));
        assert_eq!(with_sync::<3000, 1000>(9), Some(Answer::No));
        assert_eq!(with_sync::<5010, 5000>(9), Some(Answer::Yes));
        assert_eq!(with_sync::<6000, 5000>(9), Some(Answer::No));
    }

    #[test]
    fn members_that_an_expired_certificate_hides_count_only_by_their_reports() {
        let mut own = healthy(1);
        own.state = MemberState::Member;
        let answer = |seconds, program: &str, has_failed_link| {
            let reports = ["10.0.0.2", "fd00::3"].map(|host| Member {
                host: host.to_owned(),
                program: program.to_owned(),
                ..Member::default()
            });
            let evidence = Evidence {
                own: &own,
                others: &[],
                reports: &reports,
                has_invalid_certificate: true,
                has_failed_link,
                waited: Duration::from_secs(seconds),
            };
            let verdict = evidence.verdict();
            (verdict.answer, verdict.is_final)
        };
        assert_eq!(answer(9, "ovn-ic-db", false), (Answer::Yes, true));
        assert_eq!(answer(1, "ovn-ic-db", false), (Answer::Unknown, false));
        assert_eq!(answer(9, "ovn-ic-db", true), (Answer::Unknown, true));
        assert_eq!(answer(9, "", false), (Answer::Unknown, true));
    }

    #[test]
    fn isolated_or_removed_node_has_no_quorum_to_lose() {
        assert_eq!(
            answer(0, |own, _, _| own.connections.clear()),
            Some(Answer::NoQuorum)
        );
        assert_eq!(
            answer(0, |own, _, _| own.state = MemberState::Left),
            Some(Answer::NoQuorum)
        );
        assert_eq!(
            answer(9, |own, _, _| own.leader = None),
            Some(Answer::Unknown)
        );
    }
}
