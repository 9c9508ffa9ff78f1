//! Shows the addresses in the rows of `Connection`, and compares them with those of this machine.

use ovsdb_net::address::Host;
use ovsdb_net::interfaces;

use super::plan::PortPlan;
use crate::remote::NetworkTarget;

/// The addresses and host names in some rows. A row with an invalid address adds none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowHosts(Vec<Host>);

impl RowHosts {
    pub fn new<'a>(targets: impl Iterator<Item = &'a NetworkTarget>) -> RowHosts {
        let mut hosts = Vec::from_iter(targets.filter_map(|target| target.host.clone()));
        hosts.sort();
        hosts.dedup();
        RowHosts(hosts)
    }

    /// Returns those to which the rows limit a port, or `None` if they do not limit it.
    pub fn of(plan: &PortPlan) -> Option<RowHosts> {
        plan.limiting_rows().map(RowHosts::new)
    }

    /// Returns the address to give to clients, or `None` if this machine has none of them. Loopback comes last.
    pub fn local_host(&self) -> Option<&Host> {
        let local = self.0.iter().filter(|it| interfaces::has_host(it));
        local.min_by_key(|it| is_loopback(it))
    }

    /// Returns whether the remotes are meant for other hosts, but this machine has none of their addresses.
    pub fn are_foreign(&self) -> bool {
        let is_only_loopback = !self.0.is_empty() && self.0.iter().all(is_loopback);
        !is_only_loopback && self.local_host().is_none_or(is_loopback)
    }
}

fn is_loopback(host: &Host) -> bool {
    host.ip().is_some_and(|ip| ip.is_loopback())
}

impl std::fmt::Display for RowHosts {
    /// Writes only the first few, as clients can add any number of rows.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const MAX_SHOWN: usize = 8;
        let shown = Vec::from_iter(self.0.iter().take(MAX_SHOWN).map(Host::to_string));
        match self.0.len() {
            0 => f.write_str("an invalid address"),
            1..=MAX_SHOWN => f.write_str(&shown.join(", ")),
            all => write!(f, "{} and {} more", shown.join(", "), all - MAX_SHOWN),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remotes::plan::Rows;

    fn of(targets: &str) -> Option<RowHosts> {
        RowHosts::of(&PortPlan {
            port: 1,
            rows: Rows::parse(targets.split(' ')),
            ..PortPlan::default()
        })
    }

    #[test]
    fn port_is_limited_only_if_all_its_remotes_name_an_address() {
        for (targets, expected) in [
            ("punix:a ptcp:2:10.0.0.1 ptcp:x:10.0.0.1", None),
            ("ptcp:1", None),
            ("ptcp:1:10.0.0.1 pssl:1:[::]", None),
            ("ptcp:1:10.0.0.1 pssl:1:10.0.0.1 ptcp:2", Some("10.0.0.1")),
            ("pssl:1:db1 ptcp:1:[fd00::1]", Some("fd00::1, db1")),
            ("ptcp:1:?", Some("an invalid address")),
        ] {
            let found = of(targets).map(|it| it.to_string());
            assert_eq!(found.as_deref(), expected, "{targets}");
        }
    }

    #[test]
    fn loopback_alone_is_a_choice_but_does_not_make_up_for_a_foreign_address() {
        for (targets, expected) in [
            ("ptcp:1:127.0.0.1", false),
            ("ptcp:1:127.0.0.1 pssl:1:203.0.113.77", true),
            ("ptcp:1:?", true),
        ] {
            let found = of(targets).map(|it| it.are_foreign());
            assert_eq!(found, Some(expected), "{targets}");
        }
    }
}
