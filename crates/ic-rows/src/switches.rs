//! The transit switches of both databases.

use std::collections::{BTreeMap, BTreeSet};

use ic_addresses::parse_subnet;
use ic_view::name_order::compare_names;
use ic_view::view::{Platform, Switch};
use ipnet::IpNet;
use ovsdb::Uuid;

use crate::claims::count;
use crate::contents::platforms::{after_switch, has_random_mac};
use crate::network::Network;
use crate::row::RowId;

/// Namespace of the UUIDs that are derived from the names of switches. It must never change.
const UUID_NAMESPACE: Uuid = Uuid::from_u128(0x5d0c_7a3e_91b4_4c57_a2f6_1e8b_6645_6646);

/// Returns the UUID of the switch that a server generates under a name.
pub fn generated_uuid(name: &str) -> Uuid {
    Uuid::new_v5(&UUID_NAMESPACE, name.as_bytes())
}

/// Transit switches and routers, and what belongs to them in the southbound database.
#[derive(Debug, Default)]
pub struct Switches {
    switches: BTreeMap<String, SwitchRows>,
    /// The routers of the northbound database.
    routers: BTreeSet<(String, RowId)>,
    /// The switches and routers of the northbound database that have the key that protects them.
    protected: BTreeSet<RowId>,
    /// The routers' datapaths, which have no names, each after the northbound row that it names.
    router_datapaths: BTreeSet<(Option<RowId>, RowId)>,
}

/// The rows that name a switch.
#[derive(Debug, Default)]
struct SwitchRows {
    /// The rows in the northbound database, with their subnets.
    northbound: BTreeMap<RowId, String>,
    datapaths: BTreeSet<RowId>,
    ports: usize,
    /// The number of ports that have a random MAC address, and a name that begins with that of the switch.
    generated_ports: usize,
    /// The number of ports whose type shows that the name is a transit router's.
    router_ports: usize,
    kube_ovn_marks: usize,
    incus_marks: usize,
}

impl Switches {
    /// Adds a switch or router of the northbound database, or removes it.
    pub fn set_switch(
        &mut self,
        id: RowId,
        name: &str,
        is_router: bool,
        subnets: &str,
        is_present: bool,
    ) {
        let router = (name.to_owned(), id);
        if is_router && is_present {
            self.routers.insert(router);
        } else if is_router {
            self.routers.remove(&router);
        }
        self.change(name, |switch| {
            if is_present {
                switch.northbound.insert(id, subnets.to_owned());
            } else {
                switch.northbound.remove(&id);
            }
        });
    }

    /// Sets whether a switch or router of the northbound database has the key that protects it.
    pub fn set_protected(&mut self, id: RowId, is_protected: bool) {
        crate::claims::set(&mut self.protected, id, is_protected);
    }

    /// Adds the datapath of a switch, or removes it.
    pub fn set_datapath(&mut self, id: RowId, switch: &str, is_present: bool) {
        self.change(switch, |switch| {
            crate::claims::set(&mut switch.datapaths, id, is_present)
        });
    }

    /// Adds the datapath of a router, or removes it.
    pub fn set_router_datapath(&mut self, id: RowId, owner: Option<RowId>, is_present: bool) {
        crate::claims::set(&mut self.router_datapaths, (owner, id), is_present);
    }

    fn datapaths_of(&self, owner: Option<RowId>) -> impl Iterator<Item = RowId> {
        let datapaths = self
            .router_datapaths
            .range((owner, 0)..=(owner, RowId::MAX));
        datapaths.map(|(_, id)| *id)
    }

    /// Returns the datapath of a transit router, or `None` if there is no such router or datapath.
    pub fn router_datapath(&self, name: &str) -> Option<RowId> {
        let mut rows = self.switches.get(name)?.northbound.keys();
        rows.find_map(|id| self.datapaths_of(Some(*id)).next())
    }

    pub fn datapaths(&self, name: &str) -> impl Iterator<Item = RowId> {
        let datapaths = self.switches.get(name).map(|switch| &switch.datapaths);
        datapaths.into_iter().flatten().copied()
    }

    /// Returns whether the northbound database has a switch or router.
    pub fn is_wanted(&self, name: &str) -> bool {
        self.switches
            .get(name)
            .is_some_and(|it| !it.northbound.is_empty())
    }

    /// Returns whether a server has created a switch from its settings, as it also does after the loss of its files.
    pub fn is_generated(&self, name: &str) -> bool {
        let rows = self.switches.get(name);
        rows.is_some_and(|rows| {
            rows.northbound
                .contains_key(&generated_uuid(name).as_u128())
        })
    }

    /// Returns whether a row of either database names a switch or router.
    pub fn has_rows(&self, name: &str) -> bool {
        self.switches.contains_key(name)
    }

    /// Returns whether the northbound database has neither a switch nor a router.
    pub fn is_empty(&self) -> bool {
        self.switches.values().all(|it| it.northbound.is_empty())
    }

    /// Returns the switches of the northbound database, without its routers.
    pub fn wanted(&self) -> impl Iterator<Item = &str> {
        let switches = self.switches.iter().filter(|(name, switch)| {
            let mut ids = switch.northbound.keys();
            ids.any(|id| !self.routers.contains(&((*name).clone(), *id)))
        });
        switches.map(|(name, _)| name.as_str())
    }

    /// Returns the subnets that the northbound database gives a switch, as they stand there.
    pub fn subnets(&self, name: &str) -> impl Iterator<Item = &str> {
        let rows = self.switches.get(name).map(|it| it.northbound.values());
        rows.into_iter()
            .flatten()
            .flat_map(|subnets| words(subnets))
    }

    /// Returns those of them that can be read.
    pub fn networks(&self, name: &str) -> Vec<IpNet> {
        let subnets = self.subnets(name).filter_map(|it| parse_subnet(it).ok());
        subnets.map(|subnet| subnet.trunc()).collect()
    }

    /// Adds a port, or removes it.
    pub fn set_port(
        &mut self,
        switch: &str,
        port: &str,
        address: &str,
        kind: Option<&str>,
        is_present: bool,
    ) {
        let is_generated = after_switch(port, switch).is_some() && has_random_mac(address);
        self.change(switch, |switch| {
            count(&mut switch.ports, is_present);
            if kind == Some(ROUTER_PORT) {
                count(&mut switch.router_ports, is_present);
            }
            if is_generated {
                count(&mut switch.generated_ports, is_present);
            }
        });
    }

    /// Adds the mark of a platform to a switch, or removes it.
    pub fn set_platform(&mut self, name: &str, platform: Platform, is_present: bool) {
        let switch = self.switches.entry(name.to_owned()).or_default();
        match platform {
            Platform::KubeOvn => count(&mut switch.kube_ovn_marks, is_present),
            Platform::Incus => count(&mut switch.incus_marks, is_present),
            Platform::Ovn | Platform::Unknown => {}
        }
    }

    /// Returns what has marked a switch as its own.
    pub fn platform(&self, name: &str) -> Platform {
        match self.switches.get(name) {
            Some(switch) if switch.incus_marks > 0 => Platform::Incus,
            Some(switch) if switch.kube_ovn_marks > 0 => Platform::KubeOvn,
            _ => Platform::Unknown,
        }
    }

    /// Returns whether a switch of this platform has a port that the platform seems to have made.
    pub fn is_used_by(&self, platform: Platform) -> bool {
        let mut switches = self.switches.iter();
        switches.any(|(name, switch)| switch.generated_ports > 0 && self.platform(name) == platform)
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut SwitchRows)) {
        if !self.switches.contains_key(name) {
            self.switches.insert(name.to_owned(), SwitchRows::default());
        }
        if let Some(switch) = self.switches.get_mut(name) {
            change(switch);
            if switch.northbound.is_empty() && switch.datapaths.is_empty() && switch.ports == 0 {
                self.switches.remove(name);
            }
        }
    }

    /// Returns the switches and routers of the northbound database, by name.
    pub fn summaries(&self) -> Vec<Switch> {
        let rows = self.switches.iter().flat_map(|(name, switch)| {
            let rows = switch.northbound.iter();
            rows.map(move |(id, subnets)| (name, *id, subnets))
        });
        let mut switches: Vec<Switch> = rows
            .map(|(name, id, subnets)| Switch {
                name: name.clone(),
                kind: if self.routers.contains(&(name.clone(), id)) {
                    "router".to_owned()
                } else {
                    "switch".to_owned()
                },
                subnets: words(subnets)
                    .map(|subnet| Network::new(subnet).to_string())
                    .collect(),
                protected: Some(self.protected.contains(&id)),
            })
            .collect();
        switches.sort_by(|a, b| compare_names(&a.name, &b.name).then(a.kind.cmp(&b.kind)));
        switches
    }

    /// Returns the switches that have no datapath in the southbound database.
    pub fn without_datapath(&self) -> impl Iterator<Item = &str> + '_ {
        self.wanted()
            .filter(|name| self.datapaths(name).next().is_none())
    }

    /// Returns the switches that have more than one datapath, and so more than one tunnel key.
    pub fn with_several_datapaths(&self) -> impl Iterator<Item = &str> + '_ {
        let switches = self.switches.iter();
        let several = switches.filter(|(_, switch)| switch.datapaths.len() > 1);
        several.map(|(name, _)| name.as_str())
    }

    /// Returns the routers that have no datapath in the southbound database. One that names no router may be any's.
    pub fn routers_without_datapath(&self) -> impl Iterator<Item = &str> + '_ {
        let routers = self.routers.iter();
        let missing = routers.filter(|(_, id)| self.datapaths_of(Some(*id)).next().is_none());
        let unnamed = self.datapaths_of(None).count();
        let is_certain = missing.clone().count() > unnamed;
        missing
            .filter(move |_| is_certain)
            .map(|(name, _)| name.as_str())
    }

    /// Returns whether the southbound database has more routers than the northbound one.
    pub fn lacks_router(&self) -> bool {
        self.router_datapaths.len() > self.routers.len()
    }

    pub fn has_router_ports(&self, name: &str) -> bool {
        self.switches
            .get(name)
            .is_some_and(|it| it.router_ports > 0)
    }

    /// Returns the switches that only the southbound database has, with the number of their ports.
    pub fn without_switch(&self) -> impl Iterator<Item = (&str, usize)> + '_ {
        let switches = self.switches.iter();
        let missing = switches.filter(|(_, switch)| switch.northbound.is_empty());
        missing.map(|(name, switch)| (name.as_str(), switch.ports))
    }
}

fn words(subnets: &str) -> impl Iterator<Item = &str> {
    subnets.split([',', ' ']).filter(|word| !word.is_empty())
}

/// `Port_Binding.type` of a transit router's port.
pub const ROUTER_PORT: &str = "transit-router-port";
