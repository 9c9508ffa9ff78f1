//! What one survey leaves to the next. It has no places, as those change with the rows.

use std::collections::HashMap;

use ic_view::view::Timestamp;

use crate::continuity::Identity;
use crate::findings::Fault;

/// The history of the present faults.
#[derive(Debug, Default)]
pub struct Memory {
    /// The silent hosts that are known to be up, by chassis name.
    pub(crate) witnesses: HashMap<String, Witness>,
    /// Since when the paths between two zones have had a fault, by the hashes of their names.
    pub(crate) failing: HashMap<(Fault, u128, u128), Timestamp>,
    /// When there last was evidence against a gateway, by chassis name.
    pub(crate) blamed: HashMap<(Fault, String), Timestamp>,
    pub(crate) identities: Vec<Identity>,
}

/// A gateway whose publisher has shown that a silent host is up.
#[derive(Debug, Clone)]
pub(crate) struct Witness {
    pub chassis: String,
    pub since: Timestamp,
}
