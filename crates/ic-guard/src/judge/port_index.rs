//! The index of the ports by the addresses that they claim.
//!
//! Like the ledger of routes, it is updated from the difference between two versions of the table.

use std::collections::{BTreeSet, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use ovsdb::{Schema, TableId, Uuid};
use ovsdb_engine::{Proposed, Row, Table, Version};

use super::cells::Cells;
use super::ports::{claims, is_relevant};

#[derive(Debug)]
pub(super) struct PortIndex {
    schema: Arc<Schema>,
    /// The version of the table that the index reflects.
    rows: Table,
    /// Each claim's hash with each of its ports. A collision only makes the guard judge a port needlessly.
    claimants: BTreeSet<(u64, Uuid)>,
    hasher: RandomState,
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
            claimants: BTreeSet::new(),
            hasher: RandomState::new(),
        });
        for change in index.rows.changes_to(version.table(table)) {
            for claim in index.claims_of(version, table, change.old.as_deref()) {
                index.claimants.remove(&(claim, change.uuid));
            }
            for claim in index.claims_of(version, table, change.new.as_deref()) {
                index.claimants.insert((claim, change.uuid));
            }
        }
        index.rows = version.table(table).clone();
        index
    }

    /// Returns the ports whose marks a transaction can change: the changed ones, and their rivals for an address before
    /// or after it. A rival that is published or withheld takes or frees all of its addresses, so the rivals for those
    /// count too. The index must reflect the old version.
    pub(super) fn affected_by(&self, proposed: Proposed<'_>, table: TableId) -> BTreeSet<Uuid> {
        let before = proposed.before;
        let (mut ports, mut pending) = (BTreeSet::new(), Vec::new());
        let changes = proposed.changes_in(table);
        for change in changes.filter(|it| is_relevant(before, table, it)) {
            ports.insert(change.uuid);
            pending.extend(self.claims_of(before, table, change.old.as_deref()));
            pending.extend(self.claims_of(before, table, change.new.as_deref()));
        }
        let mut seen = HashSet::new();
        while let Some(claim) = pending.pop() {
            if !seen.insert(claim) {
                continue;
            }
            let from_claim = self.claimants.range((claim, Uuid::nil())..);
            for (_, rival) in from_claim.take_while(|it| it.0 == claim) {
                if ports.insert(*rival) {
                    let row = before.row(table, rival).map(Arc::as_ref);
                    pending.extend(self.claims_of(before, table, row));
                }
            }
        }
        ports
    }

    /// Returns the hashes of a port's claims. `version` is used only for its schema.
    fn claims_of(&self, version: &Version, table: TableId, port: Option<&Row>) -> Vec<u64> {
        let port = port.map(|row| Cells::new(version, table, row));
        let all = port.into_iter().flat_map(claims);
        all.map(|claim| self.hasher.hash_one(claim)).collect()
    }
}
