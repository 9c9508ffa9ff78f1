//! Subnets of different zones that overlap.

use std::collections::{BTreeMap, BTreeSet};

use super::named_zones::{NamedZone, names, zones_key};
use super::{CONFLICT_GRACE, by_owners, list};
use crate::contents::Contents;
use crate::contents::network::Network;
use crate::contents::overlaps::Overlap;
use crate::finding::{Issue, column_argument};
use crate::input::RowId;
use crate::text::{Span, Text};
use crate::view::{Command, FindingKind, Severity, Subject};

/// Maximum number of subnets that an issue marks. Each zone has at least one.
const MAX_SUBNETS: usize = 1000;

/// The overlaps that have the same outermost network, over different transit switches.
type SameNetwork<'a> = Vec<&'a Overlap>;

/// Returns an issue for each group of zones whose subnets overlap.
pub fn subnet_overlaps(contents: &Contents) -> Vec<Issue> {
    let mut networks: BTreeMap<&Network, SameNetwork> = BTreeMap::new();
    for overlap in contents.networks.overlaps() {
        networks.entry(&overlap.network).or_default().push(overlap);
    }
    let groups = by_owners(networks.into_values().map(|overlaps| {
        let zones = match &overlaps[..] {
            [overlap] => overlap.zones.keys().copied().collect(),
            _ => {
                let zones = overlaps.iter().flat_map(|overlap| overlap.zones.keys());
                let zones: BTreeSet<RowId> = zones.copied().collect();
                zones.into_iter().collect()
            }
        };
        (overlaps, zones)
    }));
    let mut issues: Vec<(&Network, Issue)> = groups
        .into_iter()
        .filter_map(|(zones, overlaps)| {
            let zones = NamedZone::sorted(contents, zones);
            let has_others = contents.zone_names.len() > zones.len();
            let first = overlaps.first()?.first()?;
            Some((&first.network, issue(&zones, &overlaps, first, has_others)))
        })
        .collect();
    issues.sort_by(|a, b| a.0.cmp(b.0).then_with(|| a.1.key.cmp(&b.1.key)));
    issues.into_iter().map(|(_, issue)| issue).collect()
}

fn issue(
    zones: &[NamedZone],
    overlaps: &[SameNetwork],
    first: &Overlap,
    has_others: bool,
) -> Issue {
    let inner = overlaps
        .iter()
        .flatten()
        .filter(|overlap| overlap.has_inner)
        .find_map(|overlap| Inner::find(overlap, zones));
    let mut issue = match &inner {
        Some(inner) => inner.issue(zones),
        None => same_subnets(zones, overlaps, has_others),
    };
    issue.key = zones_key("overlap", zones, &first.network);
    issue.grace = CONFLICT_GRACE;
    let max_subnets = (MAX_SUBNETS / zones.len().max(1)).max(1);
    issue.subjects = zones
        .iter()
        .flat_map(|zone| {
            let networks = overlaps
                .iter()
                .flatten()
                .filter_map(|o| o.zones.get(&zone.id));
            let networks = networks.flatten();
            // The same network can be advertised over several switches.
            let networks: BTreeSet<&Network> = networks.take(max_subnets).collect();
            networks.into_iter().map(|network| Subject::Subnet {
                zone: zone.name.clone(),
                network: network.to_string(),
            })
        })
        .collect();
    issue
}

/// A subnet that lies within one of another zone.
struct Inner<'a> {
    network: &'a Network,
    zone: &'a NamedZone,
    outer: &'a Network,
    outer_zone: &'a NamedZone,
}

impl<'a> Inner<'a> {
    /// Returns the first such subnet. `None` if all are the same.
    fn find(overlap: &'a Overlap, zones: &'a [NamedZone]) -> Option<Inner<'a>> {
        zones.iter().find_map(|zone| {
            let networks = overlap.zones.get(&zone.id)?;
            let network = networks.iter().find(|n| **n != overlap.network)?;
            let is_other =
                |other: &&NamedZone| other.id != zone.id && overlap.outer_zones.contains(&other.id);
            Some(Inner {
                network,
                zone,
                outer: &overlap.network,
                outer_zone: zones.iter().find(is_other)?,
            })
        })
    }

    fn issue(&self, zones: &[NamedZone]) -> Issue {
        let Inner {
            network,
            zone,
            outer,
            outer_zone,
        } = self;
        // One subnet that contains those of several zones is easier to change than these.
        let (changed, changed_network) = match zones.len() {
            2 => (zone, network),
            _ => (outer_zone, outer),
        };
        let remedy = Text::from("Give ").name(&changed.name);
        let remedy = remedy.plain(" another subnet, or ");
        let mut issue = Issue::new(
            FindingKind::SubnetOverlap,
            Severity::Critical,
            String::new(),
            names(Text::from("Subnets of "), zones).plain(" overlap"),
            hide_subnet(remedy, changed, "this one"),
        );
        issue.evidence = Text::new()
            .address(network.to_string())
            .plain(" of ")
            .name(&zone.name)
            .plain(" lies within ")
            .address(outer.to_string())
            .plain(" of ")
            .name(&outer_zone.name)
            .plain(", and the longer prefix wins.");
        issue.evidence = match zones.len().saturating_sub(2) {
            0 => issue.evidence,
            1 => issue.evidence.plain(" 1 more zone has a subnet there."),
            more => issue
                .evidence
                .plain(format!(" {more} more zones have subnets there.")),
        };
        issue.effect = Text::from("Traffic to ")
            .address(network.to_string())
            .plain(" is sent to ")
            .name(&zone.name)
            .plain(", even from ")
            .name(&outer_zone.name)
            .plain("’s own subnets.");
        issue.commands = commands(changed, changed_network);
        issue
    }
}

/// Returns an issue about zones that advertise the same subnets.
fn same_subnets(zones: &[NamedZone], overlaps: &[SameNetwork], has_others: bool) -> Issue {
    let networks: Vec<&Network> = overlaps.iter().flatten().map(|o| &o.network).collect();
    let mut shown: Vec<Span> = networks
        .iter()
        .map(|n| Span::Address(n.to_string()))
        .collect();
    shown.dedup();
    let is_pair = zones.len() == 2;
    let advertise = if is_pair {
        " both advertise "
    } else {
        " advertise "
    };
    let what = list(
        names(Text::new(), zones).plain(advertise),
        shown.into_iter(),
        "subnets",
    );
    let remedy = Text::from(if is_pair {
        "Give one of them another subnet, or "
    } else {
        "Give all but one of them another subnet, or "
    });
    let last = zones.last();
    let mut issue = Issue::new(
        FindingKind::SubnetOverlap,
        Severity::Critical,
        String::new(),
        what,
        last.map_or_else(Text::new, |zone| hide_subnet(remedy, zone, "it")),
    );
    issue.evidence = Text::from(if is_pair {
        "Both routes have the same prefix, so zones that learn both use them in equal parts (ECMP)."
    } else {
        "All routes have the same prefix, so zones that learn them use them in equal parts (ECMP)."
    });
    issue.effect = match zones {
        [a, b] if has_others => Text::from("Other zones send half of the connections to ")
            .name(&a.name)
            .plain(" and half to ")
            .name(&b.name)
            .plain("."),
        _ if has_others => Text::from("Other zones spread the connections over all of them."),
        _ => Text::from("They do not reach each other there."),
    };
    if let (Some(zone), Some(network)) = (last, networks.first()) {
        issue.commands = commands(zone, network);
    }
    issue
}

/// Appends how a zone does not advertise a subnet.
fn hide_subnet(text: Text, zone: &NamedZone, subnet: &str) -> Text {
    if zone.is_plain_ovn {
        return text
            .plain(format!("exclude {subnet} with "))
            .code("ic-route-blacklist")
            .plain(".");
    }
    text.plain("set ")
        .code("disableInterConnection: true")
        .plain(format!(" on {subnet}."))
}

fn commands(zone: &NamedZone, network: &Network) -> Vec<Command> {
    if zone.is_plain_ovn {
        let option = column_argument("options:ic-route-blacklist", &network.to_string());
        let set = format!("ovn-nbctl set NB_Global . {option}  # and what it has already");
        return vec![
            zone.command("ovn-nbctl get NB_Global . options"),
            zone.command(set),
        ];
    }
    let commands = ["kubectl get subnet", "kubectl edit subnet NAME"];
    commands.map(|line| zone.command(line)).into()
}
