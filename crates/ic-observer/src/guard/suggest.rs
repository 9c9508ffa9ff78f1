//! Suggests rules that match the current zones, hosts and routes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr};

use ic_guard::rules::{
    Hosts, Mode, NetworkOwners, Rules, ZoneRule, is_default_route, renewable_name,
    summarize_routes, without_id, zone_key,
};
use ic_view::format::sentence_list;
use ic_view::view::{View, Zone};
use ipnet::IpNet;

use crate::reports::guard::{GuardClient, address_of, known_writers};

/// The suggested prefix limit is twice the current number of prefixes, rounded up to a multiple of this.
const LIMIT_STEP: u32 = 100;
/// The name prefix of the transit switches that Incus creates from its zones.
const INCUS_SWITCHES: &str = "ts-incus-";
/// Maximum number of other zones that a note names.
const MAX_NAMED: usize = 3;

/// The prefixes that each registered zone advertises, without withheld ones.
pub type Advertised = BTreeMap<String, BTreeSet<IpNet>>;

/// A suggested rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Suggestion {
    /// The zone, or `None` for an operator rule.
    pub zone: Option<String>,
    /// The rule. It has no hosts if a person has to choose them.
    pub rule: ZoneRule,
    /// Whether its prefixes overlap another zone's.
    pub needs_force: bool,
    /// What a person should check.
    pub notes: Vec<String>,
}

/// Returns a rule for each zone, and one for a caller that is not an operator or a reader yet. A rule that exists
/// is only extended, which narrows a lone /0.
pub fn suggest(
    rules: &Rules,
    advertised: &Advertised,
    view: &View,
    caller: &GuardClient,
    clients: &[GuardClient],
) -> Vec<Suggestion> {
    let hosts = ZoneHosts::new(view, caller, clients);
    let zones: HashMap<&str, &Zone> = view.zones.iter().map(|z| (&*z.name, &**z)).collect();
    let mut all = Vec::new();
    for (name, prefixes) in advertised {
        let mut suggestion = Suggestion {
            zone: Some(rules.present_name(name).to_owned()),
            rule: rules.rule_of(name).cloned().unwrap_or_default(),
            ..Suggestion::default()
        };
        let zone = zones.get(name.as_str()).copied();
        add_prefixes(&mut suggestion, prefixes, rules.rule_of(name).is_some());
        if let Some(zone) = zone {
            hosts.add_to(&mut suggestion, zone, rules);
            add_switches(&mut suggestion.rule, zone);
        }
        if suggestion.rule.hosts.is_empty() && suggestion.notes.is_empty() {
            let note =
                "its host is not known: fill it in, or run this again when the zone is connected";
            suggestion.notes.push(note.to_owned());
        }
        if suggestion.rule.prefixes.is_empty() {
            let note = "it has no prefixes, so it may advertise anything that no other zone owns, even 0.0.0.0/1: give it --prefixes";
            suggestion.notes.push(note.to_owned());
        }
        all.push(suggestion);
    }
    note_overlaps(&mut all, rules);
    all.extend(hosts.operator(rules));
    all
}

fn add_prefixes(suggestion: &mut Suggestion, prefixes: &BTreeSet<IpNet>, has_rule: bool) {
    let rule = &mut suggestion.rule;
    // An existing rule without prefixes is more permissive than any list, so leave it empty.
    if !has_rule || !rule.prefixes.is_empty() {
        // Without any route of its family, nothing shows what a lone /0 should be narrowed to.
        let is_unused = |default: &IpNet| !prefixes.iter().any(|it| default.contains(it));
        let kept = Vec::from_iter(rule.lone_defaults().filter(is_unused));
        let listed = rule.prefixes.iter().filter(|it| !kept.contains(it));
        rule.prefixes = summarize_routes(listed.chain(prefixes).copied());
        rule.prefixes.extend(kept);
        rule.prefixes.sort();
    }
    let defaults = rule.prefixes.iter().filter(|it| is_default_route(it));
    for address in defaults
        .map(IpNet::addr)
        .filter(|it| rule.prefixes.contains(&(*it).into()))
    {
        suggestion.notes.push(format!(
            "{address} stands in for subnets, so that {address}/0 permits only the default route"
        ));
    }
    let count = u32::try_from(prefixes.len()).unwrap_or(u32::MAX);
    if rule.max_prefixes.map_or(!has_rule, |limit| limit < count) {
        let limit = count.saturating_mul(2).max(1).div_ceil(LIMIT_STEP);
        rule.max_prefixes = Some(limit.saturating_mul(LIMIT_STEP));
    }
}

fn add_switches(rule: &mut ZoneRule, zone: &Zone) {
    let mut switches = zone.ports.iter().map(|port| &port.switch);
    if switches.any(|name| name.starts_with(INCUS_SWITCHES) && !rule.may_write_switch(name)) {
        rule.switches.push(format!("{INCUS_SWITCHES}*"));
    }
}

/// Flags the rules whose prefixes overlap. The prefixes are kept, because withholding one would change the current
/// routing.
fn note_overlaps(suggestions: &mut [Suggestion], present: &Rules) {
    let mut stored = present.stored().clone();
    for suggestion in suggestions.iter() {
        let key = suggestion.zone.as_deref().map(zone_key);
        stored.extend(key.map(|key| (key, suggestion.rule.to_value())));
    }
    let rules = present.reparse(stored);
    // The commands run one by one, so another zone's lone /0 may not be narrowed yet.
    let lone = present.zones().iter();
    let lone = NetworkOwners::new(lone.map(|(zone, rule)| (zone.as_str(), rule.lone_defaults())));
    for suggestion in suggestions {
        let Some(zone) = &suggestion.zone else {
            continue;
        };
        let others = overlapping_zones(rules.prefix_owners(), zone, &suggestion.rule);
        suggestion.needs_force =
            !others.is_empty() || !overlapping_zones(&lone, zone, &suggestion.rule).is_empty();
        if !others.is_empty() {
            let others = sentence_list(&Vec::from_iter(others));
            suggestion.notes.push(format!(
                "its prefixes overlap those of {others} today: remove any that do not belong to it"
            ));
        }
    }
}

/// Returns the first other zones whose prefixes overlap those of a rule.
fn overlapping_zones<'a>(
    owners: &'a NetworkOwners,
    zone: &str,
    rule: &ZoneRule,
) -> BTreeSet<&'a str> {
    let prefixes = rule.owned_prefixes();
    let mut others = BTreeSet::new();
    for (owner, _) in prefixes.flat_map(|it| owners.overlapping(zone, it)) {
        others.insert(owner);
        if others.len() == MAX_NAMED {
            break;
        }
    }
    others
}

/// The data that distinguishes the zones' hosts from each other.
struct ZoneHosts<'a> {
    caller: &'a GuardClient,
    clients: HashMap<&'a str, Vec<&'a GuardClient>>,
    /// The hosts that present each certificate.
    certificates: HashMap<&'a str, BTreeSet<&'a str>>,
    /// Number of distinct certificates that each pattern for renewals matches, the caller's included.
    renewals: HashMap<String, usize>,
    /// The zones that write from each host.
    zones_at: HashMap<&'a str, BTreeSet<&'a str>>,
    /// The zones that have a writer or a gateway in each site's network.
    zones_in: HashMap<IpNet, BTreeSet<&'a str>>,
}

impl<'a> ZoneHosts<'a> {
    fn new(view: &'a View, caller: &'a GuardClient, clients: &'a [GuardClient]) -> ZoneHosts<'a> {
        let mut hosts = ZoneHosts {
            caller,
            clients: HashMap::new(),
            certificates: HashMap::new(),
            renewals: HashMap::new(),
            zones_at: HashMap::new(),
            zones_in: HashMap::new(),
        };
        for client in clients {
            hosts.clients.entry(&client.host).or_default().push(client);
            if let Some(name) = &client.certificate {
                let users = hosts.certificates.entry(name).or_default();
                users.insert(&client.host);
            }
        }
        let names = hosts.certificates.keys().copied();
        let names = BTreeSet::from_iter(names.chain(caller.certificate.as_deref()));
        for pattern in names.into_iter().filter_map(renewable_name) {
            *hosts.renewals.entry(pattern).or_default() += 1;
        }
        for zone in &view.zones {
            let writers = known_writers(zone).iter().map(|writer| &writer.host);
            for host in writers.clone() {
                hosts.zones_at.entry(host).or_default().insert(&zone.name);
            }
            let gateways = zone.gateways.iter().flat_map(|gateway| &gateway.addresses);
            let addresses = writers.chain(gateways).filter_map(|it| address_of(it));
            for network in addresses.filter_map(site_network) {
                let zones = hosts.zones_in.entry(network).or_default();
                zones.insert(&zone.name);
            }
        }
        hosts
    }

    fn add_to(&self, suggestion: &mut Suggestion, zone: &Zone, rules: &Rules) {
        let (hosts, notes) = (&mut suggestion.rule.hosts, &mut suggestion.notes);
        let is_enforced = rules.mode() == Mode::Enforce;
        if is_enforced && hosts.is_empty() {
            let note = "it has no rule although the guard is enforcing: verify that it was not shut out on purpose";
            return notes.push(note.to_owned());
        }
        let writers: BTreeSet<&str> = known_writers(zone)
            .iter()
            .map(|it| it.host.as_str())
            .collect();
        let writers = Vec::from_iter(writers);
        let host = match writers[..] {
            [] => return,
            [host] => host,
            _ => {
                let writers = sentence_list(&writers);
                return notes.push(format!(
                    "several clusters write its rows, from {writers}: put only the right one in its rule"
                ));
            }
        };
        let Some(address) = address_of(host) else {
            if hosts.is_empty() {
                hosts.from.push(IpAddr::from(Ipv4Addr::LOCALHOST).into());
            }
            let note = "it uses the Unix socket, which has operator rights: the guard can only withhold its routes";
            return notes.push(note.to_owned());
        };
        let clients = self.clients.get(host).map_or(&[][..], Vec::as_slice);
        let is_listed = |certificate: Option<&str>| {
            let grant = rules.identify(Some(address), certificate);
            grant.is_some_and(|grant| grant.zones.contains(&zone.name))
        };
        if is_listed(None)
            || clients
                .iter()
                .any(|it| is_listed(it.certificate.as_deref()))
        {
            return;
        }
        // The host of a disconnected zone may have a certificate that its rule names.
        if clients.is_empty() && !hosts.certificates.is_empty() {
            return;
        }
        // A script that is piped into a shell must not bring back an address or a key that was taken out of a rule.
        let is_shut_out = is_enforced && !clients.iter().any(|it| it.is_operator(rules));
        let unverified = format!(
            "its rule does not admit the client at {host}: verify whose it is before you extend the rule"
        );
        if is_shut_out || !hosts.certificates.is_empty() {
            return notes.push(unverified);
        }
        if let Some(name) = self.own_certificate(&zone.name, host, clients) {
            return hosts.certificates.push(self.lasting_name(name));
        }
        // If only a certificate admits the operator, the other clients at its address are refused.
        if is_enforced && rules.identify(Some(address), None).is_none() {
            return notes.push(unverified);
        }
        let is_alone = |zones: Option<&BTreeSet<&str>>| zones.is_some_and(|it| it.len() == 1);
        // With only one zone, there is no evidence that each zone has its own network. While the guard is enforcing,
        // the network may also hold a zone that was shut out.
        let network = site_network(address).filter(|network| {
            !is_enforced && self.zones_at.len() > 1 && is_alone(self.zones_in.get(network))
        });
        hosts.from.push(network.unwrap_or(address.into()));
        if let Some(network) = network {
            notes.push(format!(
                "it connects from {host}; {network} is a guess at the other hosts that may run its ovn-ic"
            ));
        } else if !is_alone(self.zones_at.get(host)) {
            notes.push(format!(
                "it shares {host} with other zones, and is not protected from them"
            ));
        }
    }

    /// Returns a name that also matches renewals of the certificate, unless only the ID distinguishes it from another
    /// client's.
    fn lasting_name(&self, name: &str) -> String {
        let renewable = renewable_name(name).filter(|it| self.renewals.get(it) == Some(&1));
        renewable.unwrap_or_else(|| name.to_owned())
    }

    /// Returns the name of a certificate that only this zone presents.
    fn own_certificate(
        &self,
        zone: &str,
        host: &str,
        clients: &[&'a GuardClient],
    ) -> Option<&'a str> {
        let is_only_zone = self.zones_at.get(host).is_some_and(|it| it.len() == 1);
        let mut names = clients.iter().filter_map(|it| it.certificate.as_deref());
        names.find(|name| {
            let is_only_host = self.certificates.get(name).is_some_and(|it| it.len() == 1);
            // If all clients share one certificate, the next zone will use it too.
            let is_distinct = is_only_zone
                && clients.len() == 1
                && self.certificates.len() > 1
                && self.caller.certificate.as_deref() != Some(name);
            is_only_host && (without_id(name) == zone || is_distinct)
        })
    }

    /// Returns the rule that keeps the caller an operator.
    fn operator(&self, rules: &Rules) -> Option<Suggestion> {
        let address = self.caller.address()?;
        // A reader has been given fewer rights on purpose.
        if self.caller.grant(rules).is_some_and(|it| it.sees_all()) {
            return None;
        }
        let (mut hosts, mut notes) = (Hosts::default(), Vec::new());
        let certificate = self.caller.certificate.as_deref();
        // Treat the certificate as the caller's own only if the other clients present different ones.
        let is_own =
            |name: &&str| !self.certificates.is_empty() && !self.certificates.contains_key(name);
        match certificate.filter(is_own) {
            Some(name) => hosts.certificates.push(self.lasting_name(name)),
            None if self.zones_at.contains_key(self.caller.host.as_str()) => notes.push(format!(
                "{address}, where this command runs, is also a zone's host: as an operator, that zone could change \
                 everything. Run the commands on a member instead, or fill in another host"
            )),
            None => hosts.from.push(address.into()),
        }
        Some(Suggestion {
            rule: ZoneRule {
                hosts,
                ..ZoneRule::default()
            },
            notes,
            ..Suggestion::default()
        })
    }
}

/// Returns the /24 or /64 of an address, which the nodes of a cluster often have in common.
fn site_network(address: IpAddr) -> Option<IpNet> {
    let length = if address.is_ipv4() { 24 } else { 64 };
    let network = IpNet::new(address, length).ok()?;
    (!address.is_loopback()).then(|| network.trunc())
}
