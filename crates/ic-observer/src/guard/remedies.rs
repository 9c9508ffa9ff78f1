//! The commands that fix the guard's findings.

use std::sync::Arc;

use ic_addresses::route_prefix;
use ic_guard::rules::{Rules, renewable_name, typed};
use ic_view::finding::shell_argument;
use ic_view::view::{Command, Connection, GuardedZone, Refusal, RefusalKind, WithheldReason, Zone};
use ipnet::IpNet;
use ovsdb_util::text::shell_word;

use super::refusals::inserted_switch;
use crate::renaming::rename_commands;
use crate::reports::guard::{address_of, known_writers};

pub fn command(line: impl Into<String>) -> Command {
    Command::new("", format!("ovn-ic-db {}", line.into()))
}

/// Returns `guard zone` with flags. A name that looks like a flag has to follow them.
pub fn zone_command(zone: &str, flags: &str) -> Command {
    command(if zone.starts_with('-') {
        format!("guard zone {flags} {}", shell_argument(zone))
    } else {
        format!("guard zone {} {flags}", shell_argument(zone))
    })
}

/// Returns the commands that publish a zone's withheld routes, but none that overlaps another zone's prefixes.
pub fn for_withheld(zone: &GuardedZone, rules: &Rules, zones: &[Arc<Zone>]) -> Vec<Command> {
    let name = rules.present_name(&zone.name);
    let is_free = |prefix: &IpNet| {
        let others = rules.zones().iter().filter(|(other, _)| *other != name);
        let mut taken = others.flat_map(|(_, rule)| &rule.prefixes);
        !taken.any(|it| it.contains(prefix) || prefix.contains(it))
    };
    let forbidden = zone
        .withheld
        .iter()
        .filter(|it| it.reason != WithheldReason::Limit);
    let free = forbidden
        .filter_map(|it| route_prefix(&it.network))
        .filter(is_free);
    let free = free.map(|it| it.to_string()).collect::<Vec<_>>().join(",");
    let Some(rule) = &zone.rule else {
        let known = zones
            .iter()
            .filter(|it| it.name == name)
            .flat_map(|it| known_writers(it));
        return vec![
            match Vec::from_iter(known.filter_map(|it| address_of(&it.host)))[..] {
                [host] if !free.is_empty() => {
                    zone_command(name, &format!("--from {host} --prefixes {free}"))
                }
                _ => command("guard suggest"),
            },
        ];
    };
    let mut flags = Vec::from_iter((!free.is_empty()).then(|| format!("--add-prefixes {free}")));
    let needed = zone.routes + zone.above_limit + free.split_terminator(',').count();
    if rule
        .max_prefixes
        .is_some_and(|limit| needed > limit as usize)
    {
        flags.push(format!("--max-prefixes {needed}"));
    }
    Vec::from_iter((!flags.is_empty()).then(|| zone_command(name, &flags.join(" "))))
}

/// Detects a renamed zone: returns the old and new names if a zone's host writes under a name that no zone or rule has.
pub fn renaming<'a>(
    refusal: &'a Refusal,
    rules: &Rules,
    zones: &[Arc<Zone>],
) -> Option<(&'a str, &'a str)> {
    let ([old], Some(new)) = (&refusal.zones[..], &refusal.owner) else {
        return None;
    };
    let is_known =
        rules.rule_of(new).is_some() || refusal.enforced && zones.iter().any(|it| it.name == *new);
    (!is_known && !new.is_empty()).then_some((old, new))
}

/// Returns whether `guard` takes a zone's name as it is, which it always does if it knows the zone.
fn can_name(zone: &str, rules: &Rules, zones: &[Arc<Zone>]) -> bool {
    (typed::is_name(zone) && typed::is_whole(zone))
        || rules.zones().contains_key(zone)
        || zones.iter().any(|it| it.name == zone)
}

/// Returns the commands that end a refusal. Empty if no flag can express a name.
pub fn for_refusal(refusal: &Refusal, rules: &Rules, zones: &[Arc<Zone>]) -> Vec<Command> {
    let host = shell_word(&refusal.host);
    if let Some((old, new)) = renaming(refusal, rules, zones) {
        let end = if old.starts_with('-') || new.starts_with('-') {
            "-- "
        } else {
            ""
        };
        if !can_name(new, rules, zones) {
            return Vec::new();
        }
        return vec![command(format!(
            "guard rename {end}{} {}",
            shell_word(old),
            shell_word(new)
        ))];
    }
    let is_connected = |zone: &Zone| matches!(zone.connection, Connection::Connected { .. });
    let add_host = |zone: &str| {
        let rule = rules.rule_of(zone);
        let has_names = rule.is_some_and(|it| !it.hosts.certificates.is_empty());
        let flags = match (&refusal.certificate, rule) {
            (Some(name), _) if has_names => {
                let name = renewable_name(name).unwrap_or_else(|| name.clone());
                // A certificate must not bring its own wildcard into a rule.
                let has_wildcard = refusal.certificate.iter().any(|it| it.ends_with(" id:*"));
                if has_wildcard || !typed::is_common_name(&name) {
                    return Vec::new();
                }
                format!("--add-certificate={}", shell_word(name))
            }
            (_, Some(_)) => format!("--add-from {host}"),
            (_, None) => format!("--from {host}"),
        };
        let zone = rules.present_name(zone);
        Vec::from_iter(can_name(zone, rules, zones).then(|| zone_command(zone, &flags)))
    };
    match (refusal.kind, &refusal.owner, &refusal.zones[..]) {
        // A zone that dials the wrong ports must not get the rights of a member.
        (RefusalKind::Raft, _, [_, ..]) => Vec::new(),
        (RefusalKind::Raft, ..) => vec![command(format!("cluster add {host}"))],
        (RefusalKind::Connection, ..) => {
            let name = refusal
                .certificate
                .as_ref()
                .and_then(|it| it.split(" id:").next());
            let is_its_host = |zone: &&Arc<Zone>| {
                let gateways = zone.gateways.iter().flat_map(|it| &it.addresses);
                let mut hosts = gateways.chain(zone.writers.iter().map(|it| &it.host));
                name == Some(&zone.name) || hosts.any(|it| *it == refusal.host)
            };
            let owners: Vec<_> = zones.iter().filter(is_its_host).collect();
            let away: Vec<_> = zones.iter().filter(|it| !is_connected(it)).collect();
            match (&owners[..], &away[..]) {
                ([zone], _) | ([], [zone]) => add_host(&zone.name),
                ([], []) => vec![command(format!(
                    "guard zone NAME --from {host}  # a new zone"
                ))],
                _ => vec![command(format!(
                    "guard zone NAME --add-from {host}  # the zone that runs there"
                ))],
            }
        }
        // The zone is connected from elsewhere, so this host has copied its name.
        (_, Some(owner), [own]) if zones.iter().any(|it| it.name == *owner && is_connected(it)) => {
            let original = zones.iter().filter(|it| it.name == *owner);
            original
                .flat_map(|it| rename_commands(it, &refusal.host, Some(own)))
                .collect()
        }
        (_, Some(owner), _) => add_host(owner),
        (_, None, [own]) => {
            let allow = |name| zone_command(own, &format!("--add-switches={}", shell_word(name)));
            let switch =
                inserted_switch(refusal).filter(|it| typed::is_switch(it) && typed::is_whole(it));
            Vec::from_iter(switch.map(allow))
        }
        (_, None, []) => vec![command(format!("guard operator --from {host}"))],
        _ => Vec::new(),
    }
}
