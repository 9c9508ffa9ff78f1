//! The rules: which hosts belong to which zone or to an operator, and what a zone may advertise.

mod certificate;
mod default_route;
mod file;
mod network;
mod owners;
mod pattern;
mod stored;
#[cfg(test)]
mod tests;
pub mod typed;
mod words;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::net::IpAddr;
use std::sync::OnceLock;

use ic_addresses::unquoted;
use ipnet::IpNet;

pub use certificate::{has_any_id, matches_certificate, renewable_name, without_id};
pub use default_route::{is_default_route, missing_placeholders, summarize_routes};
pub use file::{export, import};
use network::NetworkMap;
pub use owners::NetworkOwners;
pub use pattern::matches_pattern;
pub use stored::{KEY_PREFIX, MODE_KEY, Role, zone_key};

/// What the guard does about a violation of the rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mode {
    /// Ignores it.
    #[default]
    Off,
    /// Shows it, and refuses nothing.
    Report,
    /// Refuses or withholds it.
    Enforce,
}

impl Mode {
    /// Returns the value that is stored under [`MODE_KEY`].
    pub fn as_str(self) -> &'static str {
        match self {
            Mode::Off => "off",
            Mode::Report => "report",
            Mode::Enforce => "enforce",
        }
    }

    fn parse(value: &str) -> Option<Mode> {
        [Mode::Off, Mode::Report, Mode::Enforce]
            .into_iter()
            .find(|mode| mode.as_str().eq_ignore_ascii_case(unquoted(value)))
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

/// The clients that a rule applies to. One match is enough.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hosts {
    /// The networks that they connect from.
    pub from: Vec<IpNet>,
    /// The common names of their certificates.
    pub certificates: Vec<String>,
}

impl Hosts {
    /// Returns whether no client matches.
    pub fn is_empty(&self) -> bool {
        self.from.is_empty() && self.certificates.is_empty()
    }

    /// Returns whether clients match only with a certificate.
    pub fn has_only_certificates(&self) -> bool {
        self.from.is_empty() && !self.certificates.is_empty()
    }
}

/// The rule of one zone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZoneRule {
    pub hosts: Hosts,
    /// The networks within which it may advertise. If empty, it may advertise anything outside other zones' prefixes.
    /// A /0 is special: see [`ZoneRule::owned_prefixes`].
    pub prefixes: Vec<IpNet>,
    /// The limit of distinct prefixes that it may advertise. `None` for no limit.
    pub max_prefixes: Option<u32>,
    /// Patterns for the transit switches that it may create, change and delete.
    pub switches: Vec<String>,
    /// Names that the zone had before, and that the rule also covers.
    pub former_names: Vec<String>,
}

impl ZoneRule {
    /// Returns whether the zone may write the transit switch of this name.
    pub fn may_write_switch(&self, name: &str) -> bool {
        self.switches
            .iter()
            .any(|pattern| matches_pattern(pattern, name))
    }
}

/// A stored key that does not parse. It grants nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokenRule {
    pub key: String,
    pub value: String,
    /// What is wrong with it.
    pub error: String,
}

impl BrokenRule {
    /// Returns the zone that the rule is for. `None` for other keys.
    pub fn zone(&self) -> Option<&str> {
        self.key.strip_prefix(stored::ZONE_PREFIX)
    }

    /// Returns the parts of the rule that parse.
    pub fn readable_part(&self) -> ZoneRule {
        stored::parse_value(&self.value).0
    }
}

/// What the rules grant to a client.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Grant {
    /// Whether the client may do everything.
    pub is_operator: bool,
    /// Whether a rule makes the client a reader.
    pub is_reader: bool,
    /// The zones whose rights it has.
    pub zones: BTreeSet<String>,
}

impl Grant {
    /// Returns whether the client sees withheld rows of all zones. A zone on a reader's host does not, or it would learn them.
    pub fn sees_all(&self) -> bool {
        self.is_operator || self.is_reader && self.zones.is_empty()
    }
}

/// The rules of one database, with indexes.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    stored: BTreeMap<String, String>,
    mode: Mode,
    zones: BTreeMap<String, ZoneRule>,
    operators: BTreeMap<String, Hosts>,
    readers: BTreeMap<String, Hosts>,
    /// The present name for each former name of a zone.
    renamed: BTreeMap<String, String>,
    broken: Vec<BrokenRule>,
    by_certificate: HashMap<String, Grant>,
    by_network: NetworkMap<Grant>,
    /// Built on first use, like `host_owners`, as most copies of the rules are only compared.
    prefix_owners: OnceLock<NetworkOwners>,
    host_owners: OnceLock<NetworkOwners>,
    uses_certificates: bool,
}

impl PartialEq for Rules {
    fn eq(&self, other: &Rules) -> bool {
        self.stored == other.stored
    }
}

impl Eq for Rules {}

impl Rules {
    /// Reads the rules among the pairs of `external_ids`.
    ///
    /// Parsing fails closed, so an unknown mode counts as `enforce`. The readable part of a broken rule still has an
    /// effect: its hosts do not fall back to a wider rule, and its prefixes do not become free for others.
    pub fn parse<K: AsRef<str>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (K, V)>) -> Rules {
        Rules::default().reparse(pairs)
    }

    /// Reads other rules like [`Rules::parse`], and saves the work for the zones whose rules are the same as here.
    pub fn reparse<K: AsRef<str>, V: AsRef<str>>(
        &self,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Rules {
        let stored: BTreeMap<String, String> = pairs
            .into_iter()
            .filter(|(key, _)| key.as_ref().starts_with(KEY_PREFIX))
            .map(|(key, value)| (key.as_ref().to_owned(), value.as_ref().to_owned()))
            .collect();
        let mut rules = Rules::default();
        for (key, value) in &stored {
            let zone = key.strip_prefix(stored::ZONE_PREFIX);
            let same = zone.filter(|_| self.stored.get(key) == Some(value));
            let known = same.and_then(|zone| self.zones.get(zone));
            if let Err(error) = rules.add(key, value, known) {
                let (key, value) = (key.clone(), value.clone());
                rules.broken.push(BrokenRule { key, value, error });
            }
        }
        rules.stored = stored;
        rules.add_former_names();
        let mut zones = rules.zones.values();
        rules.uses_certificates = zones.any(|it| !it.hosts.certificates.is_empty());
        rules
    }

    /// Gives the clients of renamed zones the rights of their former names, unless such a name has a rule again.
    fn add_former_names(&mut self) {
        let renamed = self
            .zones
            .iter()
            .filter(|(_, rule)| !rule.former_names.is_empty());
        let renamed: Vec<_> = renamed
            .map(|(zone, rule)| (zone.clone(), rule.clone()))
            .collect();
        for (zone, rule) in renamed {
            for former in rule.former_names {
                if !self.stored.contains_key(&zone_key(&former))
                    && !self.renamed.contains_key(&former)
                {
                    self.grant(&rule.hosts, |grant| grant.zones.extend([former.clone()]));
                    self.renamed.insert(former, zone.clone());
                }
            }
        }
    }

    fn add(&mut self, key: &str, value: &str, known: Option<&ZoneRule>) -> Result<(), String> {
        if key == MODE_KEY {
            let mode = Mode::parse(value);
            self.mode = mode.unwrap_or(Mode::Enforce);
            let error = || format!("\"{value}\" is not off, report or enforce");
            return mode.map(drop).ok_or_else(error);
        }
        let (rule, error) =
            known.map_or_else(|| stored::parse_value(value), |it| (it.clone(), None));
        if let Some(zone) = key.strip_prefix(stored::ZONE_PREFIX) {
            self.grant(&rule.hosts, |grant| {
                grant.zones.extend(error.is_none().then(|| zone.to_owned()));
            });
            error.map_or(Ok(()), Err)?;
            self.zones.insert(zone.to_owned(), rule);
        } else if let Some(role) = Role::of_key(key) {
            let has_only_hosts = rule
                == ZoneRule {
                    hosts: rule.hosts.clone(),
                    ..ZoneRule::default()
                };
            let too_much = || format!("{} has only from= and certificate=", role.with_article());
            let error = error.or_else(|| (!has_only_hosts).then(too_much));
            self.grant(&rule.hosts, |grant| match role {
                Role::Operator => grant.is_operator |= error.is_none(),
                Role::Reader => grant.is_reader |= error.is_none(),
            });
            error.map_or(Ok(()), Err)?;
            let holders = match role {
                Role::Operator => &mut self.operators,
                Role::Reader => &mut self.readers,
            };
            holders.insert(key.to_owned(), rule.hosts);
        } else {
            return Err("this version does not know the key".into());
        }
        Ok(())
    }

    fn grant(&mut self, hosts: &Hosts, extend: impl Fn(&mut Grant)) {
        for network in &hosts.from {
            extend(self.by_network.entry(*network));
        }
        for name in &hosts.certificates {
            extend(self.by_certificate.entry(name.clone()).or_default());
        }
    }

    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns the keys and values that the rules were read from.
    pub fn stored(&self) -> &BTreeMap<String, String> {
        &self.stored
    }

    /// Returns the valid zone rules, by zone name.
    pub fn zones(&self) -> &BTreeMap<String, ZoneRule> {
        &self.zones
    }

    /// Returns the valid operator rules, by key.
    pub fn operators(&self) -> &BTreeMap<String, Hosts> {
        &self.operators
    }

    /// Returns the valid rules for a role, by key.
    pub fn holders(&self, role: Role) -> &BTreeMap<String, Hosts> {
        match role {
            Role::Operator => &self.operators,
            Role::Reader => &self.readers,
        }
    }

    /// Returns the name under which a zone's rule is stored: its own, unless it was renamed.
    pub fn present_name<'a>(&'a self, zone: &'a str) -> &'a str {
        self.renamed.get(zone).map_or(zone, String::as_str)
    }

    /// Returns the rule that covers a zone, or `None` if no valid rule does.
    pub fn rule_of(&self, zone: &str) -> Option<&ZoneRule> {
        self.zones.get(self.present_name(zone))
    }

    pub fn broken(&self) -> &[BrokenRule] {
        &self.broken
    }

    /// Returns a client's rights: by its certificate name if a rule lists it, and otherwise by the longest network that
    /// contains its address. `None` if no rule grants it anything.
    pub fn identify(&self, address: Option<IpAddr>, certificate: Option<&str>) -> Option<&Grant> {
        let by_address = || {
            let host = IpNet::from(address?.to_canonical());
            self.by_network.containing(host).next()
        };
        let by_name = |name: &str| {
            let renewable = || self.by_certificate.get(&renewable_name(name)?);
            self.by_certificate.get(name).or_else(renewable)
        };
        certificate
            .and_then(by_name)
            .or_else(by_address)
            .filter(|grant| grant.sees_all() || !grant.zones.is_empty())
    }

    /// Returns the prefixes that the zones own, also by broken rules.
    pub fn prefix_owners(&self) -> &NetworkOwners {
        self.prefix_owners.get_or_init(|| {
            let broken = self.broken.iter();
            let broken =
                Vec::from_iter(broken.filter_map(|it| Some((it.zone()?, it.readable_part()))));
            let valid = self.zones.iter().map(|(zone, rule)| (zone.as_str(), rule));
            let all = valid.chain(broken.iter().map(|(zone, rule)| (*zone, rule)));
            NetworkOwners::new(all.map(|(zone, rule)| (zone, rule.owned_prefixes())))
        })
    }

    /// Returns the networks that the zones with valid rules connect from.
    pub fn host_owners(&self) -> &NetworkOwners {
        self.host_owners.get_or_init(|| {
            let zones = self.zones.iter();
            NetworkOwners::new(
                zones.map(|(zone, rule)| (zone.as_str(), rule.hosts.from.iter().copied())),
            )
        })
    }

    /// Returns whether any zone is identified by a certificate.
    pub fn uses_certificates(&self) -> bool {
        self.uses_certificates
    }

    /// Returns whether a zone may advertise a prefix, apart from its limit. A zone without a rule may not.
    pub fn may_advertise(&self, zone: &str, prefix: IpNet) -> bool {
        let (owners, zone) = (self.prefix_owners(), self.present_name(zone));
        match self.zones.get(zone) {
            None => false,
            Some(rule) if rule.prefixes.is_empty() => owners.containing(prefix).next().is_none(),
            Some(rule) if is_default_route(&prefix) => rule.prefixes.contains(&prefix.trunc()),
            Some(_) => owners.covers(zone, prefix),
        }
    }
}
