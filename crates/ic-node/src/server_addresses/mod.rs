//! Decides which addresses the start screen, `status` and the status page tell zones to connect to.

pub mod host_address;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ic_schemas::IcDatabase;
use ic_view::view::ServerAddresses;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_server::remotes::RowHosts;
use ovsdb_server::remotes::plan::{Listen, PortPlan};

use crate::observed_server::ObservedServer;

/// The hosts of a cluster.
#[derive(Clone, Copy)]
pub struct ClusterHosts<'a> {
    pub own: &'a Host,
    /// All of them, including this one.
    pub all: &'a [Host],
}

/// Returns where zones can connect. `None` if only rows open ports, or if no address serves both databases.
pub fn of(
    servers: &[(IcDatabase, Arc<ObservedServer>)],
    cluster: Option<ClusterHosts<'_>>,
) -> Option<ServerAddresses> {
    let [(_, northbound), (_, southbound)] = servers else {
        return None;
    };
    let northbound = northbound.port.as_ref()?.plan();
    let southbound = southbound.port.as_ref()?.plan();
    of_plans([&*northbound, &*southbound], cluster)
}

fn of_plans(plans: [&PortPlan; 2], cluster: Option<ClusterHosts<'_>>) -> Option<ServerAddresses> {
    if plans.iter().any(|plan| plan.listen == Listen::Rows) {
        return None;
    }
    if let Some(cluster) = cluster
        && plans.iter().all(|plan| is_for_clients(plan, cluster.own))
        && let Some(own) = at_host(plans, cluster.own)
    {
        return Some(ServerAddresses {
            hosts: cluster.all.iter().map(Host::to_string).collect(),
            ..own
        });
    }
    let mut candidates = Vec::new();
    let limits = plans.iter().filter_map(|plan| RowHosts::of(plan));
    candidates.extend(limits.filter_map(|rows| Some((rows.local_host()?.clone(), false))));
    for listen in &plans[0].addresses {
        let host = Host::from(host_address::for_clients(*listen));
        candidates.push((host, listen.is_unspecified()));
    }
    candidates.push((Host::V4(Ipv4Addr::LOCALHOST), false));
    candidates.sort_by_key(|(host, _)| host.ip().is_some_and(|ip| ip.is_loopback()));
    candidates.into_iter().find_map(|(host, is_picked)| {
        Some(ServerAddresses {
            is_picked,
            // With a separate network for clients, the other nodes' addresses in it are not known.
            lacks_nodes: cluster.is_some_and(|cluster| cluster.all.len() > 1),
            ..at_host(plans, &host)?
        })
    })
}

/// Returns whether the rows leave a member's own address to clients. It is open for the other members in any case.
fn is_for_clients(plan: &PortPlan, own: &Host) -> bool {
    let Some(mut rows) = plan.limiting_rows() else {
        return true;
    };
    rows.any(|row| row.ip().is_some_and(|ip| names::has_address(own, ip)))
}

/// Returns how clients can connect at a host of this machine, or `None` if one of the databases serves none there.
fn at_host(plans: [&PortPlan; 2], host: &Host) -> Option<ServerAddresses> {
    names::addresses(host).into_iter().find_map(|ip| {
        let serves = |plan: &PortPlan, uses_tls: bool| {
            let exclusion = plan.exclusion(SocketAddr::new(ip, plan.port), uses_tls);
            exclusion.is_none()
        };
        let is_served = |plan: &&PortPlan| serves(plan, true) || serves(plan, false);
        plans.iter().all(is_served).then(|| ServerAddresses {
            hosts: vec![host.to_string()],
            ports: plans.map(|plan| plan.port),
            has_tls: plans.map(|plan| serves(plan, true)),
            has_plaintext: plans.iter().all(|plan| serves(plan, false)),
            ..ServerAddresses::default()
        })
    })
}

#[cfg(test)]
mod tests {
    use ovsdb_server::admission::Plaintext;
    use ovsdb_server::remotes::plan::Rows;

    use super::*;

    fn listening_at(addresses: &str) -> PortPlan {
        let parse = |text: &str| text.parse().expect("an address");
        PortPlan {
            port: 1,
            listen: Listen::List,
            addresses: addresses.split(' ').map(parse).collect(),
            ..PortPlan::default()
        }
    }

    fn of_member(plan: &PortPlan) -> ServerAddresses {
        let all = [1, 2].map(|last| Host::V4([10, 0, 0, last].into()));
        let cluster = ClusterHosts {
            own: &all[0],
            all: &all,
        };
        of_plans([plan; 2], Some(cluster)).expect("addresses")
    }

    #[test]
    fn member_names_all_nodes_only_if_it_serves_at_its_own_address() {
        for (listen, expected, lacks_nodes) in [
            ("0.0.0.0", "tcp:10.0.0.1:1,tcp:10.0.0.2:1", false),
            ("10.9.0.1 10.0.0.1", "tcp:10.0.0.1:1,tcp:10.0.0.2:1", false),
            ("127.0.0.1 10.9.0.1", "tcp:10.9.0.1:1", true),
        ] {
            let found = of_member(&listening_at(listen));
            assert_eq!(found.remotes()[0], expected, "{listen}");
            assert_eq!(found.lacks_nodes, lacks_nodes, "{listen}");
        }
    }

    #[test]
    fn protocols_follow_the_settings_and_the_rows() {
        for (has_own_keys, plaintext, rows, expected) in [
            (false, None, "", (false, true)),
            (true, None, "", (true, true)),
            (true, Some(Plaintext::Refuse), "", (true, false)),
            (false, None, "pssl:1", (true, false)),
        ] {
            let found = of_member(&PortPlan {
                has_own_keys,
                plaintext,
                rows: Rows::parse([rows]),
                ..listening_at("10.0.0.1")
            });
            assert_eq!((found.has_tls[0], found.has_plaintext), expected, "{rows}");
        }
    }

    #[test]
    fn address_that_the_rows_leave_out_is_not_named() {
        let plan = PortPlan {
            listen: Listen::Unset,
            rows: Rows::parse(["ptcp:1:127.0.0.1"]),
            ..listening_at("0.0.0.0")
        };
        let found = of_plans([&plan; 2], None).expect("addresses");
        assert_eq!(found.hosts, ["127.0.0.1"]);
    }

    #[test]
    fn member_names_the_address_of_the_rows_before_its_own() {
        let all = [1, 2].map(|last| Host::V4([127, 0, 1, last].into()));
        let cluster = ClusterHosts {
            own: &all[0],
            all: &all,
        };
        for (rows, expected, lacks_nodes) in [
            ("ptcp:1:127.0.1.1", "tcp:127.0.1.1:1,tcp:127.0.1.2:1", false),
            ("ptcp:1:127.0.0.1", "tcp:127.0.0.1:1", true),
        ] {
            let plan = PortPlan {
                listen: Listen::Unset,
                rows: Rows::parse([rows]),
                member_addresses: vec![[127, 0, 1, 1].into()],
                ..listening_at("0.0.0.0")
            };
            let found = of_plans([&plan; 2], Some(cluster)).expect("addresses");
            assert_eq!(found.remotes()[0], expected, "{rows}");
            assert_eq!(found.lacks_nodes, lacks_nodes, "{rows}");
        }
    }

    #[test]
    fn databases_without_a_common_address_have_none() {
        let plans = [&listening_at("10.0.0.1"), &listening_at("10.0.0.2")];
        assert_eq!(of_plans(plans, None), None);
    }
}
