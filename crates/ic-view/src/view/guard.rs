//! The guard's part of the view: its rules, and what it withholds or refuses.

use std::sync::Arc;

use ic_addresses::network_text;
use ic_guard::rules::{Hosts, Mode, ZoneRule};
use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The guard, by the rules of the southbound database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardView {
    pub mode: GuardMode,
    /// A hash of the stored rules.
    pub revision: String,
    /// The zones that have a rule or withheld routes, by name.
    pub zones: Vec<Arc<GuardedZone>>,
    pub operators: RuleHosts,
    pub readers: RuleHosts,
    /// Number of ports that are withheld.
    pub withheld_ports: usize,
    /// What was refused in the last minutes, oldest first.
    pub refusals: Vec<Refusal>,
}

/// [`Mode`] as JSON has it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GuardMode {
    #[default]
    Off,
    Report,
    Enforce,
}

impl From<Mode> for GuardMode {
    fn from(mode: Mode) -> GuardMode {
        match mode {
            Mode::Off => GuardMode::Off,
            Mode::Report => GuardMode::Report,
            Mode::Enforce => GuardMode::Enforce,
        }
    }
}

/// The clients that a rule applies to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuleHosts {
    /// Networks and addresses.
    pub from: Vec<String>,
    /// Common names of certificates.
    pub certificates: Vec<String>,
}

impl RuleHosts {
    /// Returns the clients of several rules together.
    pub fn of<'a>(rules: impl IntoIterator<Item = &'a Hosts>) -> RuleHosts {
        let mut all = RuleHosts::default();
        for hosts in rules {
            all.from.extend(hosts.from.iter().map(network_text));
            all.certificates.extend(hosts.certificates.iter().cloned());
        }
        all
    }
}

/// The rule of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShownRule {
    #[serde(flatten)]
    pub hosts: RuleHosts,
    /// Empty if the zone may advertise all that is not another zone's.
    pub prefixes: Vec<String>,
    pub max_prefixes: Option<u32>,
    pub switches: Vec<String>,
    /// Names that the zone had before, and that the rule still covers.
    pub former_names: Vec<String>,
}

impl From<&ZoneRule> for ShownRule {
    fn from(rule: &ZoneRule) -> ShownRule {
        ShownRule {
            hosts: RuleHosts::of([&rule.hosts]),
            prefixes: rule.prefixes.iter().map(ToString::to_string).collect(),
            max_prefixes: rule.max_prefixes,
            switches: rule.switches.clone(),
            former_names: rule.former_names.clone(),
        }
    }
}

/// A zone as the guard sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardedZone {
    pub name: String,
    /// `None` if it has no rule, or one that does not parse.
    pub rule: Option<ShownRule>,
    /// Number of its distinct prefixes that pass.
    pub routes: usize,
    /// Number of its distinct prefixes that are withheld, or in mode `report` would be.
    pub withheld_count: usize,
    /// How many of them are only above its limit.
    pub above_limit: usize,
    /// The first of them.
    pub withheld: Vec<WithheldRoute>,
    /// Since when there have been any.
    pub withheld_since: Option<Timestamp>,
    /// The first of the other zones that learn them nevertheless, as they are not confined.
    pub seen_by: Vec<String>,
}

/// A prefix that other zones do not learn.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WithheldRoute {
    pub network: String,
    pub reason: WithheldReason,
    /// Another zone whose rule has the prefix.
    pub owner: Option<String>,
}

/// Why a route is withheld.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WithheldReason {
    /// Its zone may not advertise the prefix.
    #[default]
    NotAllowed,
    /// Its zone advertises as many prefixes as it may.
    Limit,
    /// Its zone has no rule, or one that does not parse.
    NoRule,
}

/// What a client was refused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RefusalKind {
    /// A connection to a client port.
    #[default]
    Connection,
    /// A transaction, a conversion or a stolen lock.
    Write,
    /// A connection to a Raft port.
    Raft,
}

/// The refusals of one kind for one client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Refusal {
    pub kind: RefusalKind,
    pub host: String,
    pub certificate: Option<String>,
    /// The zones whose rights the client had.
    pub zones: Vec<String>,
    /// The other zone whose row it tried to change last.
    pub owner: Option<String>,
    /// What it tried last, such as `delete Gateway gw1 of zone az1`. Empty for connections.
    pub what: String,
    /// Whether it was refused, and not only reported.
    pub enforced: bool,
    pub count: u64,
    pub first: Timestamp,
    pub last: Timestamp,
}
