//! Reports connections that failed on any port of any member, both within findings about a zone or node and as a
//! separate finding.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use ic_view::finding::{Issue, MAX_SENTENCES, key_of};
use ic_view::format::{age, count};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Member, Severity, Subject, Timestamp};

use crate::members::untrusted;
use crate::messages;
use crate::reports::clients::HostFailure;
use crate::reports::member::Sighting;
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// Maximum number of hosts in a report. Further ones are ignored.
pub const MAX_HOSTS: usize = 1_024;

/// Maximum number of hosts that get their own finding, and of hosts that another finding names.
const MAX_FINDINGS: usize = 20;
const MAX_NAMED: usize = 3;

/// A host counts as failing persistently after this many failures over at least this long.
const MIN_COUNT: u64 = 3;
const MIN_DURATION: Duration = Duration::from_secs(20);

/// A host that is silent for this long has stopped trying. OVN's programs back off for at most 8 s.
const MAX_PAUSE: Duration = Duration::from_secs(20);

/// Each host's last failure at any member, with the counts summed over all members.
pub struct Failures<'a>(BTreeMap<&'a str, HostFailure>);

impl<'a> Failures<'a> {
    pub fn new(now: Timestamp, all: impl Iterator<Item = &'a HostFailure>) -> Failures<'a> {
        let mut hosts: BTreeMap<&str, HostFailure> = BTreeMap::new();
        let mut all: Vec<&HostFailure> = all.collect();
        all.sort_by_key(|it| std::cmp::Reverse(it.last));
        for failure in all {
            match hosts.get_mut(failure.host.as_str()) {
                None => drop(hosts.insert(&failure.host, failure.clone())),
                // A client tries one member after the other.
                Some(last) if now.since(failure.last) <= 3 * MAX_PAUSE => {
                    last.count = last.count.saturating_add(failure.count);
                    last.first = last.first.min(failure.first);
                }
                Some(_) => {}
            }
        }
        Failures(hosts)
    }

    /// Returns the last failure of a host that still tries to connect, or `None` if there is none.
    pub fn current(&self, now: Timestamp, host: &str) -> Option<&HostFailure> {
        self.0
            .get(host)
            .filter(|it| now.since(it.last) <= MAX_PAUSE)
    }

    /// Returns when a host's last connection failed, or `None` if none has.
    pub fn last_time(&self, host: &str) -> Option<Timestamp> {
        self.0.get(host).map(|it| it.last)
    }

    /// Describes a host's last failure in one sentence. Returns `None` if it has had none.
    pub fn sentence(&self, now: Timestamp, host: &str) -> Option<Text> {
        Some(sentence(now, self.0.get(host)?))
    }

    /// Returns an issue for each host that keeps failing. Members have findings of their own.
    pub fn issues(
        &self,
        now: Timestamp,
        zones: &ZoneList,
        members: &[Member],
        sightings: &[Sighting],
    ) -> Vec<Issue> {
        let failing = self.0.values().filter(|failure| {
            let is_back = |it: &Sighting| it.connected_since > Some(failure.last);
            failure.count >= MIN_COUNT
                && failure.last.since(failure.first) >= MIN_DURATION
                && now.since(failure.last) <= MAX_PAUSE
                && !members
                    .iter()
                    .any(|member| is_of_node(failure, &member.host))
                && !sightings
                    .iter()
                    .any(|it| it.host == failure.host && is_back(it))
        });
        let issue = |failure: &HostFailure| {
            let host = &failure.host;
            let mut issue = Issue::new(
                FindingKind::HostFailing,
                Severity::Warning,
                key(host),
                text!("Connections from {:address} keep failing", host),
                explanation(now, failure),
            );
            if let Some((remedy, command)) = unread_reply_remedy(failure) {
                issue.remedy = text!("{} {}", issue.remedy, remedy);
                issue.commands = vec![command];
            } else if !is_at_raft_port(failure) {
                issue.remedy = text!(
                    "{} Check the client's log, addresses, ports and certificate (if any), or stop the client.",
                    issue.remedy
                );
            }
            issue.effect = text!("If the client is an ovn-ic, its zone receives no route updates.");
            let zones = zones.at(host);
            issue.subjects = zones.map(|it| Subject::Zone(it.name.clone())).collect();
            issue.since = Some(failure.first);
            issue
        };
        failing.take(MAX_FINDINGS).map(issue).collect()
    }

    /// Adds to each issue the last connection failure of its zones' and nodes' hosts, unless the failure predates the
    /// issue. The terminal does not show the evidence, so the newest failure is always prepended to the remedy, and
    /// older ones while it has room for them. The others go into the evidence.
    pub fn add_to(&self, now: Timestamp, zones: &ZoneList, issues: &mut [Issue]) {
        if self.0.is_empty() {
            return;
        }
        let zones: HashMap<&str, _> = zones.iter().map(|it| (&*it.name, &it.writers)).collect();
        // A member tries plaintext after a rejected certificate, so its last failure would name the wrong cause.
        let rejection = issues.iter().find(|it| it.key == untrusted::KEY);
        let explained = rejection.map(|it| it.subjects.clone()).unwrap_or_default();
        for issue in issues
            .iter_mut()
            .filter(|it| it.kind != FindingKind::HostFailing)
        {
            let start = issue.since.unwrap_or(now).minus(MAX_PAUSE);
            let hosts = issue.subjects.iter().flat_map(|subject| {
                let writers = subject.zone().and_then(|zone| zones.get(zone).copied());
                let node = match subject {
                    Subject::Member(node) if !explained.contains(subject) => {
                        self.0.values().find(|it| is_of_node(it, node))
                    }
                    _ => None,
                };
                let writers = writers.into_iter().flatten();
                writers
                    .map(|writer| &writer.host)
                    .chain(node.map(|it| &it.host))
            });
            let failures = hosts.filter_map(|host| self.0.get_key_value(host.as_str()));
            let failures: BTreeMap<_, _> = failures.filter(|(_, it)| it.last >= start).collect();
            let mut failures: Vec<&HostFailure> = failures.into_values().collect();
            failures.sort_by_key(|it| std::cmp::Reverse(it.last));
            for (position, failure) in failures.into_iter().take(MAX_NAMED).enumerate() {
                add_failure(now, failure, position == 0, issue);
            }
        }
    }
}

/// Returns the key of the finding that a host's connections keep failing.
pub fn key(host: &str) -> String {
    key_of("failing", &host.replace(':', "."))
}

fn add_failure(now: Timestamp, failure: &HostFailure, is_newest: bool, issue: &mut Issue) {
    let room = MAX_SENTENCES.saturating_sub(issue.remedy.sentences());
    match room.max(usize::from(is_newest)) {
        0 if issue.evidence.is_empty() => issue.evidence = explanation(now, failure),
        0 => issue.evidence = text!("{} {}", issue.evidence, explanation(now, failure)),
        1 => issue.remedy = text!("{} {}", sentence(now, failure), issue.remedy),
        _ => issue.remedy = text!("{} {}", explanation(now, failure), issue.remedy),
    }
}

fn is_of_node(failure: &HostFailure, node: &str) -> bool {
    failure.host == node || failure.node_name.as_deref() == Some(node)
}

/// Returns whether the host has connected to a Raft port as a database client.
pub fn is_at_raft_port(failure: &HostFailure) -> bool {
    messages::is_client_at_raft_port(&failure.reason)
}

/// Returns the remedy for a host that does not receive replies, or `None` for any other failure. The reply with the
/// schemas is a session's first large message, so this is the symptom of a path that drops large packets.
pub fn unread_reply_remedy(failure: &HostFailure) -> Option<(Text, Command)> {
    (failure.reason == HostFailure::UNREAD_REPLY).then(|| {
        let remedy: Text = text!(
            "Check whether the path to that host drops large packets, as a VPN with a smaller MTU can, and lower the \
             MTU or clamp the TCP MSS there. Otherwise, check whether the host is overloaded."
        );
        let ping = "ping -c 3 SERVER; ping -c 3 -s 1472 SERVER  # both must get replies";
        (remedy, Command::new(&failure.host, ping))
    })
}

/// Describes a host's failure in one sentence.
fn sentence(now: Timestamp, failure: &HostFailure) -> Text {
    let (host, port, reason) = (&failure.host, failure.port, &failure.reason);
    let age = age(now, failure.last);
    let at_port = |word: &str| match port {
        0 => String::new(),
        port => format!(" {word} port {port}"),
    };
    match failure.count {
        0 | 1 => text!(
            "A connection from {:address}{} failed {} ago: {}.",
            host,
            at_port("to"),
            age,
            reason
        ),
        number => text!(
            "{} connections from {:address} have failed, the last one {} ago{}: {}.",
            count(number),
            host,
            age,
            at_port("at"),
            reason
        ),
    }
}

/// Describes a host's failure, and adds a sentence with the remedy if the reason determines it.
fn explanation(now: Timestamp, failure: &HostFailure) -> Text {
    let seen: Text = sentence(now, failure);
    if is_at_raft_port(failure) {
        text!(
            "{} Use the client ports instead, by default 6645 and 6646: set ovn-ic's \
         `--ic-nb-db` and `--ic-sb-db`, or Kube-OVN's `ic-nb-port` and `ic-sb-port`.",
            seen
        )
    } else {
        seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_of_a_member_with_a_host_name_go_into_its_own_findings() {
        let (now, zones, name) = (30_000, ZoneList::default(), "db1".to_owned());
        let failure = HostFailure {
            host: "10.0.0.1".to_owned(),
            node_name: Some(name.clone()),
            count: 3,
            last: now,
            ..HostFailure::default()
        };
        let failures = Failures::new(now, [&failure].into_iter());
        let member = Member {
            host: name.clone(),
            ..Member::default()
        };
        assert!(failures.issues(now, &zones, &[member], &[]).is_empty());

        let mut issues = failures.issues(now, &zones, &[], &[]);
        issues[0].kind = FindingKind::MemberGone;
        issues[0].subjects = vec![Subject::Member(name)];
        issues[0].remedy = text!("Start it.");
        failures.add_to(now, &zones, &mut issues);
        assert!(format!("{:?}", issues[0].remedy).contains("10.0.0.1"));

        // The cause stays visible even before a remedy of full length.
        issues[0].remedy = text!("Stop it. Repair it. Start it.");
        failures.add_to(now, &zones, &mut issues);
        assert!(issues[0].remedy.to_string().contains("10.0.0.1"));
    }
}
