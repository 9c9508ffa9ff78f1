//! The UUIDs of the rows that a forwarded transaction inserts.
//!
//! A follower needs the leader's UUIDs to compute [lost results](super::lost_results) again.

use std::collections::{HashMap, HashSet};

use ovsdb::{Atom, TableId, Uuid};
use ovsdb_engine::{Changes, Row};

/// Returns the generator of the UUIDs for the transaction with this ID, executed in this term. They are as random as
/// the ID. The derivation is part of the protocol between members.
pub(super) fn derived(id: Uuid, term: u64) -> impl FnMut() -> Uuid {
    let mut position = u128::from(term) << 64;
    move || {
        position += 1;
        let hash = Uuid::new_v5(&id, &position.to_be_bytes());
        uuid::Builder::from_random_bytes(hash.into_bytes()).into_uuid()
    }
}

/// Maps the UUIDs of new rows in `own` to their counterparts in `logged`. Both are changes of the same transaction.
/// This is for a leader that runs the first 0.1.0 release, which chooses UUIDs at random.
///
/// Rows are paired by their values. The pairs can be wrong if rows differ only in references from or to other new
/// rows, so the caller has to check them.
pub(super) fn matched(own: &Changes, logged: &Changes) -> HashMap<Uuid, Uuid> {
    let uuids = |changes| -> HashSet<Uuid> { inserted(changes).map(|it| it.1.uuid()).collect() };
    // A UUID that the client has chosen is the same in both.
    let generated: HashSet<Uuid> = &uuids(own) ^ &uuids(logged);
    let is_generated = |(_, row): &(TableId, &Row)| generated.contains(&row.uuid());
    let mut candidates: HashMap<_, Vec<Uuid>> = HashMap::new();
    for (table, row) in inserted(logged).filter(is_generated) {
        let key = (table, values(logged, table, row, &generated));
        candidates.entry(key).or_default().push(row.uuid());
    }
    let pair = |(table, row): (TableId, &Row)| {
        let key = (table, values(own, table, row, &generated));
        Some((row.uuid(), candidates.get_mut(&key)?.pop()?))
    };
    inserted(own)
        .filter(is_generated)
        .filter_map(pair)
        .collect()
}

fn inserted(changes: &Changes) -> impl Iterator<Item = (TableId, &Row)> {
    changes.tables.iter().flat_map(|table| {
        let rows = table.rows.iter().filter(|row| row.old.is_none());
        rows.filter_map(|row| Some((table.table, row.new.as_deref()?)))
    })
}

/// Returns the sorted elements of each column of a row, with the nil UUID instead of the `generated` ones.
fn values(
    changes: &Changes,
    table: TableId,
    row: &Row,
    generated: &HashSet<Uuid>,
) -> Vec<Vec<(Atom, Option<Atom>)>> {
    let mask = |atom: &Atom| match atom {
        Atom::Uuid(uuid) if generated.contains(uuid) => Atom::Uuid(Uuid::nil()),
        other => other.clone(),
    };
    let column = |(id, _)| {
        let elements = row.get(id).elements();
        let mut elements: Vec<_> = elements.map(|(k, v)| (mask(k), v.map(mask))).collect();
        elements.sort_unstable();
        elements
    };
    changes
        .schema
        .table(table)
        .own_columns()
        .map(column)
        .collect()
}
