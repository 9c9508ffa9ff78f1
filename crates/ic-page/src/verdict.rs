//! The overall verdict, and the key figures below it.

use ic_view::format;
use ic_view::view::{Connection, Database, Severity, View};
use maud::{Markup, html};

use crate::commands::{code, command};
use crate::elements::{ago, name, text};

/// Returns the verdict with its sign. Parts of the class `if-stale` are shown only while the server does not answer.
pub fn verdict(view: &View) -> Markup {
    html! {
        section.verdict {
            (sign(view))
            svg.if-stale.crit viewBox="0 0 24 24" aria-hidden="true" {
                path d="M4 4l16 16M20 4L4 20" stroke="currentColor" stroke-width="3" stroke-linecap="round" {}
            }
            h1 #verdict aria-live="polite" { (text(&view.verdict.text)) }
            @for step in view.first_steps() {
                p.step { (text(&step.text)) }
                @for line in &step.commands { (command(&line.at, &line.line)) }
            }
            p.if-stale {
                "The data below is out of date. The page keeps trying to reconnect. On a node, run " (code("ovn-ic-db doctor"))
            }
            dl.facts {
                @for (label, fact) in facts(view) {
                    div { dt { (label) } " " dd { (fact) } }
                }
            }
        }
    }
}

/// Returns the sign of the verdict. Each has its own shape, so that colour is not needed.
fn sign(view: &View) -> Markup {
    match view.verdict.severity {
        None if view.is_in_doubt() => html! {
            svg.soft viewBox="0 0 24 24" aria-hidden="true" {
                circle cx="12" cy="12" r="10.5" fill="none" stroke="currentColor" stroke-width="2" stroke-dasharray="4" {}
            }
        },
        None => html! {
            svg.ok viewBox="0 0 24 24" aria-hidden="true" {
                circle cx="12" cy="12" r="10.5" fill="none" stroke="currentColor" stroke-width="2" {}
                path d="M7.2 12.4l3.3 3.2 6.3-6.8" fill="none" stroke="currentColor" stroke-width="2.2"
                    stroke-linecap="round" stroke-linejoin="round" {}
            }
        },
        Some(Severity::Warning) => html! {
            svg.warn viewBox="0 0 24 24" aria-hidden="true" {
                path d="M12 2.5L22.5 21.5h-21z" fill="none" stroke="currentColor" stroke-width="2"
                    stroke-linejoin="round" {}
                path d="M12 9.5v5.5M12 18v.1" stroke="currentColor" stroke-width="2.2" stroke-linecap="round" {}
            }
        },
        Some(Severity::Critical) => html! {
            svg.crit viewBox="0 0 24 24" aria-hidden="true" {
                path d="M7.6 1.5h8.8l6.1 6.1v8.8l-6.1 6.1H7.6l-6.1-6.1V7.6z" fill="currentColor" {}
                path d="M12 6.5v6.6M12 17.2v.1" stroke="var(--on-crit)" stroke-width="2.6" stroke-linecap="round" {}
            }
        },
    }
}

fn facts(view: &View) -> Vec<(&'static str, Markup)> {
    let mut facts = Vec::new();
    if !view.zones.is_empty() {
        facts.push(("Zones connected", html! { (connected(view)) }));
    }
    if let Some(tunnels) = &view.tunnels {
        facts.push(("Tunnel paths", crate::tunnels::fact(view, tunnels)));
    }
    if let Some(quorum) = quorum(&view.databases) {
        facts.push(("Quorum", html! { (quorum) }));
    }
    if !view.zones.is_empty() {
        let gateways: usize = view.zones.iter().map(|zone| zone.gateways.len()).sum();
        let subnets: usize = view.zones.iter().map(|zone| zone.subnet_count).sum();
        facts.push(("Gateways", html! { (format::count(gateways as u64)) }));
        facts.push(("Subnets", html! { (format::count(subnets as u64)) }));
    }
    let last = view.zones.iter().max_by_key(|zone| zone.changed);
    if let Some(zone) = last
        && let Some(changed) = zone.changed
    {
        let last = html! { (name(&zone.name)) ", " (ago(view, changed)) };
        facts.push(("Last change", last));
    }
    facts
}

/// Returns how many zones are connected: `5 of 6`, or `unknown` if that is so of all.
fn connected(view: &View) -> String {
    let count = |is: fn(&Connection) -> bool| {
        let zones = view.zones.iter().filter(|zone| is(&zone.connection));
        zones.count()
    };
    let connected = count(|one| matches!(one, Connection::Connected { .. }));
    let all = view.zones.len();
    match count(|one| matches!(one, Connection::Unknown)) {
        0 => format!("{connected} of {all}"),
        unknown if unknown == all => "unknown".to_owned(),
        unknown => format!("{connected} of {all}, {unknown} unknown"),
    }
}

/// Returns whether this node has yet to join the cluster of a database.
pub fn is_joining(databases: &[Database]) -> bool {
    databases.iter().any(|it| it.clustered && it.voters == 0)
}

/// Returns the state of the quorum. The worse of the databases counts. `None` if no database is clustered,
/// or if this node does not know the members yet.
pub fn quorum(databases: &[Database]) -> Option<String> {
    if databases.iter().any(|database| database.removed) {
        return Some("unknown: not a member".to_owned());
    }
    if is_joining(databases) {
        return None;
    }
    let clustered = databases.iter().filter(|database| database.clustered);
    let worst = clustered.min_by_key(|database| (database.served, database.connected))?;
    let Database {
        connected, voters, ..
    } = worst;
    let members = if *voters == 1 { "member" } else { "members" };
    if worst.lacks_only_leader() {
        return Some(format!(
            "lost: no leader, {connected} of {voters} {members} answering"
        ));
    }
    let lost = if worst.served { "" } else { "lost, " };
    Some(format!("{lost}{connected} of {voters} {members}"))
}
