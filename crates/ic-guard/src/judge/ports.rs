//! Decides which ports are withheld: those that duplicate the address of another zone's earlier port on the same
//! transit switch.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use ic_addresses::{Mac, parse_ip, parse_mac, port_words};
use ovsdb::{TableId, Uuid};
use ovsdb_engine::{Row, RowChange, Version};

use super::cells::Cells;
use crate::mark::MARK_KEY;

/// The next hops that lead to withheld ports, by zone and switch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct WithheldHops(HashMap<Uuid, BTreeSet<(String, IpAddr)>>);

impl WithheldHops {
    /// Returns the next hops that lead to these ports.
    pub(super) fn of<'a>(ports: impl Iterator<Item = Cells<'a>>) -> WithheldHops {
        let mut hops = WithheldHops::default();
        for port in ports {
            let switch = port.text("transit_switch");
            let own = hops.0.entry(port.zone()).or_default();
            own.extend(
                words(port)
                    .filter_map(parse_ip)
                    .map(|it| (switch.to_owned(), it)),
            );
        }
        hops
    }

    /// Returns whether a route leads to a withheld port.
    pub(super) fn has(&self, route: Cells<'_>) -> bool {
        self.0.get(&route.zone()).is_some_and(|hops| {
            let switch = route.text("transit_switch").to_owned();
            parse_ip(route.text("nexthop")).is_some_and(|hop| hops.contains(&(switch, hop)))
        })
    }
}

/// An address that only one zone may use on a switch.
#[derive(PartialEq, Eq, Hash)]
enum Claim {
    Ip(IpAddr),
    Mac(Mac),
}

fn words(port: Cells<'_>) -> impl Iterator<Item = &str> {
    port_words(port.text("address"))
}

fn has_router(port: Cells<'_>) -> bool {
    port.value("external_ids").map_value("router-id").is_some()
}

fn claims(port: Cells<'_>) -> Vec<Claim> {
    // Routers send to the MAC address of the next hop. Other ports may share one on purpose.
    let mac = |word| parse_mac(word).filter(|_| has_router(port));
    words(port)
        .filter_map(|word| {
            parse_ip(word)
                .map(Claim::Ip)
                .or_else(|| mac(word).map(Claim::Mac))
        })
        .collect()
}

pub(super) fn is_marked(port: Cells<'_>) -> bool {
    port.value("external_ids").map_value(MARK_KEY).is_some()
}

/// Returns whether a change can alter which ports are withheld. A gateway failover cannot.
pub(super) fn is_relevant(version: &Version, table: TableId, change: &RowChange) -> bool {
    let cells = |row| Cells::new(version, table, row);
    let rows = change.old.as_deref().zip(change.new.as_deref());
    !rows.is_some_and(|(old, new)| cells(old).differs_only_in(cells(new), &["gateway", "encap"]))
}

/// Returns all ports after a transaction, each with whether it is withheld.
pub(super) fn decide<'a>(
    before: &'a Version,
    after: &'a Version,
    table: TableId,
) -> Vec<(Cells<'a>, bool)> {
    let cells = |row: &'a Row| Cells::new(after, table, row);
    let mut ports: Vec<Cells<'a>> = after.table(table).rows().map(|row| cells(row)).collect();
    // A published port keeps its addresses. In a tie, the port with the lower tunnel key was most likely created first.
    ports.sort_by_cached_key(|port| {
        let old = before.row(table, &port.row.uuid()).map(|row| cells(row));
        let is_same = |old: Cells<'_>| {
            ["address", "transit_switch"]
                .iter()
                .all(|it| old.value(it) == port.value(it))
        };
        let turn = old.map_or((true, true, true), |old| {
            (false, is_marked(old), !is_same(old))
        });
        (turn, port.integer("tunnel_key"), port.text("logical_port"))
    });
    let mut owners: HashMap<(&str, Claim), Uuid> = HashMap::new();
    let decide = |port: Cells<'a>| {
        let (switch, zone) = (port.text("transit_switch"), port.zone());
        let claims: Vec<_> = claims(port).into_iter().map(|it| (switch, it)).collect();
        // Such a binding represents a northbound row. If it were hidden, the lock owner would insert it again.
        let is_shared = port.text("type") == "transit-switch-port" && !has_router(port);
        let is_withheld = !is_shared
            && claims
                .iter()
                .any(|it| owners.get(it).is_some_and(|owner| *owner != zone));
        if !is_withheld && !is_shared {
            owners.extend(claims.into_iter().map(|claim| (claim, zone)));
        }
        (port, is_withheld)
    };
    ports.into_iter().map(decide).collect()
}
