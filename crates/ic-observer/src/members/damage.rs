//! Members that wait for their cluster with a damaged file.

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Member, Severity, Timestamp};

use super::phrases::issue;
use super::{Members, RESTART_TIME};
use crate::reports::member::DatabaseReport;

/// Returns an issue for each damaged file of a member. `has_quorum` says whether both databases are served.
pub fn issues(members: &Members, now: Timestamp, member: &Member, has_quorum: bool) -> Vec<Issue> {
    let host = &member.host;
    let of_database = |(about, database): (&str, &DatabaseReport)| {
        let damage = database.damage.as_deref()?;
        let what = text!("Member {:address} cannot read {}", host, damage);
        let remedy = match &database.repair {
            // Keep the command early in the text, so that a terminal shows it on one line.
            Some(repair) => text!(
                "If all nodes are running and there is still no quorum, run {:code} on this member.",
                repair
            ),
            None => Text::from(
                "Start the other nodes. If there is still no quorum, check this member's log.",
            ),
        };
        let severity = if has_quorum {
            Severity::Warning
        } else {
            Severity::Critical
        };
        let mut issue = issue(
            FindingKind::DecisionNeeded,
            severity,
            about,
            host,
            what,
            remedy,
        );
        issue.effect =
            Text::from("This member copies the data from the others once they have a quorum.");
        issue.commands = database
            .repair
            .iter()
            .map(|repair| Command::new(host, repair))
            .collect();
        // With a quorum, the member replaces the file by itself.
        issue.grace = if has_quorum {
            RESTART_TIME
        } else {
            std::time::Duration::ZERO
        };
        Some(issue)
    };
    let databases = members.fresh_databases(now, host).iter();
    let named = ["damage-nb", "damage-sb"].into_iter().zip(databases);
    named.filter_map(of_database).collect()
}
