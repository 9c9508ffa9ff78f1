//! Schema conversions that have failed or are blocked.

use std::collections::BTreeSet;

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Subject, Timestamp};

use super::{Members, RESTART_TIME};
use crate::reports::member::{ConversionFailure, MemberReport};
use crate::wording;

/// Maximum length of the reason for a failed conversion, in characters. It can quote values of rows.
const MAX_REASON: usize = 400;

/// Returns what is wrong with the schemas.
pub fn issues(members: &Members, now: Timestamp) -> Vec<Issue> {
    let mut issues: Vec<Issue> = Vec::new();
    for report in members.fresh_reports(now) {
        let failures = report.schemas.iter().flat_map(|it| &it.failures);
        for issue in failures.filter_map(|failure| failed_conversion(report, failure)) {
            // A former leader may still report its own attempt.
            if issues.iter().all(|other| other.key != issue.key) {
                issues.push(issue);
            }
        }
    }
    issues.extend(different_settings(members, now));
    issues
}

/// Returns the issue of a failure, or `None` if the database has been converted in another way since.
fn failed_conversion(report: &MemberReport, failure: &ConversionFailure) -> Option<Issue> {
    let ConversionFailure { from, to, .. } = failure;
    let mut databases = report.databases.iter();
    let database =
        databases.find(|it| it.name == failure.database && it.schema_version == *from)?;
    let (key, side) = if database.name.ends_with("Northbound") {
        ("conversion-nb", "northbound")
    } else {
        ("conversion-sb", "southbound")
    };
    let mut reason = failure.reason.clone();
    wording::shorten(&mut reason, MAX_REASON);
    let what = format!("The {side} cannot be converted from schema {from} to {to}: {reason}");
    let next = match database.raft {
        Some(_) => "the leader tries again every minute",
        None => "then restart the server",
    };
    let cause = if failure.is_downwards {
        "Remove the data that the older schema cannot store"
    } else if failure.reason.contains("stt") {
        "Change the gateways that use STT to Geneve"
    } else {
        "Correct the cause"
    };
    // Do not offer the old schema: without the index on routes, other zones copy a duplicate endlessly.
    let remedy = if failure.reason.contains("multiple rows in \"Route\" table") {
        text!(
            "In the zone that advertises this prefix twice, remove one next hop of the route; {}.",
            next
        )
    } else {
        text!(
            "{}; {}. To keep schema {}, set `OVN_IC_DB_SCHEMA_UPGRADE=false` on all nodes.",
            cause,
            next,
            from
        )
    };
    let (kind, what) = (FindingKind::ConversionFailed, Text::from(what));
    let mut issue = Issue::warning(kind, key.to_owned(), what, remedy);
    issue.effect = text!(
        "The database is still served with schema {}, and no data was lost.",
        from
    );
    // Findings that were accepted with version 0.4 have the other name in their fingerprint.
    issue.details = vec![to.replace("compatible", "incus"), reason];
    issue.evidence = text!("Server {:address} attempted the conversion.", report.host);
    Some(issue)
}

fn different_settings(members: &Members, now: Timestamp) -> Option<Issue> {
    let settings = members
        .fresh_reports(now)
        .filter_map(|report| Some((&report.host, &report.schemas.as_ref()?.settings)));
    let settings: Vec<(&String, &String)> = settings.collect();
    let different: BTreeSet<&String> = settings.iter().map(|(_, flags)| *flags).collect();
    if different.len() < 2 {
        return None;
    }
    let each = settings.iter().map(|(host, flags)| {
        let text = text!("{:address} has ", host);
        if flags.is_empty() {
            text!("{}none", text)
        } else if flags.contains("incus") {
            text!("{}{:code} (or `compatible`)", text, flags)
        } else {
            text!("{}{:code}", text, flags)
        }
    });
    let what = Text::from("Schema settings differ: ").with_list(each, "and");
    let remedy = text!(
        "Give all nodes the same `OVN_IC_DB_SCHEMA` and `OVN_IC_DB_SCHEMA_UPGRADE`, and restart \
         one node at a time."
    );
    let (kind, key) = (FindingKind::SchemaSettingsDiffer, "schema-settings");
    let mut issue = Issue::warning(kind, key.to_owned(), what, remedy);
    issue.effect = Text::from("No database is converted until the settings match.");
    issue.commands = members.change_commands();
    let hosts = settings.iter().map(|(host, _)| (*host).clone());
    issue.subjects = hosts.map(Subject::Member).collect();
    issue.grace = RESTART_TIME;
    Some(issue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reports::member::{DatabaseReport, SchemaReport};

    const NOW: Timestamp = 1_000_000;

    fn members(schemas: Vec<Option<SchemaReport>>, southbound: &str) -> Members {
        let mut members = Members::new("10.0.0.1".to_owned());
        for (number, schemas) in (1..).zip(schemas) {
            let database = DatabaseReport {
                name: "OVN_IC_Southbound".to_owned(),
                schema_version: southbound.to_owned(),
                ..DatabaseReport::default()
            };
            let report = MemberReport {
                host: format!("10.0.0.{number}"),
                databases: vec![database],
                schemas,
                ..MemberReport::default()
            };
            members.report(NOW, report);
        }
        members
    }

    fn keys(members: &Members) -> Vec<String> {
        let issues = issues(members, NOW).into_iter();
        issues.map(|issue| issue.key).collect()
    }

    #[test]
    fn settings_of_earlier_versions_are_not_compared() {
        let with = |flags: &str| SchemaReport {
            settings: flags.to_owned(),
            ..SchemaReport::default()
        };
        let selected = Some(with("--schema=25.03"));
        let known = vec![selected.clone(), selected.clone(), None];
        assert!(keys(&members(known, "2.7.0")).is_empty());
        let different = members(vec![selected, Some(with(""))], "2.7.0");
        assert_eq!(
            issues(&different, NOW)[0].what.to_string(),
            "Schema settings differ: 10.0.0.1 has --schema=25.03 and 10.0.0.2 has none"
        );
    }

    #[test]
    fn failure_is_reported_once_and_while_the_schema_stays() {
        let failed = Some(SchemaReport {
            failures: vec![ConversionFailure {
                database: "OVN_IC_Southbound".to_owned(),
                from: "1.1.1".to_owned(),
                ..ConversionFailure::default()
            }],
            ..SchemaReport::default()
        });
        let reports = vec![failed.clone(), failed];
        assert_eq!(keys(&members(reports.clone(), "1.1.1")), ["conversion-sb"]);
        assert!(keys(&members(reports, "2.7.0")).is_empty());
    }
}
