//! Decides which ports are withheld: those that duplicate the address of another zone's earlier port on the same
//! transit switch.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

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
            for hop in words(port).filter_map(parse_ip) {
                let own = hops.0.entry(port.zone()).or_default();
                own.insert((switch.to_owned(), hop));
            }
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
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Address {
    Ip(IpAddr),
    Mac(Mac),
}

fn words(port: Cells<'_>) -> impl Iterator<Item = &str> {
    port_words(port.text("address"))
}

fn has_router(port: Cells<'_>) -> bool {
    port.value("external_ids").map_value("router-id").is_some()
}

/// An address on a switch.
type Claim<'a> = (&'a str, Address);

/// Returns the addresses that a port takes from other zones.
pub(super) fn claims(port: Cells<'_>) -> Vec<Claim<'_>> {
    let has_router = has_router(port);
    // Such a binding represents a northbound row. If it were hidden, the lock owner would insert it again.
    if port.text("type") == "transit-switch-port" && !has_router {
        return Vec::new();
    }
    // Routers send to the MAC address of the next hop. Other ports may share one on purpose.
    let mac = |word| parse_mac(word).filter(|_| has_router).map(Address::Mac);
    let addresses = words(port).filter_map(|it| parse_ip(it).map(Address::Ip).or_else(|| mac(it)));
    let switch = port.text("transit_switch");
    addresses.map(|it| (switch, it)).collect()
}

/// A port after a transaction.
struct Claimant<'a> {
    port: Cells<'a>,
    /// The same port before it. `None` if it is new.
    old: Option<Cells<'a>>,
    /// The claims that it had before, for the same zone.
    kept: Vec<Claim<'a>>,
    /// The claims that count only now, whichever column has changed.
    gained: Vec<Claim<'a>>,
}

impl<'a> Claimant<'a> {
    fn new(port: Cells<'a>, old: Option<Cells<'a>>) -> Claimant<'a> {
        let (kept, gained) = match old.filter(|old| old.zone() == port.zone()) {
            Some(old) if std::ptr::eq(old.row, port.row) => (claims(port), Vec::new()),
            old => {
                let earlier: HashSet<_> = old.into_iter().flat_map(claims).collect();
                claims(port)
                    .into_iter()
                    .partition(|it| earlier.contains(it))
            }
        };
        Claimant {
            port,
            old,
            kept,
            gained,
        }
    }

    fn was_published(&self) -> bool {
        self.old.is_some_and(|old| !is_marked(old))
    }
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

/// Returns ports of `after`, each with whether it is withheld. `rows` must have all rivals for their addresses.
pub(super) fn decide<'a>(
    before: &'a Version,
    after: &'a Version,
    table: TableId,
    rows: impl Iterator<Item = &'a Arc<Row>>,
) -> Vec<(Cells<'a>, bool)> {
    let cells = |row: &'a Row| Cells::new(after, table, row);
    let claimant = |row: &'a Row| {
        let old = before.row(table, &row.uuid()).map(|old| cells(old));
        Claimant::new(cells(row), old)
    };
    let mut ports: Vec<_> = rows.map(|row| claimant(row)).collect();
    let is_taken = |owners: &HashMap<Claim<'a>, Uuid>, claims: &[Claim<'a>], zone: Uuid| {
        let mut found = claims.iter().filter_map(|it| owners.get(it));
        found.any(|owner| *owner != zone)
    };
    let mut owners = HashMap::new();
    for it in ports.iter().filter(|it| it.was_published()) {
        owners.extend(it.kept.iter().map(|claim| (*claim, it.port.zone())));
    }
    // A published port keeps its addresses, even if the same transaction gives it further ones. In a tie, the port with
    // the lower tunnel key was most likely created first.
    ports.sort_by_cached_key(|it| {
        let turn = (
            is_taken(&owners, &it.gained, it.port.zone()),
            it.old.is_none(),
            !it.was_published(),
            !it.gained.is_empty(),
        );
        (
            turn,
            it.port.integer("tunnel_key"),
            it.port.text("logical_port"),
        )
    });
    owners.clear();
    let decide = |it: Claimant<'a>| {
        let (claims, zone) = ([it.kept, it.gained].concat(), it.port.zone());
        let is_withheld = is_taken(&owners, &claims, zone);
        if !is_withheld {
            owners.extend(claims.into_iter().map(|claim| (claim, zone)));
        }
        (it.port, is_withheld)
    };
    ports.into_iter().map(decide).collect()
}
