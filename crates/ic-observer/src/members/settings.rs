//! Detects settings that must be the same on all members but differ.

use std::collections::{BTreeMap, BTreeSet};

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Subject, Timestamp};

use super::phrases::addresses;
use super::{Members, RESTART_TIME};
use crate::wording;

/// Maximum number of settings that are read from a report. Further ones are ignored.
const MAX_SETTINGS: usize = 32;
/// Maximum length of a name or value, in characters. The rest is not shown.
const MAX_TEXT: usize = 100;
/// A pseudo-setting for the transport recorded in a member's file, which a restart does not change.
const RAFT_TRANSPORT: &str = "the Raft transport";

/// The hosts that have each value of a setting.
type Values<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Returns the settings that have several values. A member that does not report a setting is not compared.
fn differences(members: &Members, now: Timestamp) -> BTreeMap<&str, Values<'_>> {
    let mut all: BTreeMap<&str, Values> = BTreeMap::new();
    for report in members.fresh_reports(now) {
        let settings = report.settings.iter().take(MAX_SETTINGS);
        let settings = settings.map(|(name, value)| (name.as_str(), value.as_str()));
        let transports = report
            .databases
            .iter()
            .filter_map(|it| it.raft.as_ref()?.uses_tls);
        let transports = transports.map(|tls| (RAFT_TRANSPORT, if tls { "ssl" } else { "tcp" }));
        for (name, value) in settings.chain(transports) {
            all.entry(name)
                .or_default()
                .entry(value)
                .or_default()
                .insert(&report.host);
        }
    }
    all.retain(|_, values| values.len() > 1);
    all
}

fn shortened(text: &str) -> String {
    let mut text = text.to_owned();
    wording::shorten(&mut text, MAX_TEXT);
    text
}

/// Returns one issue with all differences. It recommends no value, as the majority may be the outdated part.
pub(super) fn issue(members: &Members, now: Timestamp) -> Option<Issue> {
    let different = differences(members, now);
    if different.is_empty() {
        return None;
    }
    let mut what = Text::from("Settings differ");
    let (mut details, mut subjects) = (Vec::new(), BTreeSet::new());
    for (name, values) in &different {
        let name = shortened(name);
        what = text!(
            "{}{} {} is",
            what,
            if details.is_empty() { ":" } else { ";" },
            name
        );
        for (position, (value, hosts)) in values.iter().enumerate() {
            let (value, hosts) = (shortened(value), hosts.iter().copied().collect::<Vec<_>>());
            what = text!(
                "{}{} {:code} on ",
                what,
                if position == 0 { "" } else { "," },
                value
            );
            what = addresses(what, &hosts, "and");
            details.push(format!("{name}={value}"));
            subjects.extend(hosts);
        }
    }
    let remedy = Text::from("Give all nodes the same values, and restart one node at a time.");
    let (kind, key) = (FindingKind::SettingsDiffer, "settings".to_owned());
    let mut issue = Issue::warning(kind, key, what, remedy);
    issue.commands = members.change_commands();
    issue.effect = Text::from(
        "Behavior depends on which member is the leader, or which member a client connects to.",
    );
    if different.contains_key("TS_NUM") {
        issue.remedy = text!(
            "{} Lowering `TS_NUM` deletes transit switches, along with the zones' ports on them.",
            issue.remedy
        );
    }
    if different.contains_key(RAFT_TRANSPORT) {
        let change = text!(
            "To switch a member to TLS, follow docs/user/tls.md#encrypt-the-traffic-between-members."
        );
        if different.len() == 1 {
            issue.remedy = change;
            issue.effect = Text::from("Only part of the traffic between members is encrypted.");
            issue.commands.clear();
        } else {
            issue.remedy = text!("{} {}", issue.remedy, change);
        }
    }
    issue.details = details;
    issue.subjects = subjects
        .into_iter()
        .map(|it| Subject::Member(it.to_owned()))
        .collect();
    issue.grace = RESTART_TIME;
    Some(issue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reports::member::MemberReport;

    fn compare(settings: [&str; 3]) -> Option<Issue> {
        let mut members = Members::new("a".to_owned());
        for (host, settings) in ["a", "b", "c"].into_iter().zip(settings) {
            let pairs = settings.split(' ').filter_map(|it| it.split_once('='));
            let report = MemberReport {
                host: host.to_owned(),
                uses_node_script: true,
                settings: pairs
                    .map(|(name, value)| (name.into(), value.into()))
                    .collect(),
                ..MemberReport::default()
            };
            members.report(0, report);
        }
        issue(&members, 0)
    }

    #[test]
    fn only_reported_settings_are_compared_in_one_issue() {
        assert!(compare(["X=1 Y=2", "X=1", ""]).is_none());
        let issue = compare(["X=1 Y=2 Z=0", "X=1 Z=0", "X=3 Y=4"]).expect("an issue");
        assert_eq!(
            issue.what.to_string(),
            "Settings differ: X is 1 on a and b, 3 on c; Y is 2 on a, 4 on c"
        );
        assert!(issue.commands[0].line.starts_with("ovn-ic-db-node set"));
    }
}
