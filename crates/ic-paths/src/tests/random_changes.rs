use std::collections::{BTreeMap, BTreeSet};

use ic_rows::row::{Row, RowChange, RowId};
use ic_view::name_order::compare_names;
use ipnet::IpNet;
use proptest::collection::vec;
use proptest::prelude::*;

use super::changes;
use crate::analysis::Analysis;

/// Rows that have much in common.
fn rows() -> Vec<(RowId, Row)> {
    let mut text =
        "switch ts\nswitch ts1 169.254.101.0/24\nrouter ts\ndatapath ts 1\ndatapath ts1 1\n\
                    datapath router 1\nzone a\nzone b\n"
            .to_owned();
    for zone in ["a", "b", "c"] {
        for host in ["w1", "w2"] {
            text += &format!("gateway {zone} {host} 192.168.71.1\n");
        }
        for switch in ["ts", "ts1"] {
            text += &format!(
                "port {zone} {switch} 169.254.100.1 w1\nport {zone} {switch} 169.254.100.2\n"
            );
            for prefix in [
                "10.0.0.0/8",
                "10.0.0.0/9",
                "10.64.0.0/16",
                "10.64.1.0/24",
                "10.128.0.0/9",
                "10.129.0.0/16",
                "11.0.0.0/8",
                "0.0.0.0/0",
                "fd00::/8",
                "fd00::/9",
                "fd10::/64",
                "x",
            ] {
                text += &format!("route {zone} {switch} {prefix} 169.254.100.1\n");
            }
            for prefix in ["10.0.0.0/8", "10.64.0.0/16", "10.64.1.128/25"] {
                text += &format!("static {zone} {switch} {prefix} 169.254.100.2\n");
            }
            text += &format!("port {zone} {switch} 169.254.200.1 w2 vpc\n");
        }
    }
    let rows = changes(&text).into_iter();
    rows.filter_map(|(id, row)| Some((id, row?))).collect()
}

/// Returns all that contents show.
fn describe(analysis: &mut Analysis) -> String {
    let whole = ["a", "b", "c"].map(|name| analysis.zone(name));
    let (zones, switches, issues) = (analysis.zones(), analysis.switches(), analysis.issues());
    let traces =
        [("a", "b"), ("10.64.1.200", "11.0.0.0/8")].map(|(from, to)| analysis.trace(0, from, to));
    let reach = analysis.reach();
    format!("{zones:?}\n{whole:?}\n{switches:?}\n{issues:?}\n{traces:?}\n{reach:?}")
}

/// Returns the zones and prefixes that take packets from a subnet of another zone, from a comparison of all routes.
fn overlapping(rows: &BTreeMap<RowId, Row>) -> BTreeSet<(RowId, IpNet)> {
    let routes = rows.values().filter_map(|row| match row {
        Row::Route {
            zone,
            switch,
            prefix,
            origin,
            ..
        } => Some((
            (*zone)?,
            prefix.parse::<IpNet>().ok()?,
            switch,
            origin == "connected",
        )),
        _ => None,
    });
    let routes: Vec<_> = routes.filter(|route| route.1.prefix_len() > 0).collect();
    let ports = rows.values().filter_map(|row| match row {
        Row::Port {
            zone,
            switch,
            router,
            ..
        } => Some((zone, router, switch)),
        _ => None,
    });
    let meet = |a: &String, b: &String| {
        let mut on_a = ports.clone().filter(|port| port.2 == a);
        a == b || on_a.any(|(zone, router, _)| ports.clone().any(|it| it == (zone, router, b)))
    };
    let is_learned = |&&(zone, _, switch, _): &&(RowId, IpNet, &String, bool)| {
        ports.clone().any(|it| it.2 == switch) || !ports.clone().any(|it| *it.0 == Some(zone))
    };
    let mut found = BTreeSet::new();
    for &(zone, prefix, switch, is_connected) in routes.iter().filter(is_learned) {
        for &(owner, subnet, other_switch, _) in routes.iter().filter(is_learned).filter(|it| it.3)
        {
            let has_too = routes.iter().any(|it| (it.0, it.1) == (owner, prefix));
            if owner != zone
                && subnet.contains(&prefix)
                && meet(switch, other_switch)
                && (is_connected || !has_too)
            {
                found.insert((zone, prefix));
            }
        }
    }
    found
}

proptest! {
    #[test]
    fn changes_in_steps_equal_the_final_rows(
        steps in vec((any::<prop::sample::Index>(), any::<prop::sample::Index>(), 0..8_u8), 0..150),
    ) {
        let pool = rows();
        let mut analysis = Analysis::default();
        let mut current: BTreeMap<RowId, Row> = BTreeMap::new();
        for (place, other, kind) in steps {
            let (id, row) = place.get(&pool).clone();
            let change: RowChange = match kind {
                0 | 1 => (id, None),
                // A row can become any other one, even of another table.
                2 => (id, Some(other.get(&pool).1.clone())),
                _ => (id, Some(row)),
            };
            match change.1.clone() {
                Some(row) => drop(current.insert(id, row)),
                None => drop(current.remove(&id)),
            }
            analysis.apply([change]);
            if kind == 3 {
                describe(&mut analysis);
            }
        }
        let mut at_once = Analysis::default();
        at_once.apply(current.iter().map(|(id, row)| (*id, Some(row.clone()))));
        prop_assert_eq!(describe(&mut analysis), describe(&mut at_once));

        let conflicts = analysis.routes.prefixes().flat_map(|prefix| {
            let conflicts = analysis.overlaps.conflicts_at(prefix).iter();
            conflicts.map(move |conflict| (conflict.zone, prefix))
        });
        prop_assert_eq!(conflicts.collect::<BTreeSet<_>>(), overlapping(&current));

        analysis.apply(current.keys().map(|id| (*id, None)));
        analysis.issues();
        prop_assert_eq!(format!("{analysis:?}"), {
            let mut empty = Analysis::default();
            empty.issues();
            empty.count_examined(analysis.examined_rows());
            format!("{empty:?}")
        });
    }

    #[test]
    fn names_have_one_order(a in "[a01]{0,5}", b in "[a01]{0,5}", c in "[a01]{0,5}") {
        prop_assert_eq!(compare_names(&a, &b), compare_names(&b, &a).reverse());
        prop_assert_eq!(compare_names(&a, &b).is_eq(), a == b);
        if compare_names(&a, &b).is_le() && compare_names(&b, &c).is_le() {
            prop_assert!(compare_names(&a, &c).is_le());
        }
    }
}
