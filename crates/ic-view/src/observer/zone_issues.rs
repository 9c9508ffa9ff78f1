//! What is wrong with the `ovn-ic` of a zone.

use super::presence::{MAX_INTERRUPTION, ZonePresence};
use super::zone_list::row_id;
use crate::finding::{Issue, key, key_name, shell_argument};
use crate::format::age;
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

/// Returns a critical issue about one zone.
pub fn issue(kind: FindingKind, about: &str, zone: &Zone, what: Text, remedy: Text) -> Issue {
    let id = row_id(zone).unwrap_or_default();
    let key = key(about, &[key_name(&zone.name, id)]);
    let mut issue = Issue::new(kind, Severity::Critical, key, what, remedy);
    issue.subjects = vec![Subject::Zone(zone.name.clone())];
    issue
}
