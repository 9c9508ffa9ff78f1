//! The kinds of evidence that a zone is connected.

use serde::{Deserialize, Serialize};

use super::{Connection, Zone};

/// How it is known that a zone is connected, the strongest evidence first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Evidence {
    /// A rule of the guard names the session of an `ovn-ic` for this zone alone.
    Rule,
    /// An open session of an `ovn-ic` has written for the zone.
    Write,
    /// An `ovn-ic` is connected from a host that only this zone has written from, or from its gateway.
    Host,
    /// There are as many sessions of `ovn-ic` that cannot be named as there are zones without one.
    #[serde(other)]
    Count,
}

impl Zone {
    /// Returns whether the zone's `ovn-ic` may be running, so that a removal would not last.
    pub fn may_be_running(&self) -> bool {
        !matches!(self.connection, Connection::Gone { .. }) || !self.possible_hosts.is_empty()
    }
}
