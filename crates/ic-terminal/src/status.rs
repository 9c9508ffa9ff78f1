//! The screen of `status`.

use ic_view::format::{counted, quantity};
use ic_view::view::{Connection, Database, View, Zone};
use unicode_width::UnicodeWidthStr;

use crate::acceptances::write_acceptances;
use crate::findings::{write_command, write_findings, write_pending};
use crate::names::{Names, name};
use crate::style::{BOLD, DIM, PLAIN};
use crate::tunnels::write_failing;
use crate::wrap::{write_item, write_paragraph};
use crate::zones::{FindingNumbers, finding_numbers, with_findings_first, write_zones};

/// Up to this number, all zones are listed. Of more, those with findings are.
const MAX_ZONES: usize = 8;
/// Maximum number of listed findings, and of listed zones with findings.
pub const MAX_FINDINGS: usize = 20;
/// Maximum number of listed findings that are pending.
pub const MAX_PENDING: usize = 5;
/// Maximum number of listed findings that are accepted.
pub const MAX_ACCEPTED: usize = 5;

/// Returns the screen of `status`: the most important sentence, findings, zones, tunnels and databases.
pub fn status(view: &View) -> String {
    let mut out = String::new();
    let totals = view.totals();
    write_verdict(&mut out, view);
    if let Some(selection) = &view.selection {
        let text = view
            .selection_error()
            .cloned()
            .unwrap_or_else(|| selection.text());
        write_paragraph(&mut out, &crate::names::sentence(&text, &[]), DIM);
    }
    let findings: Vec<_> = view.findings.iter().take(MAX_FINDINGS).collect();
    write_findings(&mut out, &findings, view, false);
    if let hidden @ 1.. = totals.findings.saturating_sub(findings.len()) {
        write_paragraph(&mut out, &format!("{hidden} more: ovn-ic-db doctor"), PLAIN);
    }
    let pending: Vec<_> = view.pending.iter().take(MAX_PENDING).collect();
    write_pending(&mut out, &pending, view, false);
    if let hidden @ 1.. = totals.pending.saturating_sub(pending.len()) {
        write_paragraph(&mut out, &format!("{hidden} more: ovn-ic-db doctor"), DIM);
    }
    let accepted = view.accepted.iter().filter(|it| it.finding.is_some());
    write_acceptances(&mut out, view, accepted.take(MAX_ACCEPTED));
    if let hidden @ 1.. = totals.accepted.saturating_sub(MAX_ACCEPTED) {
        write_paragraph(&mut out, &format!("{hidden} more: ovn-ic-db doctor"), DIM);
    }
    if totals.zones > 0 {
        out.push('\n');
        write_some_zones(&mut out, view);
    }
    if let Some(tunnels) = &view.tunnels {
        out.push('\n');
        write_failing(&mut out, view, tunnels);
    }
    if !view.databases.is_empty() {
        out.push('\n');
        write_databases(&mut out, &view.databases);
    }
    for step in view.first_steps() {
        out.push('\n');
        write_paragraph(&mut out, &step.text.to_string(), PLAIN);
        for command in &step.commands {
            write_command(&mut out, 2, &command.at, &command.line);
        }
    }
    out
}

pub(super) fn write_verdict(out: &mut String, view: &View) {
    let verdict = Names::of_verdict(view).sentence(&view.verdict.text, &[]);
    write_paragraph(out, &verdict, BOLD);
}

/// Returns the zones to list: all of them if they are few, or else the first ones with findings.
pub fn listed_zones<'a>(view: &'a View, numbers: &FindingNumbers<'_>) -> Vec<&'a Zone> {
    let mut zones = with_findings_first(view, numbers);
    if view.totals().zones > MAX_ZONES {
        zones.retain(|zone| numbers.contains_key(zone.name.as_str()));
        zones.truncate(MAX_FINDINGS);
    }
    zones
}

/// Appends the listed zones, and the number of the others.
fn write_some_zones(out: &mut String, view: &View) {
    let (numbers, totals) = (finding_numbers(view), view.totals());
    let zones = listed_zones(view, &numbers);
    if !zones.is_empty() {
        write_zones(out, &zones, &numbers, view.time);
    }
    let others = totals.zones.saturating_sub(zones.len());
    if others == 0 {
        return;
    }
    let is_connected = |zone: &&&Zone| matches!(zone.connection, Connection::Connected { .. });
    let connected = totals
        .connected_zones
        .saturating_sub(zones.iter().filter(is_connected).count());
    let more = if zones.is_empty() { "" } else { "more " };
    let text = match (others, connected == others) {
        (1, true) => format!("1 {more}zone is connected"),
        (count, true) => format!("{count} {more}zones are connected"),
        (count, false) => counted(count, &format!("{more}zone")),
    };
    write_paragraph(out, &format!("{text}: ovn-ic-db zone list"), PLAIN);
}

fn write_databases(out: &mut String, databases: &[Database]) {
    let label = |database: &Database| match database.name.as_str() {
        "OVN_IC_Northbound" => "Northbound".to_owned(),
        "OVN_IC_Southbound" => "Southbound".to_owned(),
        other => name(other),
    };
    let width = databases
        .iter()
        .map(|database| label(database).width())
        .max();
    for database in databases {
        let label = label(database);
        let gap = width.unwrap_or(0).saturating_sub(label.width()) + 2;
        write_item(out, &format!("{label}{:gap$}", ""), &state(database));
    }
}

fn state(database: &Database) -> String {
    let changes = format!("{} changes/s", quantity(database.changes));
    let leader = match &database.leader {
        Some(leader) => format!("leader {}", ovsdb_util::text::line(leader)),
        None if database.is_size_unknown && database.served => "leader unknown".to_owned(),
        None => "no leader".to_owned(),
    };
    let members = connected_members(database);
    match database {
        _ if !database.clustered && database.served => format!("standalone, {changes}"),
        _ if !database.clustered => "standalone, not served".to_owned(),
        Database { removed: true, .. } => "not served here: not a member".to_owned(),
        Database { voters: 0, .. } => "joining its cluster".to_owned(),
        _ if database.is_size_unknown => format!("cluster of unknown size, {leader}"),
        database if !has_quorum(database) => format!("quorum lost, {members}, {leader}"),
        Database { leader: None, .. } => format!("no leader, {members} answering"),
        _ => format!("quorum {members}, {leader}, {changes}"),
    }
}

/// Returns whether a majority of the members with a vote is connected.
pub fn has_quorum(database: &Database) -> bool {
    database.connected > database.voters / 2
}

/// Returns how many voters are connected: `2 of 3 members`.
pub fn connected_members(database: &Database) -> String {
    let voters = counted(database.voters as usize, "member");
    format!("{} of {voters}", database.connected)
}
