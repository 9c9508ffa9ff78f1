//! The screen of `guard`.

use ic_view::format::{age, count};
use ic_view::guard_wording;
use ic_view::view::{FindingKind, GuardMode, GuardView, RuleHosts, View};

use crate::names::{name, sentence};
use crate::style::{BOLD, DIM, PLAIN, YELLOW};
use crate::table::{Cell, Table};
use crate::wrap::write_paragraph;

/// Maximum number of zones whose withheld routes are listed.
const MAX_WITHHELD_ZONES: usize = 20;
/// The narrowest that a list of networks is made.
const LIST_WIDTH: usize = 18;

/// Returns the screen of `guard`: the rules, and what they hold back.
pub fn guard(view: &View, guard: &GuardView) -> String {
    let mut out = String::new();
    write_paragraph(&mut out, &guard_wording::summary(guard), BOLD);
    let has_rules = !guard.zones.is_empty()
        || [&guard.operators, &guard.readers]
            .iter()
            .any(|it| **it != RuleHosts::default());
    if has_rules {
        out.push('\n');
        rules(guard).write(&mut out);
    }
    if holds_back(guard) {
        out.push('\n');
        withheld_table(view, guard).write(&mut out);
    }
    let findings = view.findings.iter().filter(|finding| {
        use FindingKind::{MemberUnguarded, PortWithheld, RuleBroken, RulesDiffer, ZoneUnconfined};
        matches!(
            finding.kind,
            MemberUnguarded | PortWithheld | RuleBroken | RulesDiffer | ZoneUnconfined
        )
    });
    crate::findings::write_findings(&mut out, &Vec::from_iter(findings), view, true);
    let next = match (guard.mode, has_rules) {
        (GuardMode::Enforce, _) => return out,
        (_, false) => "To get rules for the current zones: ovn-ic-db guard suggest",
        (GuardMode::Off, true) => "To try the rules: ovn-ic-db guard report",
        (GuardMode::Report, true) => "To protect the zones: ovn-ic-db guard enforce",
    };
    out.push('\n');
    write_paragraph(&mut out, next, PLAIN);
    out
}

/// Returns the first line of [`guard()`], and where to see what the guard holds back.
pub fn guard_summary(guard: &GuardView) -> String {
    let mut out = String::new();
    write_paragraph(&mut out, &guard_wording::summary(guard), BOLD);
    if holds_back(guard) {
        write_paragraph(&mut out, "For details: ovn-ic-db guard", PLAIN);
    }
    out
}

fn holds_back(guard: &GuardView) -> bool {
    !guard.refusals.is_empty() || guard.zones.iter().any(|zone| zone.withheld_count > 0)
}

/// Appends the line of `doctor` for a guard that is off.
pub(super) fn write_hint(out: &mut String, view: &View) {
    if let Some(guard) = view.guard.as_ref().filter(|it| it.mode == GuardMode::Off) {
        let hint = format!(
            "{} See ovn-ic-db guard suggest",
            guard_wording::summary(guard)
        );
        out.push('\n');
        write_paragraph(out, &hint, PLAIN);
    }
}

fn rules(guard: &GuardView) -> Table {
    let mut table = Table::new(&[
        "ZONE",
        "FROM",
        "MAY ADVERTISE",
        "SWITCHES",
        "ROUTES",
        "WITHHELD",
    ])
    .flexible(&[(2, LIST_WIDTH), (1, LIST_WIDTH), (3, 10)]);
    for zone in &guard.zones {
        let mut routes = count(zone.routes as u64);
        let mut row = vec![Cell::new(name(&zone.name))];
        match &zone.rule {
            Some(rule) => {
                let switches: Vec<String> = rule.switches.iter().map(|it| name(it)).collect();
                row.push(hosts(&rule.hosts));
                row.push(if rule.prefixes.is_empty() {
                    Cell::new("all but other zones'")
                } else {
                    Cell::list(rule.prefixes.clone(), 0)
                });
                row.push(Cell::new(switches.join(", ")));
                if let Some(limit) = rule.max_prefixes {
                    routes = format!("{routes} of {}", count(limit.into()));
                }
            }
            None => row.extend(["no rule", "nothing", ""].map(|text| Cell::styled(text, YELLOW))),
        }
        row.push(Cell::new(routes));
        row.push(match zone.withheld_count {
            0 => Cell::new(""),
            withheld => Cell::styled(count(withheld as u64), YELLOW),
        });
        table.row(row);
    }
    for (role, hosts) in [("operator", &guard.operators), ("reader", &guard.readers)] {
        let addresses = hosts.from.iter().map(Cell::new);
        let certificates = hosts
            .certificates
            .iter()
            .map(|it| Cell::new(certificate(it)));
        for host in addresses.chain(certificates) {
            table.row(vec![Cell::styled(role, DIM), host]);
        }
    }
    table
}

fn certificate(common_name: &str) -> String {
    format!("certificate {}", name(common_name))
}

fn hosts(hosts: &RuleHosts) -> Cell {
    let certificates = hosts.certificates.iter().map(|it| certificate(it));
    Cell::list(hosts.from.iter().cloned().chain(certificates).collect(), 0)
}

fn withheld_table(view: &View, guard: &GuardView) -> Table {
    let (mut withheld, mut refused) = match guard.mode {
        GuardMode::Enforce => (Some("Withheld"), Some("Refused")),
        _ => (Some("Would withhold"), Some("Would refuse")),
    };
    let label = |first: &mut Option<&str>| Cell::styled(first.take().unwrap_or_default(), YELLOW);
    let mut table = Table::new(&["", "", ""]);
    let zones = guard.zones.iter().filter(|zone| zone.withheld_count > 0);
    for zone in zones.take(MAX_WITHHELD_ZONES) {
        let since = age(view.time, zone.withheld_since.unwrap_or(view.time));
        for route in &zone.withheld {
            let network = ovsdb_util::text::line(&route.network);
            let reason = sentence(&guard_wording::reason_in(zone, route), []);
            table.row(vec![
                label(&mut withheld),
                Cell::new(format!("{}  {network}", name(&zone.name))),
                Cell::new(format!("{reason} ({since})")),
            ]);
        }
        if let Some(unnamed) = guard_wording::unnamed(zone) {
            let zone = Cell::new(name(&zone.name));
            table.row(vec![label(&mut withheld), zone, Cell::new(unnamed)]);
        }
    }
    for refusal in &guard.refusals {
        let why = sentence(&guard_wording::refusal(refusal), []);
        table.row(vec![
            label(&mut refused),
            Cell::escaped(&refusal.host),
            Cell::new(format!("{why} ({} ago)", age(view.time, refusal.last))),
        ]);
    }
    table
}
