//! Suggests checks for problems that the rows cannot show: `ping`, and commands that read the zones' own databases.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ovsdb_util::text::shell_word;

use crate::finding::shell_argument;
use crate::kube_ovn;
use crate::view::{Check, GuardView, Platform, View, Zone};

/// Maximum number of gateways on which `ping` is suggested. The last suggestion says that there are more.
const MAX_PINGS: usize = 8;

/// The flags that stand for the TLS files of a zone's `ovn-ic`.
const KEY_FLAGS: &str = "-p ZONE_KEY -c ZONE_CERT -C CA_CERT";

/// Adds the TLS flags to the checks that run in a zone whose rule has a certificate. Other zones may have no keys.
pub fn add_key_flags(checks: &mut [Check], guard: Option<&GuardView>, zones: &[Arc<Zone>]) {
    let has_certificate = |zone: &Arc<Zone>| {
        guard.iter().flat_map(|it| &it.zones).any(|guarded| {
            guarded.rule.as_ref().is_some_and(|rule| {
                (guarded.name == zone.name || rule.former_names.contains(&zone.name))
                    && !rule.hosts.certificates.is_empty()
            })
        })
    };
    let server = format!("--host {}", Check::SERVER);
    for check in checks.iter_mut().filter(|it| !it.line.contains(KEY_FLAGS)) {
        let is_there = |zone: &&Arc<Zone>| {
            zone.name == check.at || zone.gateways.iter().any(|it| it.host == check.at)
        };
        if zones.iter().filter(is_there).any(has_certificate) {
            check.line = check
                .line
                .replacen(&server, &format!("{server} {KEY_FLAGS}"), 1);
        }
    }
}

/// Returns the check of the tunnels from a gateway to one zone, or to all. A gateway is rarely a node, so the command
/// needs the address of a server, which the rows lack.
pub fn ping(gateway: &str, zone: Option<&str>) -> Check {
    let zone = zone.map(|it| format!(" {}", shell_argument(it)));
    Check {
        at: gateway.to_owned(),
        line: format!(
            "ovn-ic-db ping --host {}{}",
            Check::SERVER,
            zone.unwrap_or_default()
        ),
        question: "firewalls, hosts that are down, and the MTU".to_owned(),
    }
}

/// Returns the first of these checks of tunnels, each once. Each gateway needs its own, as `ping` only tries the ports
/// that are bound to its host, and bypasses that host's firewall.
pub fn distinct(pings: impl IntoIterator<Item = Check>) -> Vec<Check> {
    let mut checks: Vec<Check> = Vec::new();
    for check in pings {
        if checks.contains(&check) {
            continue;
        }
        if let Some(last) = checks.get_mut(MAX_PINGS - 1) {
            last.question = "the same check; repeat it on every other active gateway".to_owned();
            break;
        }
        checks.push(check);
    }
    checks
}

/// Returns a subcommand and its names with flags. Names that look like flags have to follow them.
fn with_flags(command: &[&str], flags: &str) -> String {
    let mut words: Vec<String> = command.iter().map(shell_word).collect();
    if command.iter().any(|it| it.starts_with('-')) {
        words.insert(1, format!("{flags} --"));
    } else {
        words.push(flags.to_owned());
    }
    words.join(" ")
}

/// Returns the command that traces from the router on a transit switch.
pub fn trace_on_switch(from: &str, to: &str, switch: &str) -> String {
    let arguments = with_flags(&["trace", from, to], &switch_flag(switch));
    format!("ovn-ic-db {arguments}")
}

/// Adds a transit switch to a command line, if that runs `trace` without one.
pub fn add_switch(line: &mut String, switch: &str) {
    let (command, flag) = ("ovn-ic-db trace ", switch_flag(switch));
    if !line.contains(&flag) {
        *line = line.replacen(command, &format!("{command}{flag} "), 1);
    }
}

/// Returns `--switch` with a name, as words of a shell.
pub fn switch_flag(switch: &str) -> String {
    // A value that looks like a flag must be joined to its own.
    let separator = if switch.starts_with('-') { '=' } else { ' ' };
    format!("--switch{separator}{}", shell_word(switch))
}

/// Returns the check that repeats a command with the databases of two zones.
pub fn zone_check(command: &[&str]) -> Check {
    Check {
        at: String::new(),
        line: format!("ovn-ic-db {}", with_flags(command, Check::ZONES)),
        question: "learned routes, NAT, policies and ACLs in the zones".to_owned(),
    }
}

/// Returns the check that repeats a command next to a zone's databases, where the `ovn-trace` of its release is.
pub fn local_zone_check(zone: &str, platform: Platform, command: &[&str]) -> Check {
    let flags = format!(
        "--host {} --zone-nb unix:/var/run/ovn/ovnnb_db.sock --zone-sb unix:/var/run/ovn/ovnsb_db.sock",
        Check::SERVER
    );
    let arguments = with_flags(command, &flags);
    Check {
        at: zone.to_owned(),
        line: if platform == Platform::KubeOvn {
            kube_ovn::run_in_central(&arguments)
        } else {
            format!("ovn-ic-db {arguments}")
        },
        question: "NAT, policies and ACLs, with the zone's own ovn-trace".to_owned(),
    }
}

/// Returns the checks for `doctor`. Empty unless two zones have ports with gateways. Tunnels that a publisher tests
/// need none.
pub fn checks(view: &View) -> Vec<Check> {
    if let Some(excerpt) = &view.excerpt {
        return excerpt.checks.clone();
    }
    let zones = view
        .zones
        .iter()
        .filter(|zone| zone.ports.iter().any(|it| it.gateway.is_some()));
    if zones.clone().nth(1).is_none() {
        return Vec::new();
    }
    let tested = view.tunnels.iter().flat_map(|it| &it.zones);
    let tested = tested.filter(|it| it.counts.tested() > 0);
    let publishers: HashSet<(&String, &String)> = tested
        .flat_map(|zone| zone.publishers.iter().map(|host| (&zone.zone, host)))
        .collect();
    let ports = zones.flat_map(|zone| zone.ports.iter().map(|port| (&zone.name, port)));
    let ports = ports.filter_map(|(zone, port)| Some((zone, port.gateway.as_ref()?, &port.switch)));
    let unwatched = ports.filter(|(zone, gateway, _)| !publishers.contains(&(*zone, *gateway)));
    // An echo passes a tunnel in both directions, so a publisher at either end covers it.
    let mut zones_on: HashMap<&String, HashSet<&String>> = HashMap::new();
    for (zone, _, switch) in unwatched.clone() {
        zones_on.entry(switch).or_default().insert(zone);
    }
    let untested =
        unwatched.filter(|(_, _, switch)| publishers.is_empty() || zones_on[switch].len() > 1);
    let mut checks = distinct(untested.map(|(_, gateway, _)| ping(gateway, None)));
    checks.push(zone_check(&["doctor"]));
    checks
}
