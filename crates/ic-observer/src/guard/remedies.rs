//! The commands that fix the guard's findings.

use ic_addresses::route_prefix;
use ic_guard::rules::{Mode, Rules, is_default_route, missing_placeholders};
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

/// Returns whether a prefix can be added to a zone's rule without overlapping another zone's.
fn is_free(rules: &Rules, zone: &str, prefix: IpNet) -> bool {
    let owners = rules.prefix_owners();
    if is_default_route(&prefix) {
        // Beside other prefixes, it does not own the networks within it.
        return owners.containing(prefix).all(|(owner, _)| owner == zone);
    }
    owners.overlapping(zone, prefix).next().is_none()
}

/// Returns the commands that publish a zone's withheld routes, but none that overlaps another zone's prefixes.
/// `details` is the zone in the view, if it is known.
pub fn for_withheld(zone: &GuardedZone, rules: &Rules, details: Option<&Zone>) -> Vec<Command> {
    let name = rules.present_name(&zone.name);
    let forbidden = zone
        .withheld
        .iter()
        .filter(|it| it.reason != WithheldReason::Limit);
    let mut free: Vec<IpNet> = forbidden
        .filter_map(|it| route_prefix(&it.network))
        .filter(|it| is_free(rules, name, *it))
        .collect();
    let needed = zone.routes + zone.above_limit + free.len();
    if free.iter().any(is_default_route) {
        let present = rules.rule_of(name).map_or(&[][..], |it| &it.prefixes);
        let all = [present, &free].concat();
        let is_added = |it: &IpNet| free.iter().any(|default| default.contains(it));
        free.extend(Vec::from_iter(missing_placeholders(&all).filter(is_added)));
    }
    let free = Vec::from_iter(free.iter().map(IpNet::to_string)).join(",");
    let Some(rule) = &zone.rule else {
        // Removing its rule is how an operator shuts a zone out.
        if rules.mode() == Mode::Enforce {
            return Vec::new();
        }
        let known = details.into_iter().flat_map(known_writers);
        return vec![
            match Vec::from_iter(known.filter_map(|it| address_of(&it.host)))[..] {
                [host] if !free.is_empty() && !rules.uses_certificates() => {
                    zone_command(name, &format!("--from {host} --prefixes {free}"))
                }
                _ => command("guard suggest"),
            },
        ];
    };
    let mut flags = Vec::from_iter((!free.is_empty()).then(|| format!("--add-prefixes {free}")));
    if rule
        .max_prefixes
        .is_some_and(|limit| needed > limit as usize)
    {
        flags.push(format!("--max-prefixes {needed}"));
    }
    Vec::from_iter((!flags.is_empty()).then(|| zone_command(name, &flags.join(" "))))
}
