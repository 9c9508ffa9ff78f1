//! Collects the [`LossEvidence`].
//!
//! A switch is *lost* if the northbound database lacks it, it has ports now, it has had a datapath since it went missing,
//! and nobody has deleted it here. Without the ports, zones that Kube-OVN has rebuilt would wait for nothing. Without the
//! datapath, so would every zone once a departed one has left its port on a deleted switch.
//!
//! While a host is held for its ID, no ports are needed: the zones that use the switch may be those that have restarted,
//! and they write none.

use std::collections::{BTreeSet, HashMap, HashSet};

use ic_rows::contents::Contents;
use ic_view::view::{Timestamp, Zone};

use super::admission::LossEvidence;
use super::{HoldReport, MAX_HELD_HOSTS, add_switches};
use crate::reports::member::Sighting;
use crate::sessions::presence::Presence;

/// Maximum number of pairs of a host and its zone. At the limit, those of removed zones are forgotten.
const MAX_ZONE_HOSTS: usize = 65_536;

/// What the observer has seen in one tick.
pub(crate) struct LossInput<'a> {
    pub(crate) report: &'a HoldReport,
    pub(crate) contents: &'a Contents,
    pub(crate) has_resuming_host: bool,
    pub(crate) is_northbound_served: bool,
    pub(crate) is_southbound_served: bool,
    pub(crate) has_majority: bool,
    pub(crate) has_earlier_zones: bool,
    pub(crate) zones: &'a [&'a Zone],
    pub(crate) presence: &'a Presence,
    pub(crate) sightings: &'a [Sighting],
}

#[derive(Debug, Default)]
pub(crate) struct LossWatch {
    /// See [`crate::remembered::SavedState::missing_datapaths`]. A zone that is served deletes those rows.
    pub(crate) datapaths: BTreeSet<String>,
    pub(crate) evidence: LossEvidence,
    /// Each host with a zone that has run there. Kube-OVN removes a zone before it starts the zone's next `ovn-ic`.
    zone_hosts: BTreeSet<(String, String)>,
}

impl LossWatch {
    pub(crate) fn update(&mut self, now: Timestamp, input: &LossInput<'_>) {
        self.note_datapaths(input.contents);
        self.datapaths
            .retain(|it| input.report.misses(input.contents, it));
        let lost = self.lost(input.report, input.contents, input.has_resuming_host);
        let evidence = &mut self.evidence;
        evidence.time = now;
        evidence.is_northbound_served = input.is_northbound_served;
        evidence.is_southbound_served = input.is_southbound_served;
        evidence.has_majority = input.has_majority;
        evidence.has_earlier_zones = input.has_earlier_zones;
        // A router without ports has no name in the southbound database.
        evidence.is_switch_lost =
            !lost.is_empty() || input.has_resuming_host && input.contents.switches.lacks_router();
        evidence.unaffected_hosts.clear();
        // A sound server should not pay for this.
        let is_watching = evidence.is_switch_lost || input.report.phase.is_new();
        if is_watching {
            add_contacts(&mut evidence.first_contacts, input.sightings);
        } else {
            evidence.first_contacts.clear();
        }
        if is_watching || !input.report.held.is_empty() {
            self.update_hosts(input, &lost);
        }
    }

    pub(crate) fn note_datapaths(&mut self, contents: &Contents) {
        let names = contents.missing_switches().map(|it| it.0);
        let names = names.filter(|it| has_datapath(contents, it));
        add_switches(&mut self.datapaths, names.map(str::to_owned));
    }

    /// Returns the names of the lost switches.
    pub(crate) fn lost(
        &self,
        report: &HoldReport,
        contents: &Contents,
        has_resuming_host: bool,
    ) -> BTreeSet<String> {
        let mut lost = BTreeSet::new();
        if has_resuming_host {
            lost.clone_from(&self.datapaths);
        }
        for (name, ports) in contents.missing_switches() {
            let has_had_datapath = self.datapaths.contains(name) || has_datapath(contents, name);
            if has_had_datapath && (ports > 0 || has_resuming_host) {
                lost.insert(name.to_owned());
            }
        }
        lost.retain(|it| report.misses(contents, it));
        lost
    }

    fn update_hosts(&mut self, input: &LossInput<'_>, lost: &BTreeSet<String>) {
        if self.zone_hosts.len() >= MAX_ZONE_HOSTS {
            self.zone_hosts.clear();
        }
        let (mut affected_zones, mut affected_hosts) = (HashSet::new(), HashSet::new());
        for zone in input.zones {
            let presence = input.presence.get(&zone.name);
            let tunnels = zone.gateways.iter().flat_map(|it| &it.addresses);
            let hosts = presence.iter().flat_map(|it| &it.hosts).chain(tunnels);
            self.zone_hosts
                .extend(hosts.map(|host| (host.clone(), zone.name.clone())));
            if zone
                .ports
                .iter()
                .any(|it| lost.contains(it.switch.as_str()))
            {
                affected_zones.insert(&zone.name);
                // The zone may share one of these with another, as behind NAT. But once a stray zone has left its known
                // host, any spare session counts for it, and that must not stop a served host.
                let is_located = presence.is_some_and(|presence| !presence.hosts.is_empty());
                let is_spared =
                    |host: &String| is_located && input.report.served_hosts.contains(host);
                let counted = presence.iter().flat_map(|it| &it.counted_hosts);
                affected_hosts.extend(counted.filter(|host| !is_spared(host)));
            }
        }
        let affected = self
            .zone_hosts
            .iter()
            .filter(|it| affected_zones.contains(&it.1));
        affected_hosts.extend(affected.map(|it| &it.0));
        let hosts = self.zone_hosts.iter().map(|it| &it.0);
        // Such a host may run a standby, whose zone is unknown.
        self.evidence.unaffected_hosts = hosts
            .chain(&input.report.served_hosts)
            .filter(|it| !affected_hosts.contains(it))
            .cloned()
            .collect();
    }
}

fn has_datapath(contents: &Contents, name: &str) -> bool {
    let switches = &contents.switches;
    // The datapath of a router has no name.
    switches.datapaths(name).next().is_some()
        || switches.has_router_ports(name) && switches.lacks_router()
}

fn add_contacts(contacts: &mut HashMap<String, Timestamp>, sightings: &[Sighting]) {
    for sighting in sightings {
        let Some(since) = sighting.connected_since else {
            continue;
        };
        if let Some(first) = contacts.get_mut(&sighting.host) {
            *first = since.min(*first);
        } else if contacts.len() < MAX_HELD_HOSTS {
            contacts.insert(sighting.host.clone(), since);
        }
    }
}
