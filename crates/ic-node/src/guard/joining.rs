//! Decides which hosts the leader adds to its cluster while the guard does not enforce.
//!
//! This keeps out a stray node, such as a test machine with a copy of the settings, which would count toward the quorum
//! from then on. Connections are left alone, so that members behind NAT reconnect, and removed nodes learn their state.

use std::net::IpAddr;
use std::time::Duration;

use ic_bootstrap::NodeReport;
use ic_guard::rules::Mode;
use ovsdb_net::address::Host;
use ovsdb_net::names;

use super::Guard;

/// Minimum time between two log lines about hosts that may not join.
pub(super) const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Returns whether a server that connects from `source` may become the member at `address`.
///
/// The source decides, as any host can claim an address. Only a server on this host is taken at its word, because
/// `ovsdb-server` does not connect from its own address.
fn may_join(source: &Host, address: &str, is_listed: impl Fn(IpAddr) -> bool) -> bool {
    let has_listed = |host: &Host| {
        let mut all = names::addresses(host).into_iter();
        all.any(|it| is_listed(it.to_canonical()))
    };
    let is_here = source
        .ip()
        .is_some_and(|it| it.to_canonical().is_loopback());
    has_listed(source) || is_here && Host::of_address(address).is_some_and(|it| has_listed(&it))
}

impl Guard {
    /// Returns whether a server may become a member, and logs a refusal. Without `NODE_IPS`, any server may.
    pub(super) fn admit_member(&self, source: &Host, address: &str) -> bool {
        // An enforcing guard has checked the request before it got here, and also knows the operators' certificates.
        if self.nodes.is_empty() || self.rules().mode() == Mode::Enforce {
            return true;
        }
        let of_others = self.listed_by_other_members();
        let is_listed =
            |ip| self.is_node(ip) || of_others.iter().any(|it| names::has_address(it, ip));
        let is_admitted = may_join(source, address, is_listed);
        if !is_admitted && self.join_log_limit.allow().is_some() {
            tracing::warn!(
                db = self.database,
                "host {source} may not join, as no member lists it in NODE_IPS; if it is to join, run `ovn-ic-db cluster add {source}`"
            );
        }
        is_admitted
    }

    /// Returns the nodes that the other members list. While a new `NODE_IPS` is rolled out, it must not matter which of
    /// them leads. A disconnected member does not count, as its last list may have a node that was removed since.
    fn listed_by_other_members(&self) -> Vec<Host> {
        let Some(node) = self.node() else {
            return Vec::new();
        };
        let connected = node.members().into_keys();
        let connected = connected.filter(|it| node.is_connected(*it));
        connected
            .filter_map(|it| NodeReport::parse(&node.announcement(it)?, None).listed)
            .flatten()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claimed_address_counts_only_on_this_host() {
        for (source, address, expected) in [
            ("10.0.0.1", "tcp:10.0.0.1:6647", true),
            ("::ffff:10.0.0.1", "ssl:192.168.0.1:6647", true),
            ("10.0.0.9", "tcp:10.0.0.9:6647", false),
            ("10.0.0.9", "tcp:10.0.0.1:6647", false),
            ("127.0.0.1", "tcp:10.0.0.1:6647", true),
            ("127.0.0.1", "tcp:10.0.0.9:6647", false),
        ] {
            let host = Host::parse(source).expect("a host");
            let found = may_join(&host, address, |it| it == IpAddr::from([10, 0, 0, 1]));
            assert_eq!(found, expected, "{source} {address}");
        }
    }
}
