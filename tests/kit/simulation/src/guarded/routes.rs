//! The invariants that the routes must satisfy in every database version.

use std::collections::BTreeSet;

use ic_addresses::route_prefix;
use ic_guard::mark::MARK_KEY;
use ic_guard::rules::{Mode, Rules};
use ovsdb::{Datum, Uuid};
use ovsdb_engine::{Row, Version};

use super::{ZONES, zone_row};

/// The prefix of a route that one zone inserts for another while the rules are enforced.
pub(super) const FOREIGN: &str = "192.0.2.0/24";

struct Route<'a> {
    id: Uuid,
    zone: Option<Uuid>,
    prefix: &'a str,
    mark: Option<&'a str>,
}

/// Returns a table's rows, each with its values in some columns. There are none if the schema lacks the table.
fn values<'a, const N: usize>(
    version: &'a Version,
    table: &str,
    columns: [&str; N],
) -> Vec<[&'a Datum; N]> {
    let Some(table) = version.schema().find(table) else {
        return Vec::new();
    };
    let columns = columns.map(|name| version.schema().table(table).find(name).expect("a column"));
    let values = |row: &'a Row| columns.map(|column| row.get(column));
    version.table(table).rows().map(|row| values(row)).collect()
}

fn routes(version: &Version) -> Vec<Route<'_>> {
    let rows = values(
        version,
        "Route",
        ["_uuid", "availability_zone", "ip_prefix", "external_ids"],
    );
    let routes = rows.into_iter().map(|[id, zone, prefix, keys]| Route {
        id: id.atoms()[0].as_uuid().unwrap_or_default(),
        zone: zone.atoms()[0].as_uuid(),
        prefix: prefix.atoms()[0].as_str().unwrap_or_default(),
        mark: keys.map_value(MARK_KEY),
    });
    routes.collect()
}

/// Returns the UUIDs of the routes that a zone may see.
pub(super) fn visible_to(zone: u8, version: &Version) -> BTreeSet<String> {
    let routes = routes(version).into_iter();
    let visible = routes.filter(|it| it.mark.is_none() || it.zone == Some(zone_row(zone)));
    visible.map(|route| route.id.to_string()).collect()
}

/// Returns what contradicts the rules in a version, or `None` if nothing does.
pub(super) fn fault_in(version: &Version) -> Option<String> {
    let [keys] = *values(version, "IC_SB_Global", ["external_ids"]).first()?;
    let rules = Rules::parse(
        keys.pairs()
            .iter()
            .filter_map(|(k, v)| k.as_str().zip(v.as_str())),
    );
    let routes = routes(version);
    if routes.iter().any(|route| route.prefix == FOREIGN) {
        return Some("a zone has inserted a route of another".to_owned());
    }
    if rules.mode() != Mode::Enforce {
        let marked = routes.iter().find(|route| route.mark.is_some())?;
        return Some(format!("{} is withheld without enforcement", marked.prefix));
    }
    (1..=ZONES).find_map(|zone| {
        let name = format!("az{zone}");
        let own = || {
            routes
                .iter()
                .filter(move |it| it.zone == Some(zone_row(zone)))
        };
        let published: BTreeSet<&str> = own()
            .filter(|it| it.mark.is_none())
            .map(|it| it.prefix)
            .collect();
        let limit = rules.zones()[&name].max_prefixes? as usize;
        let is_right = |route: &&Route<'_>| {
            let is_allowed =
                route_prefix(route.prefix).is_some_and(|it| rules.may_advertise(&name, it));
            let has_place = published.len() < limit || published.contains(route.prefix);
            match route.mark {
                None => is_allowed && published.len() <= limit,
                Some(mark) => mark == name && !(is_allowed && has_place),
            }
        };
        let wrong = own().find(|route| !is_right(route))?;
        Some(format!(
            "{} has the mark {:?}, against {:?}",
            wrong.prefix,
            wrong.mark,
            rules.stored()
        ))
    })
}
