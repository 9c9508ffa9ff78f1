//! What is in order, for `doctor`.

use std::collections::BTreeSet;

use super::Members;
use super::issues::CERTIFICATE_WARNING;
use crate::format;
use crate::text::Text;
use crate::view::{Finding, FindingKind, Timestamp};

/// Returns what has been looked at and is in order. What is not is a finding.
pub fn checks(members: &Members, now: Timestamp, findings: &[Finding]) -> Vec<Text> {
    let has = |kind| findings.iter().any(|finding| finding.kind == kind);
    let reports: Vec<_> = members.fresh_reports(now).collect();
    let hosts = members.members(now).len();
    let is_cluster = hosts > 1;
    let mut checks = Vec::new();
    let mut add = |text: String| checks.push(Text::new().plain(text));

    let all_report = reports.len() == hosts;
    // A server that names no ports has tried none.
    if is_cluster
        && all_report
        && reports
            .iter()
            .all(|report| !report.ports.is_empty() && report.unreachable.is_empty())
    {
        add(format!(
            "Ports {} answer between all members.",
            members.ports()
        ));
    }
    if let Some(difference) = members.clock_difference(now)
        && !has(FindingKind::ClocksDiffer)
    {
        add(format!("Clocks differ by {difference} ms at most."));
    }
    let sync = reports.iter().filter_map(|report| report.sync);
    if let Some(sync) = sync.reduce(f64::max) {
        add(format!("Disks sync in {sync:.1} ms (p99) at most."));
    }
    let free = reports.iter().filter_map(|report| report.disk_free).min();
    if let Some(free) = free.filter(|_| !has(FindingKind::DiskFull)) {
        add(format!("Free disk: {} at least.", format::size(free)));
    }
    let files = reports.iter().filter_map(|report| report.open_files);
    // The server that is nearest to its limit.
    let nearest =
        files.max_by_key(|&(open, limit)| u128::from(open) * 1_000_000 / u128::from(limit.max(1)));
    if let Some((open, limit)) = nearest.filter(|&(open, limit)| open < limit / 10 * 9) {
        let (open, limit) = (format::count(open), format::count(limit));
        add(format!("Open files: {open} of {limit} at most."));
    }
    let programs: BTreeSet<&str> = reports.iter().map(|r| r.program.as_str()).collect();
    let schemas: Vec<String> = members
        .databases(now)
        .into_iter()
        .map(|database| database.schema_version)
        .filter(|version| !version.is_empty())
        .collect();
    if let (Some(program), 1, false) = (programs.first(), programs.len(), schemas.is_empty()) {
        let start = if is_cluster && all_report {
            format!("All members run {program}")
        } else {
            format!("This server runs {program}")
        };
        add(format!("{start}, with schemas {}.", schemas.join(" and ")));
    }
    let mut ends = reports.iter().filter_map(|report| report.certificate_end);
    if ends.all(|end| end > now.saturating_add(CERTIFICATE_WARNING)) {
        add("No certificate expires within 30 days.".to_owned());
    }
    if !has(FindingKind::TunnelKeyTwice) && !has(FindingKind::TunnelAddressTwice) {
        add("No tunnel key and no tunnel address is used twice.".to_owned());
    }
    checks
}
