//! A port that keeps moving between the gateways of its zone.
//!
//! Gateways watch each other with BFD over their tunnel. If only that tunnel fails, each of them claims the port.

use std::collections::BTreeSet;

use ic_view::finding::Issue;
use ic_view::kube_ovn;
use ic_view::text::text;
use ic_view::view::{Command, FindingKind, Zone};
use ovsdb_util::text::shell_word;

use super::disconnected_zones::{self, listed};

/// Maximum number of gateways recorded per period. Further ones are not named.
const MAX_GATEWAYS: usize = 8;

/// The recent gateways of a port, by chassis name.
#[derive(Debug, Default)]
pub struct GatewayMoves {
    last: Option<String>,
    /// The gateways that it has moved to in this period.
    targets: BTreeSet<String>,
    /// The targets of the last whole period.
    rivals: BTreeSet<String>,
}

impl GatewayMoves {
    /// Records the port's gateway after a commit.
    pub fn add(&mut self, chassis: Option<String>) {
        if chassis.is_some() && chassis != self.last {
            if self.targets.len() < MAX_GATEWAYS {
                self.targets.extend(chassis.clone());
            }
            self.last = chassis;
        }
    }

    /// Begins the next period, and returns whether the port has kept moving in this one.
    pub fn end_period(&mut self) -> bool {
        self.rivals = std::mem::take(&mut self.targets);
        // A failover has one target. No rate is required, as `ovn-controller` delays repeated claims.
        self.rivals.len() > 1
    }

    /// Returns the finding, or `None` unless several of these gateways exist in the zone at the same time. Two clusters
    /// with the same name also move the port, but they delete each other's gateways.
    pub fn issue(&self, zone: &Zone, port: &str) -> Option<Issue> {
        let gateways = zone
            .gateways
            .iter()
            .filter(|it| self.rivals.contains(&it.chassis));
        let hosts: Vec<_> = gateways.map(|it| it.host.clone()).collect();
        if hosts.len() < 2 {
            return None;
        }
        // The names in this sentence are part of an acceptance's fingerprint, so use the same ones as for any other
        // loop.
        let what = text!(
            "Port {:name} of {:name} keeps moving between gateways",
            port,
            zone.name
        );
        let remedy = text!(
            "{} take turns claiming the port, which happens when BFD between gateways fails. Check their load and the \
             tunnel between them (UDP 6081 for Geneve). If BFD stays up, find out what is changing the port's gateway \
             priorities.",
            listed(&hosts, |it| text!("{:name}", it), "and")
        );
        let mut issue =
            disconnected_zones::issue(FindingKind::WriteLoop, "loop", zone, what, remedy);
        issue.effect = text!("Other zones keep switching tunnels, and packets can be lost.");
        issue.evidence = text!("The gateway in the port's Port_Binding row keeps changing.");
        for host in &hosts {
            let line = "ovs-appctl bfd/show";
            let on_host = format!("{line}  # on {}", shell_word(host));
            issue.commands.extend(zone.platform.commands(
                [kube_ovn::on_node(&zone.name, host, line)],
                [Command::new(&zone.name, on_host)],
            ));
        }
        Some(issue)
    }
}
