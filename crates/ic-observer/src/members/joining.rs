//! Nodes that are running but still waiting to join their cluster.

use ic_view::finding::{Issue, shell_argument};
use ic_view::format::sentence_list;
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Severity, Timestamp};

use super::phrases::{ELECTION_TIME, addresses, issue};
use super::{MAX_REPORT_AGE, Members, wait_of};
use crate::reports::member::JoinWait;
use crate::time::Time;

impl Members {
    /// Returns the verdict if this node waits to join, or for a decision. It then knows nothing about the quorum of the
    /// cluster that serves the zones.
    pub fn waiting_verdict(&self) -> Option<Text> {
        if self.awaits_decision() {
            return Some(Text::from("This node is waiting for a decision."));
        }
        let wait = wait_of(self.own_report()?)?;
        let state = if wait.lacks_address {
            "is waiting for its own address"
        } else {
            "is waiting to join its cluster"
        };
        Some(text!("This node {}: {}.", state, wait.reason))
    }

    /// Returns why another node has not joined, if it has reported that recently.
    pub(super) fn wait_of_node(&self, now: Timestamp, host: &str) -> Option<&JoinWait> {
        let (reported, wait) = self.joining.get(host)?;
        (now.since(*reported) <= MAX_REPORT_AGE).then_some(wait)
    }

    /// Returns whether a node answers clients, and should therefore also be listening on its Raft ports.
    fn should_listen(&self, now: Timestamp, host: &str) -> bool {
        let Some(report) = self.fresh(now, host) else {
            return self
                .wait_of_node(now, host)
                .is_some_and(|wait| !wait.lacks_address);
        };
        let mut clusters = report.databases.iter().map(|it| it.raft.as_ref());
        clusters.all(|raft| raft.is_some_and(|raft| !raft.has_left))
            && wait_of(report).is_none_or(|wait| !wait.lacks_address)
    }

    /// Returns the Raft ports as text, such as `6647 and 6648`.
    fn raft_ports(&self) -> String {
        // The two client ports come first.
        let ports = self
            .own_report()
            .into_iter()
            .flat_map(|it| it.ports.iter().skip(2));
        sentence_list(&ports.map(u16::to_string).collect::<Vec<_>>())
    }

    /// Sets the remedy and the commands of an issue about a node that waits.
    pub(super) fn advise_joining(
        &self,
        now: Timestamp,
        host: &str,
        wait: &JoinWait,
        issue: &mut Issue,
    ) {
        let unreachable = wait.unreachable.iter().map(String::as_str);
        // A node that has got a snapshot connects to the servers in it. That must fail for the former IDs of rebuilt nodes.
        let has_snapshot = self.own_clusters().any(|it| !it.members.is_empty());
        let is_former_id = |other: &str| {
            let wait = self.wait_of_node(now, other);
            host == self.own && has_snapshot && wait.is_some_and(|it| it.has_no_file)
        };
        let unreachable = unreachable.filter(|other| !is_former_id(other));
        let (blocked, silent): (Vec<&str>, Vec<&str>) =
            unreachable.partition(|other| self.should_listen(now, other));
        issue.commands = Vec::new();
        issue.remedy = if wait.lacks_address {
            let text = Text::from(
                "Make the node's name resolve to its own address, which must be listed in ",
            );
            text!("{}`NODE_IPS`. The node then continues automatically.", text)
        } else if let Some(source) = &wait.unlisted {
            let add = format!("ovn-ic-db cluster add {}", shell_argument(source));
            let text = text!("If the node should be a member, run {:code}", add);
            text!(
                "{} on a member, and it joins automatically. Otherwise stop it.",
                text
            )
        } else if let Some(member) = wait.closing.first() {
            let add = format!("ovn-ic-db cluster add {}", shell_argument(host));
            issue.commands.push(Command::new(member, add.clone()));
            let text = text!("If the guard is enforcing, run {:code}", add);
            text!("{} on a member. The node then joins automatically.", text)
        } else if let Some(server) = wait.standalone.first() {
            text!(
                "To keep the data of {:address}, restart it with `NODE_IPS` and its `LOCAL_IP`. To do without that data, stop it, and then restart {:address}.",
                server,
                host
            )
        } else if !wait.untrusted.is_empty() {
            let text = text!("Give all nodes the same `ENABLE_SSL`");
            text!(
                "{}, and certificates from the same CA. See the log for the error.",
                text
            )
        } else if let Some(other) = blocked.iter().find(|it| self.is_on_loopback(now, it)) {
            text!(
                "Make the name {:address} resolve to its real address on that host, not to a loopback address.",
                other
            )
        } else if !blocked.is_empty() {
            let ports = self.raft_ports();
            let text = format!(
                "Open the Raft ports {ports} in the firewall between all nodes: only the client ports of "
            );
            text!(
                "{} are reachable.",
                addresses(Text::from(text), &blocked, "and")
            )
        } else if !wait.unresolved.is_empty() {
            let names: Vec<_> = wait.unresolved.iter().map(String::as_str).collect();
            text!(
                "{} resolve on that node. It then continues automatically.",
                addresses(Text::from("Make "), &names, "and")
            )
        } else if !silent.is_empty() {
            let start = |other: &&str| self.service_commands(other, "start");
            issue.commands = silent.iter().flat_map(start).collect();
            text!(
                "{}. If it is already running, open ports {} in the firewall between all nodes.",
                addresses(Text::from("Start ovn-ic-db on "), &silent, "and"),
                self.ports()
            )
        } else if host != self.own {
            Text::from("The leader must send the data to this node. Check the logs on both nodes.")
        } else {
            text!("Run `ovn-ic-db doctor` on the other nodes: only a leader can add this node.")
        };
    }
}

/// Returns an issue if this node waits to join. `database` is not served.
pub fn own(members: &Members, now: Timestamp, database: &Database) -> Option<Issue> {
    let (host, wait) = (&members.own, wait_of(members.own_report()?)?);
    let what = text!("Node {:address} is waiting to join its cluster", host);
    let (kind, severity) = (FindingKind::MemberJoining, Severity::Critical);
    let mut issue = issue(kind, severity, "joining", host, what, Text::new());
    members.advise_joining(now, host, wait, &mut issue);
    issue.effect = Text::from(
        "The node serves no zones, and does not know whether the members have a quorum.",
    );
    issue.evidence = evidence(wait);
    issue.grace = ELECTION_TIME;
    issue.since = database.leaderless_since;
    Some(issue)
}

pub(super) fn evidence(wait: &JoinWait) -> Text {
    text!("The node is running, and reports: {}.", wait.reason)
}
