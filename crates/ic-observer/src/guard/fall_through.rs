//! Finds the clients that lose their zone's rule, but that another rule still admits.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ic_addresses::network_text;
use ic_guard::rules::{Hosts, Mode, Role, Rules, matches_certificate, typed, without_id};
use ic_view::format::{sentence_list, short_name};
use ic_view::view::View;
use ipnet::IpNet;
use ovsdb_util::text::shell_word;

use super::advice::certificate_flag;
use super::remedies::{command, zone_command};
use crate::reports::guard::{GuardClient, address_of, known_writers};

/// A change to rules that are enforced afterward.
pub struct FallThrough<'a> {
    pub old: &'a Rules,
    pub new: &'a Rules,
    pub view: &'a View,
    /// The connected clients of all members.
    pub clients: &'a [GuardClient],
}

/// The change, with indexes that save a scan of all zones and clients for each zone.
struct Search<'a> {
    old: &'a Rules,
    new: &'a Rules,
    clients: &'a [GuardClient],
    /// The known addresses of each zone's `ovn-ic`.
    addresses: HashMap<&'a str, Vec<IpNet>>,
    /// The clients at each address.
    at_address: HashMap<IpNet, Vec<&'a GuardClient>>,
    /// The clients that had the rights of each zone.
    former_clients: HashMap<&'a str, Vec<&'a GuardClient>>,
}

impl FallThrough<'_> {
    /// Returns, by zone, a sentence for each other rule that admits it, with the command that ends that.
    pub fn warnings(&self) -> BTreeMap<String, Vec<String>> {
        let search = Search::new(self);
        let registered = self.view.zones.iter().map(|it| &it.name);
        let zones: BTreeSet<_> = self.old.zones().keys().chain(registered).collect();
        let all = zones.into_iter().map(|it| (it.clone(), search.of_zone(it)));
        all.filter(|(_, found)| !found.is_empty()).collect()
    }
}

impl<'a> Search<'a> {
    fn new(change: &FallThrough<'a>) -> Search<'a> {
        let FallThrough {
            old,
            new,
            view,
            clients,
        } = *change;
        let mut search = Search {
            old,
            new,
            clients,
            addresses: HashMap::new(),
            at_address: HashMap::new(),
            former_clients: HashMap::new(),
        };
        for zone in &view.zones {
            let hosts = known_writers(zone)
                .iter()
                .filter_map(|it| address_of(&it.host));
            search
                .addresses
                .entry(&zone.name)
                .or_default()
                .extend(hosts.map(IpNet::from));
        }
        for client in clients {
            if let Some(address) = client.address() {
                search
                    .at_address
                    .entry(address.into())
                    .or_default()
                    .push(client);
            }
            for zone in client.grant(old).into_iter().flat_map(|it| &it.zones) {
                search.former_clients.entry(zone).or_default().push(client);
            }
        }
        search
    }

    /// Names every rule that matches, because removing the most specific one uncovers the next.
    fn of_zone(&self, zone: &str) -> Vec<String> {
        let lost = self.lost_hosts(zone);
        if lost.is_empty() {
            return Vec::new();
        }
        let mut found = Vec::new();
        let mut add = |rule: String, entries: &Hosts, ending: String| {
            let (zone, entries) = (short_name(zone), describe(entries));
            found.push(format!(
                "zone {zone} is still admitted by {rule} ({entries}), and gets its rights; to end that, {ending}"
            ));
        };
        let is_renamed = |other: &str| {
            self.old.rule_of(other).is_none()
                && hosts_of(self.old, zone) == hosts_of(self.new, other)
        };
        for (other, rule) in self.new.zones() {
            let entries = matching(&rule.hosts, &lost);
            if !entries.is_empty() && other != self.new.present_name(zone) && !is_renamed(other) {
                let ending = self.ending(other, &rule.hosts, &entries, &lost);
                add(
                    format!("the rule of zone {}", short_name(other)),
                    &entries,
                    ending,
                );
            }
        }
        for role in Role::ALL {
            let all = self
                .new
                .holders(role)
                .values()
                .map(|it| matching(it, &lost));
            for entries in all.filter(|it| !it.is_empty()) {
                let role = role.as_str();
                let line = flags("--", &entries)
                    .map(|it| command(format!("guard remove {role} {it}")).line);
                add(format!("the {role} rule"), &entries, run(line));
            }
        }
        found
    }

    fn addresses(&self, zone: &str) -> Vec<IpNet> {
        self.addresses.get(zone).cloned().unwrap_or_default()
    }

    /// Returns the addresses and certificates of a zone's clients that its own rule does not admit any more.
    fn lost_hosts(&self, zone: &str) -> Hosts {
        let (old, new) = (hosts_of(self.old, zone), hosts_of(self.new, zone));
        if old == new && self.old.mode() == Mode::Enforce {
            return Hosts::default();
        }
        let addresses = self.addresses(zone);
        let by_certificate = |it: &GuardClient| {
            let grant = self.old.identify(None, it.certificate.as_deref())?;
            Some(grant.zones.contains(zone))
        };
        let nearby = addresses.iter().filter_map(|it| self.at_address.get(it));
        let candidates = nearby.chain(self.former_clients.get(zone)).flatten();
        let own = candidates.filter(|it| {
            by_certificate(it).unwrap_or_else(|| match it.address() {
                Some(address) if !addresses.is_empty() => addresses.contains(&address.into()),
                _ => has_rights(it, self.old, zone),
            })
        });
        // While the zone keeps a client, the others at its address may belong to its neighbors.
        let is_kept = own.clone().any(|it| has_rights(it, self.new, zone));
        let mut lost = Hosts::default();
        for client in own.filter(|it| !is_kept || by_certificate(it).is_some()) {
            if client
                .grant(self.new)
                .is_some_and(|it| !it.zones.contains(zone))
            {
                lost.from.extend(client.address().map(IpNet::from));
                lost.certificates.extend(client.certificate.clone());
            }
        }
        // A zone that is not connected now can come back.
        if let (Some(old), None) = (old, new) {
            lost.from.extend(old.from.iter().chain(&addresses));
            lost.certificates.extend(old.certificates.iter().cloned());
        }
        lost
    }

    /// Returns how to take `entries` out of a zone's rule without locking out that zone itself.
    fn ending(&self, zone: &str, hosts: &Hosts, entries: &Hosts, lost: &Hosts) -> String {
        let name = short_name(zone);
        let edit = |addition: &str| {
            let removal = flags("--remove-", entries);
            run(removal.map(|it| zone_command(zone, &format!("{addition}{it}")).line))
        };
        if hosts.certificates.len() > entries.certificates.len() {
            return format!(
                "verify that {name} connects with its own certificate, and {}",
                edit("")
            );
        }
        let own = self
            .clients
            .iter()
            .filter(|it| has_rights(it, self.new, zone));
        let certificate = own
            .clone()
            .filter_map(|it| it.certificate.as_deref())
            .find(|it| without_id(it) == zone && entries.certificates.is_empty());
        if let Some(flag) =
            certificate.and_then(|it| certificate_flag("--add-certificate", it, true))
        {
            return edit(&format!("{flag} "));
        }
        // An address that the zone once wrote from may have been shut out since.
        let mut addresses = self.addresses(zone);
        addresses.retain(|address| {
            let is_there = |it: &GuardClient| it.address() == Some(address.addr());
            hosts.from.iter().any(|it| it.contains(address)) || own.clone().any(is_there)
        });
        let is_shared = |it: &IpNet| lost.from.iter().any(|lost| lost.contains(it));
        if hosts.has_only_certificates() || addresses.is_empty() || addresses.iter().any(is_shared)
        {
            return format!(
                "connect {name} with a certificate of its own, and {}",
                edit("--add-certificate COMMON-NAME ")
            );
        }
        let addresses = networks(&addresses);
        format!(
            "verify that {name} connects only from {addresses}, and {}",
            edit(&format!("--add-from {addresses} "))
        )
    }
}

/// Returns a sentence for each certificate that is taken out of a zone's rule, but that this rule still admits.
pub fn ineffective_removals(old: &Rules, new: &Rules) -> Vec<String> {
    let mut found = Vec::new();
    for (zone, rule) in new.zones() {
        let former = hosts_of(old, zone)
            .into_iter()
            .flat_map(|it| &it.certificates);
        for name in former.filter(|it| !rule.hosts.certificates.contains(it)) {
            let holder = Hosts {
                from: rule.hosts.from.clone(),
                certificates: vec![name.clone()],
            };
            let entries = matching(&rule.hosts, &holder);
            if !entries.is_empty() {
                found.push(format!(
                    "the certificate {} is still admitted, as long as the rule of zone {} has {}",
                    short_name(name),
                    short_name(zone),
                    describe(&entries)
                ));
            }
        }
    }
    found
}

/// Returns a sentence if a zone's rule has a certificate beside an address that another zone's rule also admits.
pub fn bypassed_certificate(rules: &Rules, zone: &str) -> Option<String> {
    let hosts = hosts_of(rules, zone).filter(|it| !it.certificates.is_empty())?;
    let neighbor = |own: &IpNet| {
        let (other, _) = rules.host_owners().overlapping(zone, *own).next()?;
        Some((*own, short_name(other)))
    };
    let (shared, others): (Vec<_>, BTreeSet<_>) = hosts.from.iter().filter_map(neighbor).unzip();
    let (name, shared) = (short_name(zone), networks(&shared));
    (!others.is_empty()).then(|| format!(
        "zone {name} shares addresses with {}, and its rule admits {shared} also without its certificate; once {name} \
         connects with the certificate, run \"{}\"",
        sentence_list(&Vec::from_iter(others)),
        zone_command(zone, &format!("--remove-from {shared}")).line
    ))
}

fn hosts_of<'a>(rules: &'a Rules, zone: &str) -> Option<&'a Hosts> {
    rules.rule_of(zone).map(|it| &it.hosts)
}

fn has_rights(client: &GuardClient, rules: &Rules, zone: &str) -> bool {
    client
        .grant(rules)
        .is_some_and(|it| it.zones.contains(zone))
}

/// Returns the entries of a rule that admit any of `clients`.
fn matching(rule: &Hosts, clients: &Hosts) -> Hosts {
    let is_used = |network: &&IpNet| clients.from.iter().any(|it| network.contains(it));
    let is_presented = |listed: &&String| {
        let mut names = clients.certificates.iter();
        names.any(|it| matches_certificate(listed, it))
    };
    Hosts {
        from: rule.from.iter().filter(is_used).copied().collect(),
        certificates: rule
            .certificates
            .iter()
            .filter(is_presented)
            .cloned()
            .collect(),
    }
}

fn networks(networks: &[IpNet]) -> String {
    Vec::from_iter(networks.iter().map(network_text)).join(",")
}

fn describe(entries: &Hosts) -> String {
    let names = entries
        .certificates
        .iter()
        .map(|it| format!("certificate {}", short_name(it)));
    sentence_list(&Vec::from_iter(
        entries.from.iter().map(network_text).chain(names),
    ))
}

/// Returns the flags for these entries, whose names begin with `prefix`. `None` if no flag can express one.
fn flags(prefix: &str, entries: &Hosts) -> Option<String> {
    let from =
        (!entries.from.is_empty()).then(|| format!("{prefix}from {}", networks(&entries.from)));
    let mut flags = Vec::from_iter(from);
    for name in &entries.certificates {
        flags.push(
            typed::is_common_name(name)
                .then(|| format!("{prefix}certificate={}", shell_word(name)))?,
        );
    }
    Some(flags.join(" "))
}

fn run(line: Option<String>) -> String {
    match line {
        Some(line) => format!("run \"{line}\""),
        None => "edit that rule with guard export and guard apply".to_owned(),
    }
}
