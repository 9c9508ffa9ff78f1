//! The zones that a restore adds or removes.
//!
//! The zones own the southbound rows, and build a tunnel to every gateway there. An old row thus readmits a zone that
//! was removed, even if the guard keeps its `ovn-ic` away.

use std::collections::BTreeSet;

use ic_guard::judge::registered_zones;
use ovsdb_engine::Version;

/// Compares two southbound databases by the names of their zones, and returns a warning for each difference.
pub fn warnings(present: &Version, wanted: &Version) -> Vec<String> {
    let [present, wanted] = [present, wanted].map(|it| BTreeSet::from_iter(registered_zones(it)));
    let added = wanted.difference(&present).map(|zone| {
        format!(
            "the restore adds zone {zone}, which the server lacks: the other zones accept its packets, even if it was \
             removed on purpose; --only nb avoids that"
        )
    });
    let removed = present.difference(&wanted).map(|zone| {
        format!(
            "the restore removes zone {zone}, which the backup lacks: it is cut off until its ovn-ic registers again; \
             --only nb avoids that"
        )
    });
    added.chain(removed).collect()
}
