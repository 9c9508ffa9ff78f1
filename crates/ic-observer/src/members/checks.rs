//! The checks that have passed, for `doctor`.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_view::format;
use ic_view::text::{Text, text};
use ic_view::view::Timestamp;
use ovsdb_util::renewal::MAX_WARNING_PERIOD;

use super::differences::MAX_CLOCK_DIFFERENCE;
use super::issues::MIN_DISK_FREE;
use super::links::is_address_of;
use super::slow_disk::has_slow_disk;
use super::{Members, wait_of};
use crate::reports::member::MemberReport;
use crate::reports::syncs::SLOW_SYNC;
use crate::reports::tls::renewal_due;
use crate::time::Time;

/// Returns a line for each measurement that is within its limit. Checks that were not measured, or cannot fail, are
/// omitted.
pub fn checks(members: &Members, now: Timestamp) -> Vec<Text> {
    // A removed node is not among the members that these lines describe.
    if members.databases(now).iter().any(|it| it.removed) {
        return Vec::new();
    }
    // A report without ports is a placeholder for a server that sends none, such as an `ovsdb-server`.
    let reports = members.fresh_reports(now);
    let reports: Vec<&MemberReport> = reports.filter(|it| !it.ports.is_empty()).collect();
    let hosts = members.members(now).len();
    let scope = if reports.len() < hosts {
        format!(", on {} of {hosts} members", reports.len())
    } else {
        String::new()
    };
    let is_whole_cluster = hosts > 1 && reports.len() == hosts;
    let checks = [
        ports(members, &reports).filter(|_| is_whole_cluster),
        clocks(members, now).filter(|_| is_whole_cluster),
        syncs(&reports),
        free_disk(&reports),
        super::open_files::check(&reports),
        versions(members, now, &reports).filter(|_| is_whole_cluster),
        certificates(members.step.apply(now), &reports),
    ];
    let checks = checks.into_iter().flatten();
    checks.map(|check| text!("{}{}.", check, scope)).collect()
}

fn ports(members: &Members, reports: &[&MemberReport]) -> Option<String> {
    // Check only actual members, because an outdated `NODE_IPS` lists nodes that are gone.
    let hosts = members.raft_hosts();
    let mut unreachable = reports.iter().flat_map(|report| &report.unreachable);
    let all_answer = !unreachable.any(|it| hosts.iter().any(|host| is_address_of(it, host)));
    // A node that has not joined knows no members, and may be waiting precisely because these ports are blocked.
    let have_joined = reports.iter().all(|it| wait_of(it).is_none());
    // A firewall can keep established connections, and drop the new one that each hand-over needs.
    let databases = reports.iter().flat_map(|report| &report.databases);
    let mut clusters = databases.filter_map(|database| database.raft.as_ref());
    let all_hand_over = clusters.all(|raft| raft.hand_over_failure.is_none());
    (all_answer && have_joined && all_hand_over).then(|| {
        format!(
            "Ports {} are reachable between all members",
            members.ports()
        )
    })
}

fn clocks(members: &Members, now: Timestamp) -> Option<String> {
    let difference = members.clock_difference(now)?;
    (Duration::from_millis(difference) < MAX_CLOCK_DIFFERENCE)
        .then(|| format!("Clocks differ by at most {difference} ms"))
}

fn syncs(reports: &[&MemberReport]) -> Option<String> {
    let sync = reports.iter().filter_map(|it| it.sync).reduce(f64::max)?;
    // The percentile alone is not enough: many earlier fast syncs can hide the latest slow ones.
    let are_fast =
        sync / 1000.0 <= SLOW_SYNC.as_secs_f64() && !reports.iter().any(|it| has_slow_disk(it));
    // Only syncs that have succeeded were measured.
    (are_fast && all_write(reports)).then(|| format!("Disk syncs take at most {sync:.1} ms (p99)"))
}

fn all_write(reports: &[&MemberReport]) -> bool {
    reports.iter().all(|report| report.disk_failure.is_none())
}

fn free_disk(reports: &[&MemberReport]) -> Option<String> {
    let free = reports.iter().filter_map(|report| report.disk_free).min()?;
    (free >= MIN_DISK_FREE && all_write(reports))
        .then(|| format!("Free disk: at least {}", format::size(free)))
}

fn versions(members: &Members, now: Timestamp, reports: &[&MemberReport]) -> Option<String> {
    let programs: BTreeSet<&str> = reports.iter().map(|it| it.program.as_str()).collect();
    let program = programs.first().filter(|_| programs.len() == 1)?;
    let databases = members.databases(now).into_iter();
    let schemas: Vec<String> = databases.map(|it| it.schema_version).collect();
    let has_schemas = schemas.iter().all(|version| !version.is_empty());
    let schemas = schemas.join(" and ");
    has_schemas.then(|| format!("All members run {program}, with schemas {schemas}"))
}

fn certificates(now: Timestamp, reports: &[&MemberReport]) -> Option<String> {
    let end = reports.iter().filter_map(|it| it.certificate_end).min()?;
    if end > now.plus(MAX_WARNING_PERIOD) {
        return Some("No server's certificate expires within 30 days".to_owned());
    }
    let due = |report: &&MemberReport| {
        Some(renewal_due(
            report.certificate_begin,
            report.certificate_end?,
        ))
    };
    let first_due = reports.iter().filter_map(due).min()?;
    (now < first_due).then(|| "No server's certificate is due for renewal".to_owned())
}
