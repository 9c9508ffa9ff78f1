//! The state that is persisted across a restart.

use std::collections::BTreeMap;

use ic_tunnels::saved::SavedTunnels;
use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

use crate::clock_step::HasTimes;
use crate::findings::deleted_switches::DeletedSwitch;
use crate::reports::clients::{Side, Withdrawal};
use crate::reports::member::{FindingStart, KnownTransactions};
use crate::reports::shut_out::KnownClient;
use crate::sessions::presence::RememberedZone;
use crate::verdict::lapses::Absence;

/// The format version. Readers ignore JSON members that they do not know.
pub const VERSION: u32 = 1;

/// Maximum number of zones that are kept. Those that wrote last are kept.
pub const MAX_ZONES: usize = 10_000;

/// The persisted state. It identifies zones that write nothing after a restart, and lets findings keep their age.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedState {
    /// The version of the format.
    pub version: u32,
    /// The zones that were seen to be connected or gone.
    pub zones: Vec<RememberedZone>,
    /// When the findings began.
    pub findings: Vec<FindingStart>,
    /// The deleted transit switches on which zones have lost their ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deleted_switches: Vec<DeletedSwitch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withdrawals: Vec<Withdrawal>,
    /// Where the clients of each database connect to this server.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<(Side, KnownClient)>,
    /// The gateways that have published, and their lasting faults. `None` if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnels: Option<SavedTunnels>,
    /// For how long accepted findings have been over, by their keys.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub absences: BTreeMap<String, Absence>,
    /// `None` if an earlier release has saved the state of a northbound database without the hold's mark.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactions: Option<KnownTransactions>,
    /// The transit switches that a database with that mark lacks, and that the zones have had.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_switches: Vec<String>,
    /// The switches and routers that it lacks, and that have had a datapath under the mark.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_datapaths: Vec<String>,
}

impl Default for SavedState {
    fn default() -> SavedState {
        SavedState {
            version: VERSION,
            zones: Vec::new(),
            findings: Vec::new(),
            deleted_switches: Vec::new(),
            withdrawals: Vec::new(),
            clients: Vec::new(),
            tunnels: None,
            absences: BTreeMap::new(),
            transactions: None,
            missing_switches: Vec::new(),
            missing_datapaths: Vec::new(),
        }
    }
}

impl HasTimes for SavedState {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        for zone in &mut self.zones {
            change(&mut zone.last_write);
            let times = [&mut zone.connected_since, &mut zone.gone_since];
            times.into_iter().flatten().for_each(&mut *change);
        }
        for switch in &mut self.deleted_switches {
            change(&mut switch.time);
        }
        if let Some(tunnels) = &mut self.tunnels {
            tunnels.for_each_time(change);
        }
        for finding in &mut self.findings {
            change(&mut finding.since);
        }
    }
}
