//! The zones that a restore adds or removes.
//!
//! The zones own the southbound rows, and build a tunnel to every gateway there. An old row thus readmits a zone that
//! was removed, even if the guard keeps its `ovn-ic` away.

use std::collections::{BTreeSet, HashSet};

use ic_guard::judge::registered_zones;
use ovsdb_engine::Version;

use super::live_values::{DATAPATHS, SB_GLOBAL, ZONES};
use crate::commands::named_rows::rows;

/// Compares two southbound databases by the names of their zones, and returns a warning for each difference. See
/// [`is_lost`] for the flag.
pub fn warnings(present: &Version, wanted: &Version, is_lost: bool) -> Vec<String> {
    // Without the bindings of a lost database, `--only nb` would cost the zones the settings of their ports.
    let advice = if is_lost {
        ""
    } else {
        "; --only nb avoids that"
    };
    let [present, wanted] = [present, wanted].map(|it| BTreeSet::from_iter(registered_zones(it)));
    let added = wanted.difference(&present).map(|zone| {
        format!(
            "the restore adds zone {zone}, which the server lacks: the other zones accept its packets, even if it was \
             removed on purpose{advice}"
        )
    });
    let removed = present.difference(&wanted).map(|zone| {
        format!(
            "the restore removes zone {zone}, which the backup lacks: it is cut off until its ovn-ic registers \
             again{advice}"
        )
    });
    added.chain(removed).collect()
}

/// Returns whether the server has lost the southbound database of the backup, and the zones have not filled the new one.
/// Their rows prove nothing while they are held, as those before OVN 26.03 register nevertheless.
pub fn is_lost(present: &Version, backup: &Version, are_zones_held: bool) -> bool {
    let is_unfilled = if rows(backup, SB_GLOBAL).next().is_some() {
        registered_zones(present).is_empty()
    } else {
        present.row_count() == 0
    };
    is_replaced(present, backup) && (are_zones_held || is_unfilled)
}

/// Returns whether the server has another southbound database than that of the backup.
///
/// The global row keeps its UUID for as long as a database exists. If the backup has none, any of its zones or
/// datapaths shows that the database is the old one.
pub fn is_replaced(present: &Version, backup: &Version) -> bool {
    let uuids =
        |version, table| -> HashSet<_> { rows(version, table).map(|it| it.uuid()).collect() };
    let has_other_rows = |table| uuids(backup, table).is_disjoint(&uuids(present, table));
    if rows(backup, SB_GLOBAL).next().is_some() {
        has_other_rows(SB_GLOBAL)
    } else {
        has_other_rows(ZONES) && has_other_rows(DATAPATHS)
    }
}
