//! Decides whether the held zones have revealed all the switches that they have.
//!
//! Before OVN 26.03, an active `ovn-ic` keeps writing to the southbound database while it is held: its ports, and a
//! datapath for every switch in its cached copy of the northbound database. One zone can therefore reveal what all
//! zones with the same copy need. A standby or a later release writes nothing.

use std::time::Duration;

/// Time that a running `ovn-ic` needs to try three addresses, as it backs off for up to 8 s before each.
pub const RECONNECT_TIME: Duration = Duration::from_secs(26);

/// What is known about a held host.
#[derive(Debug, Clone, Copy, Default)]
pub struct HostEvidence {
    /// See [`crate::reports::clients::HeldHost::transaction`].
    pub transaction: Option<u64>,
    /// See [`crate::reports::clients::HeldHost::is_silent`].
    pub is_silent: bool,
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
    /// Whether zones are registered but none has a known host, because their rows predate this server's records.
    pub has_only_older_rows: bool,
}

impl HostEvidence {
    /// Returns whether this host's copy contains everything in `other`'s. Only the silent releases know transit
    /// routers.
    fn has_copy_of(&self, other: &HostEvidence) -> bool {
        self.transaction == other.transaction && (self.is_silent || !other.is_silent)
    }

    fn is_connected(&self) -> bool {
        self.southbound > self.served
    }
}

impl HoldEvidence {
    /// Returns whether the southbound database shows every switch that these zones would miss.
    pub fn is_complete(&self) -> bool {
        let has_seen_all = self.duration >= RECONNECT_TIME;
        // The rows of a silent release either predate the loss, or belong to a new zone that has not reconnected yet.
        let has_rows = |host: &HostEvidence| {
            let is_registered = if has_seen_all {
                host.zones > host.served || self.has_only_older_rows
            } else {
                host.zones > host.served && !host.is_silent
            };
            host.is_connected() && is_registered
        };
        let witnesses: Vec<_> = self.hosts.iter().filter(|it| has_rows(it)).collect();
        let has_complete_copy = |host: &HostEvidence| {
            self.has_datapaths
                && host.transaction.is_some()
                && witnesses.iter().any(|it| it.has_copy_of(host))
        };
        // An `ovn-ic` that could have written but has not is a standby.
        let has_shown_ports = |host: &HostEvidence| {
            has_seen_all && (has_rows(host) || host.is_connected() && !host.is_silent)
        };
        !witnesses.is_empty()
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
        let (transaction, is_silent, zones, southbound, served) = match name {
            "active" => (1, false, 1, 1, 0),
            "standby" => (1, false, 0, 1, 0),
            "unconnected" => (1, false, 0, 0, 0),
            "restarted" => (1, false, 1, 1, 1),
            "silent" => (1, true, 0, 1, 0),
            "silent-with-rows" => (1, true, 1, 1, 0),
            "silent-with-other-copy" => (2, true, 0, 1, 0),
            "silent-and-new-zone" => (1, true, 1, 2, 1),
            _ => panic!("{name}"),
        };
        HostEvidence {
            transaction: Some(transaction),
            is_silent,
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
            ("active silent", "complete", never),
            ("active standby", "no datapath", later),
            ("active unconnected", "no datapath", never),
            ("silent-with-rows silent-with-other-copy", "complete", never),
            ("standby", "complete", never),
            ("restarted silent", "complete", never),
            ("silent-and-new-zone", "complete", never),
            ("silent-with-rows silent", "complete", later),
            ("standby silent", "older", later),
        ] {
            let verdicts = [Duration::ZERO, RECONNECT_TIME].map(|duration| {
                let evidence = HoldEvidence {
                    hosts: hosts.split_whitespace().map(host).collect(),
                    duration,
                    has_datapaths: rows != "no datapath",
                    has_only_older_rows: rows == "older",
                };
                evidence.is_complete()
            });
            assert_eq!(verdicts, expected, "{hosts}: {rows}");
        }
    }
}
