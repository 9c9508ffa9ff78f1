//! Transit switches that were deleted, and the ports that the zones have lost with them.
//!
//! Each `ovn-ic` deletes its zone's copy of the switch together with the ports on it, and does not recreate the ports
//! when the switch returns. The router's own port remains. The rows show none of this afterwards, so it is remembered
//! here.
//!
//! A zone also loses its ports if the server lacks the switch after a loss. Nothing is deleted then, but a restore brings
//! back the rows of those ports, so they are watched in the same way.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::Duration;

use ic_addresses::{parse_subnet, port_words};
use ic_paths::findings::remedies::create_switch;
use ic_rows::contents::Contents;
use ic_rows::contents::platforms::has_random_mac;
use ic_rows::row::{Row, RowChange, RowId};
use ic_view::finding::{Issue, column_argument, key_of, tool_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, Connection, FindingKind, Platform, Subject, Timestamp, Zone};
use serde::{Deserialize, Serialize};

use super::disconnected_zones::listed;
use crate::reports::backups::{MAX_RESTORED_PORTS, RestoredPort};
use crate::reports::clients::ClientChange;
use crate::sessions::presence::{Northbound, Presence};
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;
use crate::wording::means;

/// Maximum number of deleted switches, of switches with restored ports, and of the ports of each. Further ones are not
/// remembered.
const MAX_SWITCHES: usize = 32;
const MAX_RESTORED_SWITCHES: usize = 1_024;
const MAX_PORTS: usize = 1_000;

/// By how much the two databases, or the reports of members, may be out of step.
const SKEW: Duration = Duration::from_secs(3);

/// A zone may delete its port for this time after the switch is back.
const REACTION_TIME: Duration = Duration::from_secs(30);

/// A port is forgotten once it has not been missing for this long. A restore brings it back only for a moment.
const MEMORY: Duration = Duration::from_secs(60);

/// How long a restored port is watched at most, while its zone is not known to be served.
const MAX_ABSENCE: Duration = Duration::from_secs(7 * 86_400);

/// How long a zone's controller may take to recreate a port.
const GRACE: Duration = Duration::from_secs(10);

/// The switches whose deletion still matters.
#[derive(Debug, Default)]
pub struct DeletedSwitches {
    pub switches: Vec<DeletedSwitch>,
    /// The ports that were deleted a moment ago, each with its switch.
    recent_ports: VecDeque<(String, LostPort)>,
}

/// A switch that was deleted, or whose ports were restored. This is a storage format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeletedSwitch {
    name: String,
    /// When it was deleted, or else when its ports were restored.
    pub time: Timestamp,
    /// Whether it is only known that its ports were restored.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_restored: bool,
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
    /// The UUID of that router. Empty if it is unknown.
    #[serde(skip_serializing_if = "String::is_empty")]
    router: String,
    /// When the port was deleted, or when it stopped being missing. 0 while it is missing.
    #[serde(skip)]
    since: Timestamp,
}

impl LostPort {
    /// Returns `None` unless it is the port of a router: only that has a network address.
    fn new(port: &RestoredPort, since: Timestamp) -> Option<LostPort> {
        let mut words = port_words(&port.address);
        Some(LostPort {
            zone: port.zone.clone(),
            name: port.name.clone(),
            mac: words.next()?.to_owned(),
            network: words.find(|it| parse_subnet(it).is_ok())?.to_owned(),
            router: port.router.clone(),
            since,
        })
    }

    /// Returns whether its router is on a switch again, even under another name. The zone's other routers do not count.
    fn is_back(&self, contents: &Contents, zone: &Zone, on: &str) -> bool {
        let rows = contents
            .zone_id(&zone.name)
            .and_then(|id| contents.zones.get(&id));
        let ports = rows.into_iter().flat_map(|rows| &rows.ports);
        ports.filter_map(|id| contents.row(*id)).any(|port| {
            matches!(port, Row::Port { switch, name, router, address, .. } if switch == on
                && (*name == self.name
                    || self.router.is_empty()
                    || *router == self.router
                    || port_words(address).any(|word| word == self.network)))
        })
    }
}

impl DeletedSwitches {
    /// Restores the state that was saved before a restart.
    pub fn restore(&mut self, mut switches: Vec<DeletedSwitch>) {
        switches.truncate(MAX_SWITCHES + MAX_RESTORED_SWITCHES);
        switches
            .iter_mut()
            .for_each(|switch| switch.ports.truncate(MAX_PORTS));
        self.switches = switches;
    }

    /// Watches the ports that a restore has brought back, until their zones have had the time to delete them.
    pub fn watch_restored(&mut self, now: Timestamp, ports: &[RestoredPort]) {
        let watched = self.switches.iter().filter(|switch| switch.is_restored);
        let mut room =
            MAX_RESTORED_PORTS.saturating_sub(watched.map(|switch| switch.ports.len()).sum());
        for restored in ports.iter().take(MAX_RESTORED_PORTS) {
            let Some(port) = LostPort::new(restored, now) else {
                continue;
            };
            let Some(switch) = self.entry_for_restore(now, &restored.switch) else {
                continue;
            };
            if let Some(known) = switch
                .ports
                .iter_mut()
                .find(|known| known.name == port.name)
            {
                *known = port;
            } else if room > 0 && switch.ports.len() < MAX_PORTS {
                switch.ports.push(port);
                room -= 1;
            }
        }
    }

    fn entry_for_restore(&mut self, now: Timestamp, name: &str) -> Option<&mut DeletedSwitch> {
        let is_new = self.switches.iter().all(|switch| switch.name != name);
        if is_new && self.switches.len() < MAX_RESTORED_SWITCHES {
            self.switches.push(DeletedSwitch {
                name: name.to_owned(),
                time: now,
                is_restored: true,
                ..DeletedSwitch::default()
            });
        }
        self.switches.iter_mut().find(|switch| switch.name == name)
    }

    fn deleted(&self) -> impl DoubleEndedIterator<Item = &DeletedSwitch> {
        self.switches.iter().filter(|switch| !switch.is_restored)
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
                    if self.deleted().count() < MAX_SWITCHES {
                        self.switches.push(DeletedSwitch {
                            name: name.clone(),
                            time,
                            is_restored: false,
                            subnets: subnets.clone(),
                            platform: *platform,
                            change: None,
                            ports: former.map(|it| it.ports).unwrap_or_default(),
                            missed: time,
                        });
                    }
                }
                Some(row @ Row::Port { switch, .. }) if new.is_none() => {
                    let Some(port) =
                        RestoredPort::of_row(row).and_then(|port| LostPort::new(&port, time))
                    else {
                        continue;
                    };
                    if self.recent_ports.len() >= MAX_PORTS {
                        self.recent_ports.pop_front();
                    }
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
        (list, presence): (&ZoneList, &Presence),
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
            if switch.is_restored {
                switch.platform = contents.switches.platform(&switch.name);
                // The zones recreate the ports that the northbound database asks for.
                switch
                    .ports
                    .retain(|port| !is_requested(contents, &port.name));
            } else {
                switch.take_ports(&self.recent_ports);
                let mut deletions = changes.clone().filter(|change| {
                    change.deleted_switches.contains(&switch.name)
                        && change.time.apart(switch.time) <= GRACE
                });
                switch.change = switch.change.take().or_else(|| deletions.next().cloned());
            }
            let lost = switch.update_ports(now, contents, &zones, presence);
            issues.extend(switch.issue(exists, lost));
            let matters = has_none || now.since(switch.time) <= MEMORY;
            !switch.ports.is_empty() || matters && !switch.is_restored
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
        let last = self.deleted().next_back()?;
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
        issue.commands = self.deleted().map(DeletedSwitch::creation).collect();
        issue.subjects = zones
            .iter()
            .map(|it| Subject::Zone(it.name.clone()))
            .collect();
        issue.grace = GRACE;
        Some(issue)
    }
}

fn is_requested(contents: &Contents, port: &str) -> bool {
    let rows = (port.to_owned(), RowId::MIN)..=(port.to_owned(), RowId::MAX);
    contents.port_requests.range(rows).next().is_some()
}

/// Returns whether a zone has sessions at both databases, without which it deletes nothing.
fn is_served(zone: &Zone, presence: &Presence) -> bool {
    presence.get(&zone.name).is_some_and(|zone| {
        matches!(zone.connection, Connection::Connected { .. })
            && zone.northbound == Northbound::NotMissed
    })
}

impl DeletedSwitch {
    /// Forgets the ports that have been back for long enough, and returns those that are missing. `zones` are by ID.
    fn update_ports<'a>(
        &mut self,
        now: Timestamp,
        contents: &Contents,
        zones: &HashMap<&str, &'a Zone>,
        presence: &Presence,
    ) -> Vec<(&'a Zone, LostPort)> {
        let exists = contents.has_switch(&self.name);
        let awaits_zones = self.is_restored && now.since(self.time) <= MAX_ABSENCE;
        let mut lost = Vec::new();
        self.ports.retain_mut(|port| {
            let zone = zones.get(port.zone.as_str()).copied();
            let lacking = zone.filter(|zone| {
                if exists {
                    !port.is_back(contents, zone, &self.name)
                } else {
                    // If the switch was not recreated, assume that the deletion was intended, unless it cut the zone off.
                    !self.is_restored && zone.ports.is_empty()
                }
            });
            if let Some(zone) = lacking {
                port.since = 0;
                lost.push((zone, port.clone()));
                return true;
            }
            if port.since == 0
                || awaits_zones && zone.is_some_and(|zone| !is_served(zone, presence))
            {
                port.since = now;
            }
            now.since(port.since) <= MEMORY
        });
        lost
    }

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
            1 if self.is_restored => text!(
                "A restore brought back the port of {} on transit switch {:name}, but the zone has lost it",
                names,
                self.name
            ),
            _ if self.is_restored => text!(
                "A restore brought back the ports of {} on transit switch {:name}, but their zones have lost them",
                names,
                self.name
            ),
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
        let remedy = if self.is_restored {
            text!(
                "In each zone, reconnect the switch to the existing router port. If a port was removed on purpose, accept this finding."
            )
        } else if exists {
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
        (issue.since, issue.grace) = ((!self.is_restored).then_some(self.time), GRACE);
        Some(issue)
    }

    fn evidence(&self) -> Text {
        match &self.change {
            _ if self.is_restored => text!(
                "The backup has a Port_Binding row for each, which was deleted again. A zone does that if it lacks the port."
            ),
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
