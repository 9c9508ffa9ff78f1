//! Transit switches that were deleted, and the ports that the zones have lost with them.
//!
//! Each `ovn-ic` deletes its zone's copy of the switch together with the ports on it, and does not recreate the ports
//! when the switch returns. The router's own port remains. The rows show none of this afterwards, so it is remembered
//! here.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::Duration;

use ic_addresses::{parse_subnet, port_words};
use ic_paths::findings::remedies::create_switch;
use ic_rows::contents::Contents;
use ic_rows::contents::platforms::has_random_mac;
use ic_rows::contents::zone_rows::uuid;
use ic_rows::row::{Row, RowChange};
use ic_view::finding::{Issue, column_argument, key_of, tool_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Platform, Subject, Timestamp, Zone};
use serde::{Deserialize, Serialize};

use super::disconnected_zones::listed;
use crate::reports::clients::ClientChange;
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;
use crate::wording::means;

/// Maximum number of switches, and of the ports of each. Further ones are not remembered.
const MAX_SWITCHES: usize = 32;
const MAX_PORTS: usize = 1_000;

/// By how much the two databases, or the reports of members, may be out of step.
const SKEW: Duration = Duration::from_secs(3);

/// A zone may delete its port for this time after the switch is back.
const REACTION_TIME: Duration = Duration::from_secs(30);

/// A port is forgotten once it has not been missing for this long. A restore brings it back only for a moment.
const MEMORY: Duration = Duration::from_secs(60);

/// How long a zone's controller may take to recreate a port.
const GRACE: Duration = Duration::from_secs(10);

/// The switches whose deletion still matters.
#[derive(Debug, Default)]
pub struct DeletedSwitches {
    pub switches: Vec<DeletedSwitch>,
    /// The ports that were deleted a moment ago, each with its switch.
    recent_ports: VecDeque<(String, LostPort)>,
}

/// A switch that was deleted. This is a storage format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeletedSwitch {
    name: String,
    /// When it was deleted.
    pub time: Timestamp,
    /// Its subnets, as its row had them.
    subnets: String,
    platform: Platform,
    /// The change that deleted it. `None` if no member has reported one.
    change: Option<ClientChange>,
    ports: Vec<LostPort>,
    /// When it was last missing in the northbound database.
    #[serde(skip)]
    missed: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct LostPort {
    /// See [`Zone::id`]. Kube-OVN gives a zone a new ID when it recreates the zone's ports.
    zone: String,
    name: String,
    /// The addresses of the router's port behind it.
    mac: String,
    network: String,
    /// When the port was deleted, or when it stopped being missing. 0 while it is missing.
    #[serde(skip)]
    since: Timestamp,
}

impl DeletedSwitches {
    /// Restores the state that was saved before a restart.
    pub fn restore(&mut self, mut switches: Vec<DeletedSwitch>) {
        switches.truncate(MAX_SWITCHES);
        switches
            .iter_mut()
            .for_each(|switch| switch.ports.truncate(MAX_PORTS));
        self.switches = switches;
    }

    /// Records changed rows. Must be called before they are applied to `contents`.
    pub fn commit(&mut self, time: Timestamp, contents: &Contents, rows: &[RowChange]) {
        let kept = std::cell::LazyCell::new(|| {
            let names = rows.iter().filter_map(|(_, row)| match row {
                Some(Row::Switch { name, .. }) => Some(name),
                _ => None,
            });
            names.collect::<HashSet<_>>()
        });
        for (id, new) in rows {
            match contents.row(*id) {
                // Incus deletes a switch with the last peering, and recreates it for the next one.
                Some(Row::Switch {
                    name,
                    is_router: false,
                    subnets,
                    platform,
                    ..
                }) if *platform != Platform::Incus && !kept.contains(name) => {
                    let former = self.switches.extract_if(.., |it| it.name == *name).next();
                    if self.switches.len() < MAX_SWITCHES {
                        self.switches.push(DeletedSwitch {
                            name: name.clone(),
                            time,
                            subnets: subnets.clone(),
                            platform: *platform,
                            change: None,
                            ports: former.map(|it| it.ports).unwrap_or_default(),
                            missed: time,
                        });
                    }
                }
                Some(Row::Port {
                    zone: Some(zone),
                    name,
                    switch,
                    address,
                    ..
                }) if new.is_none() => {
                    let mut words = port_words(address);
                    // Only a router port has a network address.
                    let (Some(mac), Some(network)) =
                        (words.next(), words.find(|it| parse_subnet(it).is_ok()))
                    else {
                        continue;
                    };
                    if self.recent_ports.len() >= MAX_PORTS {
                        self.recent_ports.pop_front();
                    }
                    let port = LostPort {
                        zone: uuid(*zone),
                        name: name.clone(),
                        mac: mac.to_owned(),
                        network: network.to_owned(),
                        since: time,
                    };
                    self.recent_ports.push_back((switch.clone(), port));
                }
                _ => {}
            }
        }
    }

    /// Returns an issue for each switch on which zones have lost a port. `changes` are all members' recent client
    /// changes.
    pub fn issues<'a>(
        &mut self,
        now: Timestamp,
        contents: &Contents,
        list: &ZoneList,
        changes: impl Iterator<Item = &'a ClientChange> + Clone,
    ) -> Vec<Issue> {
        let zones = std::cell::LazyCell::new(|| {
            let zones = list.iter().map(|zone| (zone.id.as_str(), zone));
            zones.collect::<HashMap<_, _>>()
        });
        let (mut issues, has_none) = (Vec::new(), contents.has_no_switch());
        self.switches.retain_mut(|switch| {
            let exists = contents.has_switch(&switch.name);
            if !exists {
                switch.missed = now;
            }
            switch.take_ports(&self.recent_ports);
            let mut deletions = changes.clone().filter(|change| {
                change.deleted_switches.contains(&switch.name)
                    && change.time.apart(switch.time) <= GRACE
            });
            switch.change = switch.change.take().or_else(|| deletions.next().cloned());
            let mut lost = Vec::new();
            switch.ports.retain_mut(|port| {
                // If the switch was not recreated, assume that the deletion was intended, unless it cut the zone off.
                let zone = zones.get(port.zone.as_str()).filter(|zone| {
                    if exists {
                        zone.ports.iter().all(|it| it.switch != switch.name)
                    } else {
                        zone.ports.is_empty()
                    }
                });
                lost.extend(zone.map(|zone| (*zone, port.clone())));
                port.since = match (zone, port.since) {
                    (Some(_), _) => 0,
                    (None, 0) => now,
                    (None, since) => since,
                };
                zone.is_some() || now.since(port.since) <= MEMORY
            });
            issues.extend(switch.issue(exists, lost));
            has_none || !switch.ports.is_empty() || now.since(switch.time) <= MEMORY
        });
        if has_none && issues.is_empty() {
            issues.extend(self.no_switch(list));
        }
        self.recent_ports
            .retain(|(_, port)| now.since(port.since) <= SKEW);
        issues
    }

    /// Returns an issue if the last switch was deleted and zones seem to lack a gateway as a result. Kube-OVN has then
    /// registered them again, and will recreate their ports by itself.
    fn no_switch(&self, zones: &ZoneList) -> Option<Issue> {
        zones
            .iter()
            .find(|it| it.gateways.is_empty() && it.platform.may_be_kube_ovn())?;
        let last = self.switches.last()?;
        let what = text!(
            "Transit switch {:name} was deleted, leaving no transit switches",
            last.name
        );
        let (kind, key) = (FindingKind::NoSwitch, "no-switch".to_owned());
        let remedy =
            text!("Recreate the switch. Kube-OVN then sets up the zones' gateways and ports.");
        let mut issue = Issue::critical(kind, key, what, remedy);
        issue.effect = text!("The zones cannot reach each other.");
        issue.evidence = last.evidence();
        issue.commands = self.switches.iter().map(DeletedSwitch::creation).collect();
        issue.subjects = zones
            .iter()
            .map(|it| Subject::Zone(it.name.clone()))
            .collect();
        issue.grace = GRACE;
        Some(issue)
    }
}

impl DeletedSwitch {
    /// Adds the ports in `deleted` that were lost together with this switch.
    fn take_ports(&mut self, deleted: &VecDeque<(String, LostPort)>) {
        let times = self.time.minus(SKEW)..=self.missed.plus(REACTION_TIME);
        for (switch, port) in deleted {
            if *switch == self.name && times.contains(&port.since) {
                self.ports.retain(|it| it.name != port.name);
                self.ports.truncate(MAX_PORTS - 1);
                self.ports.push(port.clone());
            }
        }
    }

    fn issue(&self, exists: bool, mut lost: Vec<(&Zone, LostPort)>) -> Option<Issue> {
        lost.sort_by(|a, b| (&a.0.name, &a.1.name).cmp(&(&b.0.name, &b.1.name)));
        let mut zones: Vec<String> = lost.iter().map(|(zone, _)| zone.name.clone()).collect();
        zones.dedup();
        let names = listed(&zones, |it| text!("{:name}", it), "and");
        let what = match lost.len() {
            0 => return None,
            1 => text!(
                "Transit switch {:name} was deleted, along with the port of {}",
                self.name,
                names
            ),
            _ => text!(
                "Transit switch {:name} was deleted, along with the ports of {}",
                self.name,
                names
            ),
        };
        let remedy = if exists {
            text!(
                "The switch has been recreated. In each zone, reconnect the switch to the existing router port."
            )
        } else {
            text!(
                "The switch is missing from the northbound database. Recreate it. Then, in each zone, reconnect it to the existing router port."
            )
        };
        let (kind, key) = (FindingKind::SwitchDeleted, key_of("deleted", &self.name));
        let mut issue = Issue::critical(kind, key, what, remedy);
        issue.effect = text!(
            "No traffic passes between these zones over this switch. Restoring a backup does not bring the ports back."
        );
        issue.evidence = self.evidence();
        issue.commands = Vec::from_iter((!exists).then(|| self.creation()));
        for (zone, port) in &lost {
            issue.commands.extend(self.reconnection(exists, zone, port));
        }
        issue.subjects = vec![Subject::Switch(self.name.clone())];
        issue.subjects.extend(zones.into_iter().map(Subject::Zone));
        (issue.since, issue.grace) = (Some(self.time), GRACE);
        Some(issue)
    }

    fn evidence(&self) -> Text {
        match &self.change {
            Some(it) => text!("A client at {:address} deleted it{}.", it.host, means(it)),
            None => text!(
                "Its Transit_Switch row was deleted. No member has reported which client deleted it."
            ),
        }
    }

    fn creation(&self) -> Command {
        create_switch(
            &self.name,
            &self.subnets,
            self.platform == Platform::KubeOvn,
        )
    }

    /// Returns the commands that recreate the router port's peer on the switch. They fail as a whole if no router port
    /// has these addresses.
    fn reconnection(&self, exists: bool, zone: &Zone, port: &LostPort) -> Vec<Command> {
        let (switch, name) = (tool_argument(&self.name), tool_argument(&port.name));
        let wait = if exists {
            String::new()
        } else {
            format!(" --timeout=60 -- wait-until Logical_Switch {switch}")
        };
        let mac = column_argument("mac", &port.mac);
        let network = tool_argument(&format!("networks{{>=}}\"{}\"", port.network));
        // Without its ports, a Kube-OVN zone can look like plain OVN. The lost port's address tells them apart.
        let may_be_kube_ovn = self.platform == Platform::KubeOvn
            && zone.platform == Platform::Ovn
            && has_random_mac(&port.mac);
        let platform = if may_be_kube_ovn {
            Platform::Unknown
        } else {
            zone.platform
        };
        platform.nbctl(&zone.name, |nbctl| {
            // Without `--bare`, the name has the quotes that `set` needs.
            let find =
                format!("{nbctl} --no-headings --columns=name find Logical_Router_Port {mac} {network}");
            format!(
                "{nbctl}{wait} -- --may-exist lsp-add {switch} {name} -- set Logical_Switch_Port {name} \
                 type=router addresses=router options:router-port=\"$({find})\""
            )
        })
    }
}
