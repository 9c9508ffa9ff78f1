//! Messages about the guard that the terminal, the page and the findings share.

use std::collections::BTreeSet;

use crate::format::{count, counted, sentence_list};
use crate::text::{Text, text};
use crate::view::{
    GuardMode, GuardView, GuardedZone, Refusal, RefusalKind, WithheldReason, WithheldRoute,
};

/// Returns what the guard does now.
pub fn summary(guard: &GuardView) -> String {
    let routes: usize = guard.zones.iter().map(|zone| zone.withheld_count).sum();
    let hosts: BTreeSet<&String> = guard.refusals.iter().map(|it| &it.host).collect();
    let counts = [
        (routes, "route"),
        (guard.withheld_ports, "port"),
        (hosts.len(), "host"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let held = match &counts
        .map(|(count, noun)| counted(count, noun))
        .collect::<Vec<_>>()[..]
    {
        [] => "nothing".to_owned(),
        parts => sentence_list(parts),
    };
    match guard.mode {
        GuardMode::Off => "The guard is off: the ports are open to all.".to_owned(),
        GuardMode::Report => format!("The guard only reports. It would hold back {held}."),
        GuardMode::Enforce => format!("The guard is enforcing. It holds back {held}."),
    }
}

/// Returns the names of zones as a list in a sentence.
pub fn names(zones: &[String]) -> Text {
    zones
        .iter()
        .enumerate()
        .fold(Text::new(), |text, (index, zone)| {
            let separator = match index {
                0 => "",
                _ if index + 1 == zones.len() => " and ",
                _ => ", ",
            };
            text!("{}{}{:name}", text, separator, zone)
        })
}

/// Returns why a route of a zone is withheld, and which zones learn it nevertheless.
pub fn reason_in(zone: &GuardedZone, route: &WithheldRoute) -> Text {
    if zone.seen_by.is_empty() {
        reason(route)
    } else {
        text!(
            "{}; not withheld from {}",
            reason(route),
            names(&zone.seen_by)
        )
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
        Some(owner) => text!("{}; {:name} owns it", text, owner),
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
    let why = if unnamed <= zone.above_limit {
        " above its limit"
    } else {
        ""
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
