//! Finds switches and routers of a zone that lack their tunnel keys.
//!
//! A packet in a tunnel names its switch or router by that key. `ovn-ic` requests the same key in all zones for each
//! transit switch and router, and `ovn-northd` chooses those of all others from a limited range.

use std::collections::HashSet;

use ic_view::finding::tool_argument;
use ic_view::format::count;
use ic_view::text::{Text, text};
use ic_view::view::FindingKind;
use ovsdb::json::Json;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::tables::{is_on, options, string};
use crate::zone::Zone;

/// Maximum number of switches or routers in a finding or its command. The next run names the others.
const MAX_NAMED: usize = 50;
/// The highest limit of keys that is due to VXLAN, or to the option that announces it.
const MAX_VXLAN_KEY: usize = 4095;
/// The share of a zone's keys, in percent, from which on a note names the limit.
const NOTED_PERCENT: usize = 90;

/// A zone's copy of a transit switch or router.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TransitCopy {
    is_router: bool,
    name: String,
    /// The key that it requests, if any.
    key: Option<i64>,
    /// The value of `ic-vxlan_mode`. `None` if it lacks that option.
    vxlan_mode: Option<bool>,
    /// Whether the row has changed between two readings.
    is_changing: bool,
}

impl TransitCopy {
    /// Returns the copies among the rows of a zone's switches and routers, sorted.
    pub(crate) fn read_all(switches: Json<'_>, routers: Json<'_>) -> Vec<TransitCopy> {
        let mut copies = Vec::new();
        for (rows, column, mark, is_router) in [
            (switches, "other_config", "interconn-ts", false),
            (routers, "options", "interconn-tr", true),
        ] {
            for row in rows.elements() {
                let options = options(row, column);
                if options.contains_key(mark) {
                    let has_mode = options.contains_key("ic-vxlan_mode");
                    copies.push(TransitCopy {
                        is_router,
                        name: string(row, "name"),
                        key: options
                            .get("requested-tnl-key")
                            .and_then(|key| key.parse().ok()),
                        vxlan_mode: has_mode.then(|| is_on(&options, "ic-vxlan_mode")),
                        is_changing: false,
                    });
                }
            }
        }
        copies.sort();
        copies
    }
}

impl Evidence {
    /// Returns the fault of all transit switches and routers whose copies in a zone lack their keys.
    pub(crate) fn missing_keys(&self, zone: &Zone) -> Option<Fault> {
        let copies = zone.transit_copies.iter();
        let mut lacking: Vec<_> = copies
            .filter(|copy| self.is_switch_without_key(copy))
            .collect();
        lacking.extend(self.routers_without_key(zone));
        self.key_fault(zone, &lacking)
    }

    /// Returns the same for one transit switch.
    pub(crate) fn missing_key(&self, zone: &Zone, switch: &str) -> Option<Fault> {
        let mut copies = zone.transit_copies.iter();
        let copy = copies.find(|copy| copy.name == switch && self.is_switch_without_key(copy))?;
        self.key_fault(zone, &[copy])
    }

    /// A switch without a datapath in the interconnection has no key to copy, and the server has a finding for it.
    fn is_switch_without_key(&self, copy: &TransitCopy) -> bool {
        let key = self.interconnection.switch_keys.get(&copy.name);
        !copy.is_router && !copy.is_changing && key.is_some_and(|key| copy.key != Some(*key))
    }

    /// Returns the routers that have none of the routers' keys, unless the zone has copied all of those.
    fn routers_without_key<'a>(&self, zone: &'a Zone) -> Vec<&'a TransitCopy> {
        let keys = &self.interconnection.router_keys;
        let routers = zone.transit_copies.iter().filter(|copy| copy.is_router);
        let copied: HashSet<i64> = routers.clone().filter_map(|copy| copy.key).collect();
        if keys.is_subset(&copied) {
            return Vec::new();
        }
        routers
            .filter(|copy| !copy.is_changing && copy.key.is_none_or(|key| !keys.contains(&key)))
            .collect()
    }

    fn key_fault(&self, zone: &Zone, copies: &[&TransitCopy]) -> Option<Fault> {
        let named = &copies[..copies.len().min(MAX_NAMED)];
        let what = match copies {
            [] => return None,
            [copy] => text!(
                "transit {} {:name} lacks the tunnel key that the other zones use for it",
                if copy.is_router { "router" } else { "switch" },
                copy.name
            ),
            _ => {
                let names = named.iter().map(|copy| text!("{:name}", copy.name));
                let rest = copies.len() - named.len();
                let more = (rest > 0).then(|| text!("{} more", rest));
                text!(
                    "{} lack the tunnel keys that the other zones use for them",
                    Text::new().with_list(names.chain(more), "and")
                )
            }
        };
        let remedy = text!(
            "Without that key, no packet passes between the zones. Restart the `ovn-ic` of {:name}, or set the key by \
             hand: from OVN 26.09 on, it can miss the key of a new switch or router.",
            zone.name
        );
        let switches = named.iter().filter(|copy| !copy.is_router);
        let settings = switches.filter_map(|copy| {
            let key = self.interconnection.switch_keys.get(&copy.name)?;
            let name = tool_argument(&copy.name);
            Some(format!(
                "set Logical_Switch {name} other_config:requested-tnl-key={key}"
            ))
        });
        let mut fault = Fault::new(Kind::MissingKey, &zone.name, what, remedy);
        fault.nbctl = in_one_command(settings);
        Some(fault)
    }
}

impl Zone {
    /// Disregards the copies that are new or have changed since an earlier reading.
    pub(crate) fn ignore_key_changes_since(&mut self, earlier: &Zone) {
        for copy in &mut self.transit_copies {
            copy.is_changing = earlier.transit_copies.binary_search(copy).is_err();
        }
    }

    /// Returns the fault of a zone that has used all of its keys, and has a switch or router without a datapath.
    ///
    /// The number of rows does not tell that: those from before the first transit switch can keep higher keys.
    pub(crate) fn out_of_keys(&self) -> Option<Fault> {
        let limit = self.key_limit()?;
        let keys = &self.southbound.datapath_keys;
        let is_local = |key: &&i64| usize::try_from(**key).is_ok_and(|key| key <= limit);
        if keys.iter().filter(is_local).count() < limit || keys.len() >= self.datapaths_needed() {
            return None;
        }
        let what = text!(
            "a switch or router does not work, because OVN's limit of {} switches and routers is reached",
            count(limit as u64)
        );
        let mut fault = Fault::new(Kind::OutOfKeys, &self.name, what, self.key_limit_remedy());
        let removals = self.needless_vxlan_modes().take(MAX_NAMED).map(|copy| {
            let name = tool_argument(&copy.name);
            format!("remove Logical_Switch {name} other_config ic-vxlan_mode")
        });
        fault.nbctl = in_one_command(removals);
        if self.has_transit_port_without_router() {
            fault.symptoms = &[
                FindingKind::NoGateway,
                FindingKind::NoPort,
                FindingKind::NoSubnet,
            ];
        }
        Some(fault)
    }

    /// Returns a note if the zone is near its limit, and has no fault for it.
    pub(crate) fn few_keys_left(&self) -> Option<Text> {
        let limit = self.key_limit()?;
        let own = self
            .datapaths_needed()
            .saturating_sub(self.transit_copies.len());
        if own * 100 < limit * NOTED_PERCENT || self.out_of_keys().is_some() {
            return None;
        }
        Some(text!(
            "{:name} has {} switches and routers of its own, and OVN's limit there is {}. {}",
            self.name,
            count(own as u64),
            count(limit as u64),
            self.key_limit_remedy()
        ))
    }

    /// Returns the highest key that `ovn-northd` chooses, if it is low enough to matter.
    fn key_limit(&self) -> Option<usize> {
        let limit = self.options.get("max_tunid")?.parse().ok()?;
        (1..=MAX_VXLAN_KEY).contains(&limit).then_some(limit)
    }

    /// A disabled router gets no datapath.
    fn datapaths_needed(&self) -> usize {
        let routers = self.routers.iter().filter(|router| !router.is_disabled);
        self.switches.len() + routers.count()
    }

    /// Returns the switches with `ic-vxlan_mode=false`. From OVN 25.03 to 26.09, `ovn-northd` takes that for `true`.
    fn needless_vxlan_modes(&self) -> impl Iterator<Item = &TransitCopy> {
        let copies = self.transit_copies.iter();
        copies.filter(|copy| copy.vxlan_mode == Some(false))
    }

    fn key_limit_remedy(&self) -> Text {
        if self.needless_vxlan_modes().next().is_none() {
            return "The limit comes with VXLAN. Use Geneve, or delete switches or routers.".into();
        }
        text!(
            "From OVN 25.03 to 26.09, any transit switch causes this limit. Remove `other_config:ic-vxlan_mode` from \
             each transit switch in {:name}, and later from each new one. Then run \
             `ovn-appctl -t ovn-northd inc-engine/recompute` there, or restart `ovn-northd`.",
            self.name
        )
    }

    /// Returns whether a router on a transit switch is among those without a datapath.
    fn has_transit_port_without_router(&self) -> bool {
        let transit: HashSet<&String> = self.transit_copies.iter().map(|copy| &copy.name).collect();
        self.router_ports().any(|(router, port)| {
            let switch = port.switch.and_then(|place| self.switches.get(place));
            switch.is_some_and(|name| transit.contains(name))
                && !router.is_disabled
                && !self.southbound.has_binding(&port.name)
        })
    }
}

/// Joins commands of `ovn-nbctl`. Returns `None` if there are none.
fn in_one_command(commands: impl Iterator<Item = String>) -> Option<String> {
    let commands: Vec<String> = commands.collect();
    (!commands.is_empty()).then(|| commands.join(" -- "))
}
