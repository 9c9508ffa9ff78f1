//! Decides whether the held zones have revealed all the switches that they have.
//!
//! Before OVN 26.03, an active `ovn-ic` keeps writing to the southbound database while it is held: its ports, and a
//! datapath for every switch in its cached copy of the northbound database. One zone can therefore reveal what all
//! zones with the same copy need. A standby writes nothing. Neither does a later release, so no evidence ends its
//! hold.

use std::collections::HashSet;
use std::time::Duration;

/// Time that a running `ovn-ic` needs to try three addresses, as it backs off for up to 8 s before each.
pub const RECONNECT_TIME: Duration = Duration::from_secs(26);

/// What is known about a held host.
#[derive(Debug, Clone, Copy, Default)]
pub struct HostEvidence {
    /// See [`crate::reports::clients::HeldHost::transaction`].
    pub transaction: Option<u64>,
    /// Number of registered zones whose `ovn-ic` runs there.
    pub zones: usize,
    /// Number of its southbound sessions, or 0 if the last transaction of one has failed.
    pub southbound: usize,
    /// The highest number of concurrent northbound sessions that it has had. Their zones know only this database's
    /// switches.
    pub served: usize,
}

/// What the decision is based on.
#[derive(Debug, Clone, Default)]
pub struct HoldEvidence {
    pub hosts: Vec<HostEvidence>,
    /// How long this server has seen the zones being held.
    pub duration: Duration,
    /// Whether any switch has a datapath.
    pub has_datapaths: bool,
}

impl HostEvidence {
    fn is_connected(&self) -> bool {
        self.southbound > self.served
    }
}

impl HoldEvidence {
    /// Returns the hosts whose zones have written their rows.
    fn witnesses(&self) -> impl Iterator<Item = &HostEvidence> {
        let hosts = self.hosts.iter();
        hosts.filter(|host| host.is_connected() && host.zones > host.served)
    }

    /// Returns the transactions whose switches all show in the southbound database.
    pub fn shown_transactions(&self) -> HashSet<u64> {
        if !self.has_datapaths {
            return HashSet::new();
        }
        self.witnesses().filter_map(|it| it.transaction).collect()
    }

    /// Returns whether the southbound database shows every switch that these zones would miss.
    pub fn is_complete(&self) -> bool {
        let has_seen_all = self.duration >= RECONNECT_TIME;
        let shown = self.shown_transactions();
        let has_complete_copy =
            |host: &HostEvidence| host.transaction.is_some_and(|id| shown.contains(&id));
        // An `ovn-ic` that could have written but has not is a standby.
        let has_shown_ports = |host: &HostEvidence| has_seen_all && host.is_connected();
        self.witnesses().next().is_some()
            && self
                .hosts
                .iter()
                .all(|it| has_complete_copy(it) || has_shown_ports(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(name: &str) -> HostEvidence {
        let (transaction, zones, southbound, served) = match name {
            "active" => (1, 1, 1, 0),
            "standby" => (1, 0, 1, 0),
            "unconnected" => (1, 0, 0, 0),
            "other-copy" => (2, 0, 0, 0),
            "restarted" => (1, 1, 1, 1),
            _ => panic!("{name}"),
        };
        HostEvidence {
            transaction: Some(transaction),
            zones,
            southbound,
            served,
        }
    }

    #[test]
    fn zones_are_served_only_with_evidence() {
        let (at_once, later, never) = ([true, true], [false, true], [false, false]);
        for (hosts, rows, expected) in [
            ("", "complete", never),
            ("active active", "complete", at_once),
            ("active standby unconnected", "complete", at_once),
            ("active other-copy", "complete", never),
            ("active standby", "no datapath", later),
            ("active unconnected", "no datapath", never),
            ("standby", "complete", never),
            ("restarted standby", "complete", never),
        ] {
            let verdicts = [Duration::ZERO, RECONNECT_TIME].map(|duration| {
                let evidence = HoldEvidence {
                    hosts: hosts.split_whitespace().map(host).collect(),
                    duration,
                    has_datapaths: rows != "no datapath",
                };
                evidence.is_complete()
            });
            assert_eq!(verdicts, expected, "{hosts}: {rows}");
        }
    }
}
