//! Limits the values that a zone may write to the rows that it may change: sizes, required columns and counters.

use std::collections::BTreeSet;

use ovsdb::Datum;
use ovsdb_engine::{Proposed, Row};

use super::cells::Cells;
use super::violation::Violation;

const COUNTER: &str = "nb_ic_cfg";

/// Returns the maximum size of the values in a zone's row, in bytes. A transaction that grows one beyond it is refused.
fn max_size(table: &str) -> usize {
    match table {
        "Route" => 4 << 10,
        "Address_Set" => 4 << 20,
        _ => 64 << 10,
    }
}

/// Checks the values that a client with the rights of `zones` writes.
pub(super) fn check(proposed: Proposed<'_>, zones: &BTreeSet<String>) -> Result<(), Violation> {
    let size = |row: &Row| row.columns().iter().map(Datum::heap_size).sum::<usize>();
    for (table, change) in proposed.changes() {
        let (old, Some(new)) = (change.old.as_deref(), change.new.as_deref()) else {
            continue;
        };
        let name = &*proposed.before.schema().table(table).name;
        let limit = max_size(name);
        if size(new) > limit.max(old.map_or(0, size)) {
            let what = format!("store a row of more than {} KiB in {name}", limit >> 10);
            return Err(Violation::of_value(what, name, "shorten its values"));
        }
        let cells = |row| Cells::new(proposed.before, table, row);
        // If the row already lacked the column, that is not this client's fault, and must not block its zone.
        if let Some(column) = missing_column(name, cells(new))
            && old.is_none_or(|old| missing_column(name, cells(old)).is_none())
        {
            let what = format!("store a row without {column} in {name}");
            let remedy = "set that column, or the ovn-ic of other zones would crash";
            return Err(Violation::of_value(what, name, remedy));
        }
        if let Some(old) = old
            && let Some(column) = wrong_counter(proposed, zones, name, cells(old), cells(new))
        {
            let what = format!("set {column} of {name} to {}", cells(new).integer(column));
            return Err(Violation::of_value(
                what,
                name,
                "only an operator may: do it on the server's host",
            ));
        }
    }
    Ok(())
}

/// Returns a column that is empty and optional in the schema, but that `ovn-ic` reads without a null check. The
/// `ovn-ic` that creates such a row always sets the column.
fn missing_column(table: &str, row: Cells<'_>) -> Option<&'static str> {
    let column = match table {
        "Service_Monitor" => "protocol",
        "Datapath_Binding" if row.text("type") == "transit-router" => "nb_ic_uuid",
        _ => return None,
    };
    row.value(column).is_empty().then_some(column)
}

/// Returns the counter column, if any, that is set to a value that neither `ovn-ic` nor `--wait=sb` would write. Each
/// `ovn-ic` counts up to the northbound counter with one transaction per step, and never stops if that counter is below
/// its own.
fn wrong_counter(
    proposed: Proposed<'_>,
    zones: &BTreeSet<String>,
    table: &str,
    old: Cells<'_>,
    new: Cells<'_>,
) -> Option<&'static str> {
    let is_changed = |column| old.integer(column) != new.integer(column);
    let value = new.integer(COUNTER);
    let is_own_counter = || {
        Cells::all(proposed.after, "Availability_Zone")
            .any(|zone| zone.integer(COUNTER) == value && zones.contains(zone.text("name")))
    };
    match table {
        // At the maximum, `ovn-ic-nbctl` sets the counter to 0 before it adds 1.
        "IC_NB_Global"
            if is_changed(COUNTER) && value != old.integer(COUNTER).checked_add(1).unwrap_or(1) =>
        {
            Some(COUNTER)
        }
        "IC_NB_Global" if is_changed("sb_ic_cfg") && new.integer("sb_ic_cfg") > value => {
            Some("sb_ic_cfg")
        }
        "IC_SB_Global" if is_changed(COUNTER) && !is_own_counter() => Some(COUNTER),
        _ => None,
    }
}
