//! Helpers and phrases shared by the findings about members.

use std::cmp::Reverse;
use std::time::Duration;

use ic_view::finding::{Issue, key, key_name};
use ic_view::text::{Text, text};
use ic_view::view::{Database, FindingKind, Severity, Subject};

/// How long an election or a restart may take.
pub(super) const ELECTION_TIME: Duration = Duration::from_secs(10);

pub(super) fn issue(
    kind: FindingKind,
    severity: Severity,
    about: &str,
    host: &str,
    what: Text,
    remedy: Text,
) -> Issue {
    // IPv6 addresses have colons, which a key must not contain.
    let host_key = key_name(&host.replace(':', "."), 0);
    let key = key(about, &[host_key]);
    let mut issue = Issue::new(kind, severity, key, what, remedy);
    issue.subjects = vec![Subject::Member(host.to_owned())];
    issue
}

pub(super) fn addresses(text: Text, hosts: &[&str], conjunction: &str) -> Text {
    let hosts = hosts.iter().map(|host| text!("{:address}", host));
    text.with_list(hosts, conjunction)
}

/// Orders databases by their margin. They can differ in their number of voters, as after the loss of only one file.
fn weakest_first(database: &Database) -> (u32, Reverse<u32>) {
    (database.connected, Reverse(database.voters))
}

/// Describes how many members are still connected, and what that means for the quorum. Empty for a standalone server,
/// and if the number of members is unknown.
pub(super) fn what_is_left(databases: &[Database]) -> Text {
    let clustered = databases
        .iter()
        .filter(|it| it.clustered && !it.is_size_unknown);
    let Some(database) = clustered.min_by_key(|database| weakest_first(database)) else {
        return Text::new();
    };
    let needed = database.voters / 2 + 1;
    let spare = database.connected.saturating_sub(needed);
    let end = match spare {
        _ if databases.iter().any(Database::lacks_only_leader) && database.connected >= needed => {
            "they have no leader".to_owned()
        }
        0 if database.connected < needed => "there is no quorum".to_owned(),
        0 => "if one more fails, there is no quorum".to_owned(),
        1 => "the cluster can tolerate one more failure".to_owned(),
        _ => format!("the cluster can tolerate {spare} more failures"),
    };
    text!(
        "{} of {} members are connected: {}.",
        database.connected,
        database.voters,
        end
    )
}

/// Appends a warning to a remedy if no further member may fail, because short screens do not show the effect.
pub(super) fn with_margin(remedy: &str, databases: &[Database]) -> Text {
    let clustered = databases.iter().filter(|database| database.clustered);
    match clustered.min_by_key(|database| weakest_first(database)) {
        Some(worst) if worst.has_no_margin() => {
            text!("{} The cluster cannot tolerate another failure.", remedy)
        }
        _ => Text::from(remedy),
    }
}
