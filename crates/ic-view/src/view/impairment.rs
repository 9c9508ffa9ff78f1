//! Why a member does not count for the quorum.

use serde::{Deserialize, Serialize};

/// Why the cluster could not rely on a member if another one failed now. If the two databases differ, the earlier
/// variant is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Impairment {
    /// It cannot write a database file.
    Disk,
    /// It has no vote yet, or has one but no data.
    Joining,
    /// Its log makes no progress.
    Stalled,
    /// It does not hear a leader that the others follow, or only intermittently.
    LosesLeader,
    /// It receives entries too slowly.
    Behind,
    /// It is receiving the entries that it missed while it was away. This is not a fault.
    CatchingUp,
    /// It is not connected to the cluster.
    Absent,
    /// A reason that only a later version knows.
    #[serde(other)]
    Unknown,
}

impl Impairment {
    /// Returns the reason in a few words.
    pub fn words(self) -> &'static str {
        match self {
            Impairment::Disk => super::Member::DISK_FAILURE,
            Impairment::Joining => "has not joined",
            Impairment::Stalled => super::Member::STALLED,
            Impairment::LosesLeader => "loses its leader",
            Impairment::Behind => "falls behind",
            Impairment::CatchingUp => "catching up",
            Impairment::Absent => "not connected",
            Impairment::Unknown => "impaired",
        }
    }

    /// Returns whether it takes the view's history to see this. A member's current status shows the other reasons too,
    /// and shows their end a few seconds before the view does.
    pub fn needs_history(self) -> bool {
        !matches!(
            self,
            Impairment::Disk | Impairment::Joining | Impairment::Absent
        )
    }
}
