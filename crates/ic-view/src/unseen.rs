//! What the rows cannot show, and the two commands that do: `ping`, and a look into the zones.

use ovsdb_util::text::shell_word;

use crate::finding::shell_argument;
use crate::view::{Check, View};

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

/// Returns the check that repeats a command with the databases of two zones.
pub fn look(command: &[&str]) -> Check {
    let words: Vec<String> = command.iter().map(shell_word).collect();
    Check {
        at: String::new(),
        line: format!("ovn-ic-db {} {}", words.join(" "), Check::ZONES),
        question: "learned routes, NAT, policies and ACLs in the zones".to_owned(),
    }
}

/// Returns the checks for `doctor`. Empty unless two zones have ports with gateways.
pub fn checks(view: &View) -> Vec<Check> {
    let mut gateways =
        (view.zones.iter()).filter_map(|zone| zone.ports.iter().find_map(|it| it.gateway.as_ref()));
    match (gateways.next(), gateways.next()) {
        (Some(gateway), Some(_)) => vec![ping(gateway, None), look(&["doctor"])],
        _ => Vec::new(),
    }
}
