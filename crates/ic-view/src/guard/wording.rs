//! The guard's sentences, which the terminal, the page and the findings share.

use std::collections::BTreeSet;

use crate::format::{count, counted};
use crate::text::{Text, text};
use crate::view::{
    GuardMode, GuardView, GuardedZone, Refusal, RefusalKind, WithheldReason, WithheldRoute,
};

/// Returns what the guard does now.
pub fn summary(guard: &GuardView) -> String {
    let routes: usize = guard.zones.iter().map(|zone| zone.withheld_count).sum();
    let hosts: BTreeSet<&String> = guard.refusals.iter().map(|it| &it.host).collect();
    let held = match (routes, hosts.len()) {
        (0, 0) => "nothing".to_owned(),
        (routes, 0) => counted(routes, "route"),
        (0, hosts) => counted(hosts, "host"),
        (routes, hosts) => format!(
            "{} and {}",
            counted(routes, "route"),
            counted(hosts, "host")
        ),
    };
    match guard.mode {
        GuardMode::Off => "The guard is off: the ports are open to all.".to_owned(),
        GuardMode::Report => format!("The guard only reports. It would hold back {held}."),
        GuardMode::Enforce => format!("The guard is enforcing. It holds back {held}."),
    }
}

/// Returns why a route is withheld.
pub fn reason(route: &WithheldRoute) -> Text {
    let text = Text::from(match route.reason {
        WithheldReason::NotAllowed => "not among its prefixes",
        WithheldReason::Limit => "above its limit",
        WithheldReason::NoRule => "the zone has no rule",
    });
    match &route.owner {
        Some(owner) => text!("{}; {:name} has it", text, owner),
        None => text,
    }
}

/// Returns how many withheld prefixes of a zone the view does not name. `None` if it names all.
pub fn unnamed(zone: &GuardedZone) -> Option<String> {
    let unnamed = zone.withheld_count.checked_sub(zone.withheld.len())?;
    let more = if zone.withheld.is_empty() {
        ""
    } else {
        " more"
    };
    let why = match unnamed <= zone.above_limit {
        true => " above its limit",
        false => "",
    };
    (unnamed > 0).then(|| format!("{}{more}{why}", count(unnamed as u64)))
}

/// Returns why a client is refused, and how often.
pub fn refusal(refusal: &Refusal) -> Text {
    let (why, noun) = match refusal.kind {
        RefusalKind::Connection => ("in no rule", "connection"),
        RefusalKind::Raft => ("not a node of the cluster", "Raft connection"),
        RefusalKind::Write => (refusal.what.as_str(), "write"),
    };
    let text = match &refusal.certificate {
        Some(name) => text!("certificate {:name}: ", name),
        None => Text::new(),
    };
    let plural = if refusal.count == 1 { "" } else { "s" };
    text!(
        "{}{}; {} {}{}",
        text,
        why,
        count(refusal.count),
        noun,
        plural
    )
}
