//! Names the members that keep the leader from deleting the transit switches beyond its `TS_NUM`.

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Role, Subject, Timestamp};

use super::{Members, RESTART_TIME};
use crate::reports::member::{MemberReport, MemberSwitches};

fn leads_northbound(report: &MemberReport) -> bool {
    let raft = report.databases.first().and_then(|it| it.raft.as_ref());
    raft.is_some_and(|it| it.role == Role::Leader)
}

fn describe(member: &MemberSwitches) -> Text {
    let host = &member.host;
    match member.count {
        Some(count) => text!("{:address} has {}", host, format!("TS_NUM={count}")),
        None if member.is_connected => text!("{:address} announces no TS_NUM", host),
        None => text!("{:address} is not connected", host),
    }
}

/// Returns the issue of the present leader. A former leader still reports what it found last.
pub(super) fn issue(members: &Members, now: Timestamp) -> Option<Issue> {
    let mut leaders = members.fresh_reports(now).filter(|it| leads_northbound(it));
    let (leader, blocked) = leaders.find_map(|it| Some((it, it.blocked_deletion.as_ref()?)))?;
    let setting = format!("TS_NUM={}", blocked.count);
    let what = text!("Transit switches beyond {} are not deleted: ", setting);
    let what = what.with_list(blocked.members.iter().map(describe), "and");
    let remedy = text!(
        "To keep the switches, raise `TS_NUM` on all nodes. To delete them with the zones' ports, run every member with \
         {:code}, or remove one that is gone for good.",
        setting
    );
    let key = "deletion-blocked".to_owned();
    let mut issue = Issue::warning(FindingKind::DeletionBlocked, key, what, remedy);
    issue.effect = Text::from("The leader deletes the switches as soon as every member agrees.");
    let evidence = text!("The leader {:address} keeps ", leader.host);
    let switches = blocked.switches.iter().map(|it| text!("{:code}", it));
    issue.evidence = text!("{}.", evidence.with_list(switches, "and"));
    for member in &blocked.members {
        issue.subjects.push(Subject::Member(member.host.clone()));
        issue.details.push(format!("{setting} {}", member.host));
        if !member.is_connected {
            let host = shell_argument(&member.host);
            let remove = format!("ovn-ic-db cluster remove {host}  # only if it is gone for good");
            issue.commands.push(Command::new("", remove));
        }
    }
    issue.grace = RESTART_TIME;
    Some(issue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reports::member::{BlockedDeletion, DatabaseReport, RaftReport};

    fn issue_as(role: Role) -> Option<Issue> {
        let others = [("b", true, Some(3)), ("c", true, None), ("d", false, None)];
        let others = others.map(|(host, is_connected, count)| MemberSwitches {
            host: host.to_owned(),
            is_connected,
            count,
        });
        let report = MemberReport {
            host: "a".to_owned(),
            databases: vec![DatabaseReport {
                raft: Some(RaftReport {
                    role,
                    ..RaftReport::default()
                }),
                ..DatabaseReport::default()
            }],
            blocked_deletion: Some(BlockedDeletion {
                count: 1,
                switches: vec!["ts1".to_owned()],
                members: others.into(),
            }),
            ..MemberReport::default()
        };
        let mut members = Members::new("a".to_owned());
        members.report(0, report);
        issue(&members, 0)
    }

    #[test]
    fn only_the_present_leader_names_the_members_that_block() {
        assert!(issue_as(Role::Follower).is_none());
        assert_eq!(
            issue_as(Role::Leader).expect("an issue").what.to_string(),
            "Transit switches beyond TS_NUM=1 are not deleted: b has TS_NUM=3, c announces no TS_NUM and d is not \
             connected"
        );
    }
}
