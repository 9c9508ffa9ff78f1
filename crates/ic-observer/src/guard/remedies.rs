//! The commands that fix the guard's findings.

use std::sync::Arc;

use ic_addresses::route_prefix;
use ic_guard::rules::{Mode, Rules};
use ic_view::finding::shell_argument;
use ic_view::view::{Command, GuardedZone, WithheldReason, Zone};
use ipnet::IpNet;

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
        // Removing its rule is how an operator shuts a zone out.
        if rules.mode() == Mode::Enforce {
            return Vec::new();
        }
        let known = zones
            .iter()
            .filter(|it| it.name == name)
            .flat_map(|it| known_writers(it));
        return vec![
            match Vec::from_iter(known.filter_map(|it| address_of(&it.host)))[..] {
                [host] if !free.is_empty() && !uses_certificates(rules) => {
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

/// Returns whether any zone is identified by a certificate.
pub fn uses_certificates(rules: &Rules) -> bool {
    rules
        .zones()
        .values()
        .any(|it| !it.hosts.certificates.is_empty())
}
