//! Builds member reports from status replies, for servers that do not exchange such reports themselves.

use std::collections::BTreeSet;

use ic_observer::reports::member::{DatabaseReport, MemberReport, RaftMember, RaftReport};
use ic_view::view::Role;
use ovsdb_net::address::Address;

use crate::server_status::{ServerLine, Summary};

/// The host of a Unix socket.
const THIS_MACHINE: &str = "localhost";

/// The reports of all servers of both databases.
#[derive(Debug, Default, PartialEq)]
pub struct Reports {
    /// The report of the best server. It contains both databases, even if they are on different hosts.
    pub own: MemberReport,
    /// The reports of other servers.
    pub others: Vec<MemberReport>,
    /// The hosts of servers that have not replied, and why.
    pub failures: Vec<(String, String)>,
}

impl Reports {
    /// Makes reports from the summaries of both databases.
    pub fn of(summaries: &[Summary]) -> Reports {
        let lines = || summaries.iter().flat_map(|summary| &summary.servers);
        let replied = lines().filter(|line| line.is_known());
        let hosts: BTreeSet<String> = replied.map(|line| host_of(&line.remote)).collect();
        let best = summaries.iter().rev().find_map(best);
        let own = best.map_or_else(String::new, |line| host_of(&line.remote));
        let others = hosts.iter().filter(|host| **host != own);
        let silent = lines().filter(|line| !hosts.contains(&host_of(&line.remote)));
        Reports {
            others: others.map(|host| report(summaries, host, false)).collect(),
            failures: silent
                .map(|line| (host_of(&line.remote), line.state.clone()))
                .collect(),
            own: report(summaries, &own, true),
        }
    }
}

/// Returns the server that knows most of a database.
fn best(summary: &Summary) -> Option<&ServerLine> {
    let replied = summary.servers.iter().filter(|line| line.is_known());
    let rank = |line: &&ServerLine| {
        let leads = line.role.is_some_and(Role::is_leading);
        (leads, line.healthy, line.log())
    };
    replied.max_by_key(rank)
}

/// Returns the report of a host. With `complete`, it contains databases of other hosts that this host does not have.
fn report(summaries: &[Summary], host: &str, complete: bool) -> MemberReport {
    let mut program = String::new();
    let mut databases = Vec::new();
    for summary in summaries {
        let mut servers = summary.servers.iter().filter(|line| line.is_known());
        let line = servers.find(|line| host_of(&line.remote) == host);
        let line = line.or_else(|| best(summary).filter(|_| complete));
        if let Some(line) = line {
            line.program().clone_into(&mut program);
            databases.push(database(summary, line));
        }
    }
    MemberReport {
        host: host.to_owned(),
        program,
        databases,
        ..MemberReport::default()
    }
}

fn database(summary: &Summary, line: &ServerLine) -> DatabaseReport {
    let members = summary.servers.iter().map(|member| RaftMember {
        host: host_of(&member.remote),
        votes: true,
        disconnected: false,
        is_busy: None,
        former_ids: Vec::new(),
        last_campaign: None,
        matched: member.log().map(|(_, last)| last),
        // A server that has just replied is there.
        last_message: member.is_known().then_some(0).or(member.last_message),
    });
    let lists_members = summary.servers.iter().any(|it| it.member().is_some());
    let raft = RaftReport {
        role: line.role.unwrap_or_default(),
        term: line.member().map_or(0, |member| member.term),
        leader: summary.leader.as_deref().map(host_of),
        last_index: line.log().map_or(0, |(_, last)| last),
        members: members.collect(),
        ovsdb_has_quorum: (!lists_members).then_some(summary.served),
        ..RaftReport::default()
    };
    // Summaries have the rate in thousandths.
    let changes = summary.load.map_or(0, |load| load.changes.minute);
    DatabaseReport {
        name: summary.database.clone(),
        schema_version: summary.schema_version.clone().unwrap_or_default(),
        changes: u32::try_from(changes).map_or(f64::INFINITY, f64::from) / 1000.0,
        raft: summary.cluster.is_some().then_some(raft),
        decision: line.member().and_then(|member| member.decision.clone()),
        ..DatabaseReport::default()
    }
}

fn host_of(remote: &str) -> String {
    match remote.parse() {
        Ok(Address::Network { host, .. }) => host.to_resolve(),
        Ok(Address::Unix(_)) => THIS_MACHINE.to_owned(),
        // The short ID of a leader that was not queried.
        Err(_) => remote.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(remote: &str, role: Option<Role>) -> ServerLine {
        ServerLine {
            remote: remote.to_owned(),
            role,
            state: "timed out".to_owned(),
            healthy: role.is_some(),
            ..ServerLine::default()
        }
    }

    fn summary(database: &str, cluster: Option<u128>, servers: Vec<ServerLine>) -> Summary {
        Summary {
            database: database.to_owned(),
            cluster: cluster.map(uuid::Uuid::from_u128),
            leader: cluster.map(|_| "tcp:10.0.0.2:6645".to_owned()),
            servers,
            ..Summary::default()
        }
    }

    #[test]
    fn best_server_reports_both_databases() {
        let standalone = |remote: &str| vec![line(remote, Some(Role::Standalone))];
        let reports = Reports::of(&[
            summary("N", None, standalone("tcp:10.0.0.1:1")),
            summary("S", None, standalone("unix:/s")),
        ]);
        assert_eq!(reports.own.host, THIS_MACHINE);
        let names = reports
            .own
            .databases
            .iter()
            .map(|database| database.name.as_str());
        assert_eq!(names.collect::<Vec<_>>(), ["N", "S"]);
        assert_eq!(reports.others.len(), 1);
        assert_eq!(reports.failures, []);
        assert_eq!(Reports::of(&[]), Reports::default());
    }

    #[test]
    fn follower_of_ovsdb_server_tells_its_quorum_but_not_its_size() {
        for served in [true, false] {
            let servers = vec![line("tcp:10.0.0.1:1", Some(Role::Follower))];
            let summary = Summary {
                served,
                leader: None,
                ..summary("S", Some(1), servers)
            };
            let mut observer = ic_observer::observer::Observer::new("10.0.0.1".to_owned());
            observer.report(1, Reports::of(&[summary]).own);
            observer.tick(1);
            let database = &observer.view(1).databases[0];
            assert_eq!((database.served, database.is_size_unknown), (served, true));
        }
    }

    #[test]
    fn members_and_failures_are_reported() {
        let servers = |port: u16| {
            let at = |host: &str| format!("tcp:{host}:{port}");
            vec![
                line(&at("10.0.0.1"), Some(Role::Follower)),
                line(&at("10.0.0.2"), Some(Role::Leader)),
                line(&at("10.0.0.3"), None),
            ]
        };
        let reports = Reports::of(&[
            summary("N", Some(1), servers(6645)),
            summary("S", Some(2), servers(6646)),
        ]);
        assert_eq!(reports.own.host, "10.0.0.2");
        let raft = reports.own.databases[0].raft.as_ref().expect("a member");
        assert_eq!((raft.role, raft.members.len()), (Role::Leader, 3));
        assert_eq!(raft.leader.as_deref(), Some("10.0.0.2"));
        assert_eq!(reports.others[0].host, "10.0.0.1");
        let failure = ("10.0.0.3".to_owned(), "timed out".to_owned());
        assert!(reports.failures.contains(&failure), "{reports:?}");
    }
}
