//! Preserves the values in a running database that zones depend on: tunnel keys and counters.
//!
//! These values are not configuration: `ovn-ic` chose them, and restoring older ones does harm. If the tunnel key of a
//! port in use changes, `ovn-controller` of OVN 23.03 drops the port's traffic until it recomputes all flows. A live
//! value is kept only if it is valid together with the restored rows.

use std::collections::HashMap;

use ovsdb::Uuid;
use ovsdb_engine::Version;

use super::counters::{self, COUNTER};
use super::edits::Edits;
use super::tunnel_keys::{self, Binding, KeyChange, Kind};
use crate::commands::named_rows::{NamedRow, rows};

pub const NB_GLOBAL: &str = "IC_NB_Global";
pub const SB_GLOBAL: &str = "IC_SB_Global";
pub const ZONES: &str = "Availability_Zone";
pub const DATAPATHS: &str = "Datapath_Binding";
pub const PORTS: &str = "Port_Binding";
pub const ROUTES: &str = "Route";

/// Returns the data of a backup with the live tunnel keys, and the keys that change nevertheless. `is_kept` selects the
/// live rows that the restore adds to those of the backup.
///
/// # Errors
/// If no tunnel key is left for a row.
pub fn with_keys(
    live: &Version,
    backup: Version,
    is_kept: impl Fn(Uuid) -> bool,
) -> anyhow::Result<(Version, Vec<KeyChange>)> {
    // Running zones write their own tunnels again after the restore, so those count too.
    let has_vxlan = uses_vxlan(&backup) || uses_vxlan(live);
    let mut edits = Edits::default();
    let mut changes = Vec::new();
    for (kind, table) in [(Kind::Datapath, DATAPATHS), (Kind::Port, PORTS)] {
        let wanted = bindings(&backup, kind, table);
        let present = bindings(live, kind, table).into_iter();
        let (kept, replaced): (Vec<_>, Vec<_>) = present.partition(|it| is_kept(it.uuid));
        let (keys, changed) = tunnel_keys::assign(kind, &replaced, &kept, &wanted, has_vxlan)?;
        for (binding, key) in wanted
            .iter()
            .zip(keys)
            .filter(|(binding, key)| binding.key != *key)
        {
            edits.set(table, binding.uuid, "tunnel_key", key);
        }
        changes.extend(changed);
    }
    Ok((edits.apply(backup)?, changes))
}

/// Returns the data of a backup, which must have the live schema, with the live counters. `counter` replaces those; see
/// [`counters::Counters::correction`].
pub fn with_counters(
    live: &Version,
    backup: Version,
    counter: Option<i64>,
) -> anyhow::Result<Version> {
    let mut edits = Edits::default();
    match counter {
        Some(value) => correct_counters(live, &backup, value, &mut edits),
        None => keep_counters(live, &backup, &mut edits),
    }
    edits.apply(backup)
}

/// Returns the global row of either database.
pub fn global_row(version: &Version) -> Option<NamedRow<'_>> {
    rows(version, NB_GLOBAL)
        .chain(rows(version, SB_GLOBAL))
        .next()
}

fn uses_vxlan(version: &Version) -> bool {
    rows(version, "Encap").any(|row| row.text("type") == "vxlan")
}

/// Returns whether a backup has tunnel keys.
pub fn has_tunnel_keys(backup: &Version) -> bool {
    [DATAPATHS, PORTS]
        .iter()
        .any(|table| rows(backup, table).next().is_some())
}

/// Keeps the live counters. The northbound one must not fall, and no southbound one may rise above it.
fn keep_counters(live: &Version, backup: &Version, edits: &mut Edits) {
    let global = |version, table| rows(version, table).next();
    for (table, column) in [
        (NB_GLOBAL, COUNTER),
        (NB_GLOBAL, "sb_ic_cfg"),
        (SB_GLOBAL, COUNTER),
    ] {
        let restored = global(backup, table);
        let Some(present) = global(live, table) else {
            if let Some(row) =
                restored.filter(|row| table == SB_GLOBAL && row.integer(column).is_some())
            {
                edits.set(table, row.uuid(), column, 0);
            }
            continue;
        };
        // If the backup has no such row, one with only the counters stays.
        if let Some(value) = present
            .integer(column)
            .filter(|value| *value != 0 || restored.is_some())
        {
            edits.set(table, restored.unwrap_or(present).uuid(), column, value);
        }
    }
    // All zones have reached this value, so a zone that returns does not hold up the others.
    let reached = global(live, SB_GLOBAL).and_then(|row| row.integer(COUNTER));
    set_zone_counters(live, backup, edits, |own| own.or(reached).unwrap_or(0));
}

/// Sets the global counters to `value`, and lowers those of the zones that are above it.
fn correct_counters(live: &Version, backup: &Version, value: i64, edits: &mut Edits) {
    // A client may have raised the northbound counter since the value was chosen.
    let value = value.max(counters::requested(live));
    for (table, columns) in [
        (NB_GLOBAL, &[COUNTER, "sb_ic_cfg"][..]),
        (SB_GLOBAL, &[COUNTER]),
    ] {
        if backup.schema().find(table).is_none() {
            continue;
        }
        let row = rows(backup, table).chain(rows(live, table)).next();
        let row = row.map_or_else(Uuid::new_v4, |row| row.uuid());
        for column in columns {
            edits.set(table, row, column, value);
        }
    }
    set_zone_counters(live, backup, edits, |own| own.unwrap_or(value).min(value));
}

/// Sets the counter of each restored zone to what `choose` returns for its live one.
fn set_zone_counters(
    live: &Version,
    backup: &Version,
    edits: &mut Edits,
    choose: impl Fn(Option<i64>) -> i64,
) {
    let zones =
        rows(live, ZONES).filter_map(|zone| Some((zone.text("name"), zone.integer(COUNTER)?)));
    let zones: HashMap<String, i64> = zones.collect();
    for zone in rows(backup, ZONES).filter(|zone| zone.integer(COUNTER).is_some()) {
        let value = choose(zones.get(&zone.text("name")).copied());
        edits.set(ZONES, zone.uuid(), COUNTER, value);
    }
}

/// Returns the rows of a table with tunnel keys.
fn bindings(version: &Version, kind: Kind, table: &str) -> Vec<Binding> {
    // The datapath of a transit router has no name. Its ports have the router's name and its northbound UUID.
    let names =
        rows(version, PORTS).map(|port| (port.text("nb_ic_uuid"), port.text("transit_switch")));
    let router_names: HashMap<String, String> = match kind {
        Kind::Datapath => names.collect(),
        Kind::Port => HashMap::new(),
    };
    let binding = |row: NamedRow<'_>| {
        let (switch, northbound) = (row.text("transit_switch"), row.text("nb_ic_uuid"));
        let (name, alias, scope) = match kind {
            Kind::Port => (format!("port {}", row.text("logical_port")), None, switch),
            Kind::Datapath if row.text("type") == "transit-router" => {
                let name = router_names.get(&northbound).unwrap_or(&northbound);
                (
                    format!("transit router {name}"),
                    Some(northbound),
                    String::new(),
                )
            }
            Kind::Datapath => (format!("transit switch {switch}"), None, String::new()),
        };
        Some(Binding {
            uuid: row.uuid(),
            name,
            alias,
            scope,
            key: row.integer("tunnel_key")?,
        })
    };
    let mut bindings: Vec<Binding> = rows(version, table).filter_map(binding).collect();
    // `--dry-run` must choose the same keys as the restore after it.
    bindings.sort_by_key(|binding| (binding.key, binding.uuid));
    bindings
}
