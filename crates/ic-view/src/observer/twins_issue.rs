//! The finding that several clusters are registered under one name.

use super::contests::Contest;
use super::zone_issues::issue;
use crate::finding::Issue;
use crate::format::count;
use crate::text::Text;
use crate::view::{Command, FindingKind, Zone};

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
