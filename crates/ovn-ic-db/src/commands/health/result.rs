//! Judges the health of a server by the status of its two databases.

use ic_client::server_status::Summary;
use ic_client::server_status::summary::compaction_failure;
use ic_view::view::Role;
use ovsdb_raft::status::{CATCHING_UP, MemberState};

/// The condition for a server to be healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthRequirement {
    /// Both databases are served, and clustered ones have a leader.
    Serves,
    /// As `Serves`, but the server may wait for its cluster. A server that has left its cluster is unhealthy, as it
    /// joins again after a restart.
    ServesOrWaits,
    /// The server replies. A restart would not help a server that waits for its cluster or whose disk is full.
    Alive,
}

/// The result of a health check.
#[derive(Debug, PartialEq, Eq)]
pub struct HealthResult {
    /// Whether the server meets the requirement.
    pub healthy: bool,
    /// The result with its reasons, without a newline.
    pub line: String,
}

impl HealthResult {
    /// Checks the databases of one server.
    pub fn of(databases: Vec<Summary>, requirement: HealthRequirement) -> HealthResult {
        let results = databases.iter().map(|database| {
            let server = database.servers.first();
            let healthy = server.is_some_and(|server| match requirement {
                HealthRequirement::Serves => database.served && server.healthy,
                HealthRequirement::ServesOrWaits => server.is_known() && server.usable,
                HealthRequirement::Alive => server.is_known(),
            });
            let mut text = format!("{}: {}", database.database, describe(database));
            let status = server.and_then(|server| server.status.as_ref());
            if let Some(why) = status.and_then(|it| it.port_failure.as_ref()) {
                // A restart brings no keys, and could cost the quorum.
                let healthy = healthy && requirement != HealthRequirement::Serves;
                return (healthy, format!("{}: {why}", database.database));
            }
            if let Some(error) = status.and_then(|it| it.file.as_ref()?.failure.as_ref()) {
                text.push_str(&format!(": {error}"));
            } else if let Some(error) = status.and_then(compaction_failure) {
                // The file only grows. Clients are still served, so a probe must not take the server from them.
                text.push_str(&format!(", but the last compaction failed: {error}"));
            }
            (healthy, text)
        });
        let results: Vec<(bool, String)> = results.collect();
        let healthy = results.iter().all(|(healthy, _)| *healthy);
        let texts: Vec<String> = results.into_iter().map(|(_, text)| text).collect();
        let result = if healthy { "healthy" } else { "unhealthy" };
        // Texts from servers may contain newlines, but probes expect one line.
        let line = format!("{result}: {}", texts.join("; ")).replace(['\n', '\r'], " ");
        HealthResult { healthy, line }
    }

    /// Adds a reason for which the server is unhealthy.
    pub fn fail(&mut self, reason: &str) {
        let (_, texts) = self.line.split_once(": ").unwrap_or_default();
        self.line = format!("unhealthy: {texts}; {}", ovsdb_util::text::line(reason));
        self.healthy = false;
    }
}

/// Returns the status of a database in a few words.
fn describe(database: &Summary) -> String {
    let Some(server) = database.servers.first() else {
        return "no server".to_owned();
    };
    let state = &server.state;
    let Some(role) = server.role else {
        return format!("no reply: {state}");
    };
    let decision = server.member().and_then(|member| member.decision.as_ref());
    if let (false, Some(decision)) = (server.healthy, decision) {
        return decision.clone();
    }
    let outside = server
        .member()
        .filter(|it| matches!(it.state, MemberState::Joining | MemberState::Left));
    if let Some(reason) = outside.and_then(|member| member.troubles.first()) {
        return format!("no leader ({state}): {reason}");
    }
    let mut troubles = server.member().into_iter().flat_map(|it| &it.troubles);
    if server.usable && troubles.any(|it| it == CATCHING_UP) {
        return "catching up with the leader".to_owned();
    }
    match (database.served, server.healthy, role) {
        (true, true, Role::Standalone) => "serving".to_owned(),
        (true, true, Role::Leader) => "serving (leader)".to_owned(),
        (true, true, _) => "serving (follower)".to_owned(),
        (true, false, _) => state.clone(),
        (false, _, Role::Standalone) => "loading".to_owned(),
        (false, _, _) => format!("no leader ({state})"),
    }
}

#[cfg(test)]
mod tests {
    use ic_client::server_status::ServerLine;
    use ic_client::server_status::examples::{member, report};

    use super::*;

    fn database(name: &str, served: bool, role: impl Into<Option<Role>>, state: &str) -> Summary {
        let server = ServerLine {
            role: role.into(),
            state: state.to_owned(),
            healthy: served,
            usable: true,
            ..ServerLine::default()
        };
        Summary {
            database: name.to_owned(),
            served,
            servers: vec![server],
            ..Summary::default()
        }
    }

    fn check(first: Summary, second: Summary, requirement: HealthRequirement) -> (bool, String) {
        let result = HealthResult::of(vec![first, second], requirement);
        (result.healthy, result.line)
    }

    #[test]
    fn server_is_healthy_only_if_both_databases_are() {
        let standalone = || database("N", true, Role::Standalone, "serves");
        let leader = database("S", true, Role::Leader, "x");
        let result = check(standalone(), leader, HealthRequirement::Serves);
        let line = "healthy: N: serving; S: serving (leader)";
        assert_eq!(result, (true, line.to_owned()));
        let result = check(
            standalone(),
            database("S", false, None, "Connection\nrefused"),
            HealthRequirement::Serves,
        );
        let line = "unhealthy: N: serving; S: no reply: Connection refused";
        assert_eq!(result, (false, line.to_owned()));
        for requirement in [HealthRequirement::ServesOrWaits, HealthRequirement::Alive] {
            let unreachable = database("S", false, None, "gone");
            assert!(!check(unreachable, standalone(), requirement).0);
        }
        let loading = check(
            database("S", false, Role::Standalone, "serves"),
            standalone(),
            HealthRequirement::Serves,
        );
        assert_eq!(loading.1, "unhealthy: S: loading; N: serving");
        let mut full_disk = database("S", true, Role::Standalone, "cannot write its file");
        full_disk.servers[0].healthy = false;
        full_disk.servers[0].usable = false;
        let with = |requirement| check(standalone(), full_disk.clone(), requirement);
        assert!(!with(HealthRequirement::ServesOrWaits).0);
        assert!(with(HealthRequirement::Alive).0);
        let line = "unhealthy: N: serving; S: cannot write its file";
        assert_eq!(with(HealthRequirement::Serves), (false, line.to_owned()));
    }

    #[test]
    fn line_contains_the_needed_decision() {
        let mut waiting = database("N", false, Role::Candidate, "disconnected");
        let status = waiting.servers[0].status.insert(report(1));
        let member = status.member.insert(member(2, 1));
        member.decision = Some("DECISION NEEDED: `a` or `b`".to_owned());
        let follower = database("S", true, Role::Follower, "x");
        let (healthy, line) = check(waiting, follower, HealthRequirement::Serves);
        assert!(!healthy);
        let expected = "unhealthy: N: DECISION NEEDED: `a` or `b`; S: serving (follower)";
        assert_eq!(line, expected);
    }

    #[test]
    fn server_without_a_leader_is_alive_but_unhealthy() {
        let waiting = || database("N", false, Role::Follower, "disconnected");
        let follower = || database("S", true, Role::Follower, "x");
        let (healthy, line) = check(waiting(), follower(), HealthRequirement::Serves);
        assert!(!healthy);
        assert_eq!(
            line,
            "unhealthy: N: no leader (disconnected); S: serving (follower)"
        );
        assert!(check(waiting(), follower(), HealthRequirement::ServesOrWaits).0);
        assert!(check(waiting(), follower(), HealthRequirement::Alive).0);
    }
}
