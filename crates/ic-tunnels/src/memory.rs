//! What one survey leaves to the next. It has no places, as those change with the rows.

use std::collections::HashMap;

use ic_view::view::Timestamp;
use rustc_hash::FxHashMap;

use crate::continuity::Identity;
use crate::cut_offs::CutOffs;
use crate::entry::PathRecord;
use crate::findings::Fault;
use crate::layout::{FaultKey, PathKey};

/// The history of the present faults.
#[derive(Debug, Default)]
pub struct Memory {
    /// The silent hosts that are known to be up, by chassis name.
    pub(crate) witnesses: HashMap<String, Witness>,
    /// Since when the paths between two zones have had a fault.
    pub(crate) failing: FxHashMap<FaultKey, Timestamp>,
    /// When there last was evidence against a gateway, by chassis name.
    pub(crate) blamed: HashMap<(Fault, String), Timestamp>,
    pub(crate) identities: Vec<Identity>,
    pub(crate) cut_offs: CutOffs,
    /// The failing paths whose way back is free of that fault.
    pub(crate) ways_back: FxHashMap<PathKey, WayBack>,
    /// The unmeasured faults that an answer on the way back has ended, each with the time of its last result.
    pub(crate) ended: FxHashMap<PathKey, Timestamp>,
}

impl Memory {
    pub(crate) fn is_one_way(&self, record: &PathRecord) -> bool {
        let back = self.ways_back.get(&record.key);
        back.is_some_and(|it| it.is_one_way)
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct WayBack {
    pub since: Timestamp,
    /// Whether it has answered while the path failed, as with a policy in one zone. Its answers then say nothing about the
    /// fault.
    pub is_one_way: bool,
}

/// A gateway whose publisher has shown that a silent host is up.
#[derive(Debug, Clone)]
pub(crate) struct Witness {
    pub chassis: String,
    pub since: Timestamp,
}
