//! What servers tell each other and the commands about the guard.

use std::net::IpAddr;

use ic_guard::rules::{Grant, Rules};
use ic_view::view::{Evidence, Refusal, Writer, Zone};
use serde::{Deserialize, Serialize};

/// A client, as the rules identify it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardClient {
    /// See [`super::member::Origin::host`].
    pub host: String,
    /// The common name of its certificate.
    pub certificate: Option<String>,
}

impl GuardClient {
    /// Returns its address. `None` for a client on a Unix socket, which is an operator.
    pub fn address(&self) -> Option<IpAddr> {
        address_of(&self.host)
    }

    /// Returns the permissions that the rules give this client, or `None` if no rule matches it.
    pub fn grant<'a>(&self, rules: &'a Rules) -> Option<&'a Grant> {
        rules.identify(self.address(), self.certificate.as_deref())
    }

    /// Returns whether it may do everything while the rules are enforced.
    pub fn is_operator(&self, rules: &Rules) -> bool {
        self.address().is_none() || self.grant(rules).is_some_and(|grant| grant.is_operator)
    }

    /// Returns whether it may write the rows of a zone while the rules are enforced.
    pub fn may_write(&self, rules: &Rules, zone: &str) -> bool {
        self.is_operator(rules) || self.grant(rules).is_some_and(|it| it.zones.contains(zone))
    }
}

/// A client that runs `ping --publish`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardPublisher {
    /// The zone of its gateway. `None` if it has had nothing to publish.
    pub zone: Option<String>,
    pub client: GuardClient,
}

/// Returns the IP address of a host, without the scope of a link-local one.
pub(crate) fn address_of(host: &str) -> Option<IpAddr> {
    host.split('%').next()?.parse().ok()
}

/// The guard's part of a member's report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardReport {
    /// Whether the member has the guard. The reports of other programs lack this part.
    pub has_guard: bool,
    pub refusals: Vec<Refusal>,
    /// Its clients that monitor the zones' rows, as `ovn-ic` does.
    pub clients: Vec<GuardClient>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub publishers: Vec<GuardPublisher>,
    /// The hosts of members that it knows to run a program without the guard.
    pub unguarded_members: Vec<String>,
}

/// The result of the method `ovn_ic_db.guard`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardClients {
    /// The revision of the committed southbound rules, which the view has a moment later.
    pub revision: String,
    /// The clients of all members that monitor the zones' rows.
    pub clients: Vec<GuardClient>,
    /// The publishers of all members.
    pub publishers: Vec<GuardPublisher>,
}

/// Returns the hosts that are known to write a zone. Excludes hosts inferred only from the session count, which may
/// belong to another zone.
pub fn known_writers(zone: &Zone) -> &[Writer] {
    match zone.evidence {
        Some(Evidence::Count) => &[],
        _ => &zone.writers,
    }
}
