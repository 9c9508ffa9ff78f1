//! Routes that a zone advertises twice.
//!
//! An old `ovn-ic` inserts one row for each next hop of a static route. The rows are identical, as their next hop is the
//! zone's own port. A schema with the unique index rejects them, which `ic-observer` reports with the same remedy.

use ic_rows::contents::zone_rows::ZoneRows;
use ic_view::finding::{Issue, tool_argument};
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, Platform};

use super::remedies::MAX_FIXES;
use super::{CONFLICT_GRACE, list, zones};
use crate::analysis::Analysis;

/// The beginning of the keys of these issues.
pub const KEY: &str = "route-twice";

/// Returns an issue for each zone whose duplicates the database has accepted.
pub(super) fn issues(analysis: &Analysis) -> Vec<Issue> {
    let zones = zones::find(analysis, |_, rows| duplicates(rows).next().is_some());
    let issues = zones.iter().filter_map(|zone| {
        let prefixes: Vec<String> = duplicates(analysis.zones.get(&zone.id)?).collect();
        let what = text!("{:name} advertises {} twice", zone.name, named(&prefixes));
        let advice = text!(
            "{} If other zones then still have copies, delete the prefix there with `lr-route-del`, so that they \
             learn it again.",
            remedy(&prefixes)
        );
        let mut issue = zone.critical(FindingKind::OvnIcTooOld, KEY, what, advice);
        issue.effect =
            "Other zones can add copies of such a route to their routers without end.".into();
        issue.evidence =
            "The Route table has identical rows. Schemas from OVN 22.12 on reject them.".into();
        issue.commands = commands(zone.platform, &zone.name, &prefixes);
        issue.grace = CONFLICT_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns the advice for a zone that writes the routes to these prefixes twice.
pub fn remedy(prefixes: &[String]) -> Text {
    text!(
        "The zone probably routes {} to two next hops, which an old ovn-ic cannot advertise. Remove one next hop, or \
         upgrade the zone to OVN 22.12 or later.",
        named(prefixes)
    )
}

/// Returns the commands that show the next hops of these prefixes, and remove one.
pub fn commands(platform: Platform, zone: &str, prefixes: &[String]) -> Vec<Command> {
    let mut commands = platform.nbctl(zone, |nbctl| format!("{nbctl} lr-route-list ROUTER"));
    for prefix in prefixes.iter().take(MAX_FIXES) {
        let remove = |nbctl: &str| {
            format!(
                "{nbctl} lr-route-del ROUTER {} NEXT-HOP",
                tool_argument(prefix)
            )
        };
        commands.extend(platform.nbctl(zone, remove));
    }
    commands
}

fn duplicates(zone: &ZoneRows) -> impl Iterator<Item = String> {
    let prefixes = zone.offer.iter().flat_map(|it| &it.duplicates);
    prefixes.map(ToString::to_string)
}

fn named(prefixes: &[String]) -> Text {
    list(
        Text::new(),
        prefixes.iter().cloned().map(Span::Address),
        "prefixes",
    )
}
