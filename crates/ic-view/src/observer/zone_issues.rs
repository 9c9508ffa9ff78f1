//! What is wrong with the `ovn-ic` of a zone.

use super::contests::Contest;
use super::presence::{MAX_INTERRUPTION, ZonePresence};
use super::zone_list::row_id;
use crate::finding::{Issue, key, key_name, shell_argument};
use crate::format::{age, count};
use crate::text::Text;
use crate::view::{Command, FindingKind, Severity, Subject, Timestamp, Zone};

/// Returns the finding that a zone is not connected any more.
pub fn gone(now: Timestamp, since: Timestamp, zone: &Zone, presence: &ZonePresence) -> Issue {
    let name = &zone.name;
    let age = age(now, since);
    let what = Text::new().name(name);
    let what = what.plain(format!(" has not been connected for {age}"));
    let remedy = Text::from("See why its ")
        .code("ovn-ic")
        .plain(" does not connect. If ");
    let remedy = remedy.name(name).plain(" is gone permanently, remove it.");
    let mut issue = issue(FindingKind::ZoneGone, "gone", zone, what, remedy);
    issue.effect = Text::from(
        "The other zones keep their routes to it, and traffic may still flow. Its changes are not \
                               learned, and it does not learn those of others.",
    );
    if !presence.host.is_empty() {
        issue.evidence = Text::from("It last connected from ")
            .address(&presence.host)
            .plain(".");
    }
    issue.commands = vec![
        Command {
            at: name.clone(),
            line: "kubectl -n kube-system logs deployment/ovn-ic-controller".to_owned(),
        },
        Command {
            at: String::new(),
            line: format!("ovn-ic-db zone remove --dry-run {}", shell_argument(name)),
        },
    ];
    issue.grace = MAX_INTERRUPTION;
    issue.since = Some(since);
    issue
}

/// Returns the finding that several clusters are registered under one name.
pub fn twins(zone: &Zone, contest: &Contest) -> Issue {
    let name = &zone.name;
    let writers = &zone.writers;
    let number = match writers.len() {
        0..=2 => "Two".to_owned(),
        count => count.to_string(),
    };
    let what = Text::new().plain(format!("{number} clusters are registered as "));
    let what = what.name(name);
    // Until it restarts, Kube-OVN's controller deletes the rows of its former name every second. They are the rows of the
    // cluster that keeps the name.
    let remedy = Text::from("Change the ")
        .code("az-name")
        .plain(" of one, and restart its ");
    let remedy = remedy.code("ovn-ic-controller").plain(" at once.");
    let mut issue = issue(FindingKind::ZoneTwice, "twins", zone, what, remedy);
    issue.effect = Text::from(
        "The other zones learn the subnets of one and then of the other, many times a second.",
    );
    let rate = match contest.rate() {
        0 | 1 => "all the time".to_owned(),
        rate => format!("{} times a second", count(rate)),
    };
    let mut evidence = Text::new().plain(format!("They overwrite each other's rows {rate}."));
    for (i, writer) in writers.iter().enumerate().take(2) {
        evidence = evidence.plain(if i == 0 { " One" } else { ", the other" });
        if let Some(gateway) = writer.gateways.first() {
            let verb = if i == 0 { " has the gateway " } else { " has " };
            evidence = evidence.plain(verb).name(&gateway.host).plain(" and");
        }
        evidence = evidence.plain(" connects from ").address(&writer.host);
    }
    issue.evidence = evidence.plain(".");
    let lines = [
        "kubectl -n kube-system edit cm ovn-ic-config  # az-name",
        "kubectl -n kube-system rollout restart deploy/ovn-ic-controller",
    ];
    let command = |line: &str| Command {
        at: name.clone(),
        line: line.to_owned(),
    };
    issue.commands = lines.map(command).into();
    issue.since = Some(contest.since);
    issue
}

/// Returns a critical issue about one zone.
pub fn issue(kind: FindingKind, about: &str, zone: &Zone, what: Text, remedy: Text) -> Issue {
    let id = row_id(zone).unwrap_or_default();
    let key = key(about, &[key_name(&zone.name, id)]);
    let mut issue = Issue::new(kind, Severity::Critical, key, what, remedy);
    issue.subjects = vec![Subject::Zone(zone.name.clone())];
    issue
}
