//! The index of the ports by their transit switch.
//!
//! Like the ledger of routes, it is updated from the difference between two versions of the table.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use ovsdb::{Schema, TableId, Uuid};
use ovsdb_engine::{Proposed, Row, Table, Version};

use super::cells::Cells;
use super::ports::is_relevant;

#[derive(Debug)]
pub(super) struct PortIndex {
    schema: Arc<Schema>,
    /// The version of the table that the index reflects.
    rows: Table,
    /// Switches without ports are left out.
    by_switch: HashMap<String, BTreeSet<Uuid>>,
}

fn switch_of<'a>(version: &'a Version, table: TableId, port: &'a Row) -> &'a str {
    Cells::new(version, table, port).text("transit_switch")
}

impl PortIndex {
    /// Updates the cached index to `version`, and returns it.
    pub(super) fn at<'a>(
        kept: &'a mut Option<PortIndex>,
        version: &Version,
        table: TableId,
    ) -> &'a PortIndex {
        kept.take_if(|index| !Arc::ptr_eq(&index.schema, version.schema()));
        let index = kept.get_or_insert_with(|| PortIndex {
            schema: Arc::clone(version.schema()),
            rows: Table::default(),
            by_switch: HashMap::new(),
        });
        for change in index.rows.changes_to(version.table(table)) {
            if let Some(switch) = change.old.as_ref().map(|it| switch_of(version, table, it))
                && let Some(ports) = index.by_switch.get_mut(switch)
            {
                ports.remove(&change.uuid);
                if ports.is_empty() {
                    index.by_switch.remove(switch);
                }
            }
            if let Some(new) = &change.new {
                let switch = switch_of(version, table, new).to_owned();
                index
                    .by_switch
                    .entry(switch)
                    .or_default()
                    .insert(change.uuid);
            }
        }
        index.rows = version.table(table).clone();
        index
    }

    /// Returns the ports whose marks a transaction can change. Addresses count per switch, so these are all ports that
    /// share one with a changed port, before or after the transaction. The index must reflect the old version.
    pub(super) fn affected_by(&self, proposed: Proposed<'_>, table: TableId) -> BTreeSet<Uuid> {
        let (mut ports, mut switches) = (BTreeSet::new(), BTreeSet::new());
        let changes = proposed.changes_in(table);
        for change in changes.filter(|it| is_relevant(proposed.before, table, it)) {
            ports.insert(change.uuid);
            let rows = change.old.iter().chain(&change.new);
            switches.extend(rows.map(|it| switch_of(proposed.before, table, it)));
        }
        let neighbors = switches.into_iter().filter_map(|it| self.by_switch.get(it));
        ports.extend(neighbors.flatten());
        ports
    }
}
