//! Detects zones that the guard does not confine, because their hosts have additional rights.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use ic_addresses::network_text;
use ic_guard::rules::{Role, Rules};
use ic_view::finding::{Issue, key_of};
use ic_view::format::{sentence_list, short_name};
use ic_view::guard_wording;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, GuardedZone, Subject, Zone};

use super::privileged_hosts::{GRACE, removal};
use super::remedies::command;
use crate::reports::guard::{GuardClient, known_writers};

/// Maximum number of zones that a text names.
const MAX_NAMED: usize = 5;

/// How a zone gets additional rights.
#[derive(Debug)]
struct Opening {
    client: GuardClient,
    /// The zones whose rights it has, including itself. Empty if it has operator rights.
    zones: BTreeSet<String>,
}

/// The unconfined zones by name.
#[derive(Debug, Default)]
pub struct Unconfined {
    openings: BTreeMap<String, Opening>,
    /// The first unconfined zones that have the rights of a zone, or for `None` those of an operator.
    holders: HashMap<Option<String>, Vec<String>>,
}

impl Unconfined {
    /// Finds the unconfined zones among the connected clients.
    pub fn find(rules: &Rules, zones: &[Arc<Zone>], clients: &BTreeSet<GuardClient>) -> Unconfined {
        let mut found = BTreeMap::new();
        let registered: BTreeSet<&String> = zones.iter().map(|it| &it.name).collect();
        let mut at_host: HashMap<&str, Vec<&GuardClient>> = HashMap::new();
        for client in clients {
            at_host.entry(&client.host).or_default().push(client);
        }
        // Many clients can have the same rights, which many zones can share. The last such client stands for them.
        let mut seen = HashSet::new();
        for client in clients.iter().rev() {
            let grant = client
                .grant(rules)
                .filter(|it| seen.insert(std::ptr::from_ref(*it)));
            let granted = grant.into_iter().flat_map(|it| &it.zones);
            let granted: Vec<&String> = granted.filter(|it| registered.contains(it)).collect();
            if granted
                .iter()
                .any(|it| rules.present_name(it) != rules.present_name(granted[0]))
            {
                for zone in &granted {
                    let others = granted.iter().take(MAX_NAMED).chain([zone]);
                    let (client, zones) =
                        (client.clone(), others.map(|it| (*it).clone()).collect());
                    found
                        .entry((*zone).clone())
                        .or_insert(Opening { client, zones });
                }
            }
        }
        for zone in zones {
            let writers = known_writers(zone).iter().filter(|it| it.connected);
            let mut hosts = writers.filter_map(|it| at_host.get(it.host.as_str()));
            if let Some(all) = hosts.find(|all| all.iter().all(|it| it.is_operator(rules))) {
                let (client, zones) = (all[0].clone(), BTreeSet::new());
                found.insert(zone.name.clone(), Opening { client, zones });
            }
        }
        let mut holders: HashMap<Option<String>, Vec<String>> = HashMap::new();
        for (holder, Opening { zones, .. }) in &found {
            let rights = zones.iter().cloned().map(Some);
            for right in rights.chain(zones.is_empty().then_some(None)) {
                let first = holders.entry(right).or_default();
                // One more than a text names, as a zone is among its own holders.
                if first.len() <= MAX_NAMED {
                    first.push(holder.clone());
                }
            }
        }
        Unconfined {
            openings: found,
            holders,
        }
    }

    /// Returns the first other zones that see the withheld routes of a zone.
    pub fn seeing(&self, zone: &str) -> Vec<String> {
        let rights = [None, Some(zone.to_owned())];
        let holders = rights
            .iter()
            .filter_map(|it| self.holders.get(it))
            .flatten();
        let others = BTreeSet::from_iter(holders.filter(|it| *it != zone));
        others.into_iter().take(MAX_NAMED).cloned().collect()
    }

    /// Returns the hosts of the zones.
    pub fn hosts(&self) -> BTreeSet<&str> {
        self.openings
            .values()
            .map(|it| it.client.host.as_str())
            .collect()
    }

    pub fn issues(&self, rules: &Rules) -> impl Iterator<Item = Issue> {
        self.openings.iter().map(|(zone, Opening { client, zones })| {
            let others: Vec<_> = zones.iter().filter(|it| *it != zone).cloned().collect();
            let (why, remedy, line) = match (others.is_empty(), client.address()) {
                (false, _) => (
                    text!(
                        "shares {:address} with {}",
                        client.host,
                        guard_wording::names(&others)
                    ),
                    "Give each zone its own address or certificate, and take the shared one out of the rules.",
                    "guard suggest".to_owned(),
                ),
                (true, Some(_)) => (
                    text!("connects from {:address}, an operator's host", client.host),
                    "Remove that operator rule, or issue a certificate for the zone and add its \
                     common name to the zone's rule.",
                    removal(rules, Role::Operator, client),
                ),
                (true, None) => (
                    Text::from("uses the Unix socket"),
                    "Connect its `ovn-ic` to the TCP ports instead.",
                    "guard".to_owned(),
                ),
            };
            let what = text!("The guard does not confine {:name}, which {}", zone, why);
            let (kind, key) = (FindingKind::ZoneUnconfined, key_of("unconfined", zone));
            let mut issue = Issue::warning(kind, key, what, Text::from(remedy));
            issue.effect = Text::from(
                "The zone learns routes that should be withheld, and can change other zones' rows.",
            );
            issue.subjects = vec![Subject::Zone(zone.clone())];
            issue.commands = vec![command(line)];
            issue.grace = GRACE;
            issue
        })
    }
}

/// Returns the finding that an unconfined zone learns a withheld route that overlaps its own prefixes, if any does.
pub fn overlap(zone: &GuardedZone) -> Option<Issue> {
    let mut routes = zone.withheld.iter();
    let (route, owner) = routes.find_map(|it| {
        Some((
            it,
            it.owner.as_ref().filter(|it| zone.seen_by.contains(it))?,
        ))
    })?;
    let what = text!(
        "{:address} of {:name} overlaps the prefixes of {:name}",
        route.network,
        zone.name,
        owner
    );
    let remedy = text!("Stop advertising the route in {:name}.", zone.name);
    let key = key_of("unconfined-overlap", &zone.name);
    let mut issue = Issue::critical(FindingKind::SubnetOverlap, key, what, remedy);
    issue.effect = text!(
        "{:name} learns the route, because the guard does not confine that zone.",
        owner
    );
    let (zone, network) = (zone.name.clone(), route.network.clone());
    issue.subjects = vec![
        Subject::Subnet { zone, network },
        Subject::Zone(owner.clone()),
    ];
    issue.grace = GRACE;
    Some(issue)
}

/// Returns a sentence for each network or certificate that appears in the rules of several zones.
pub fn shared_hosts(rules: &Rules) -> Vec<String> {
    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (zone, rule) in rules.zones() {
        let names = rule
            .hosts
            .certificates
            .iter()
            .map(|it| format!("the certificate {}", short_name(it)));
        for host in rule.hosts.from.iter().map(network_text).chain(names) {
            users.entry(host).or_default().push(short_name(zone));
        }
    }
    let shared = users.iter().filter(|(_, zones)| zones.len() > 1);
    shared
        .map(|(host, zones)| {
            format!(
                "zones {} share {host}, and therefore each other's rights",
                sentence_list(zones)
            )
        })
        .collect()
}
