//! What is kept over a restart.

use serde::{Deserialize, Serialize};

use crate::input::FindingStart;
use crate::view::Timestamp;

/// The version of the format. Readers of a version ignore members that they do not know.
pub const VERSION: u32 = 1;

/// Maximum number of zones that are kept. Those that wrote last are kept.
pub const MAX_ZONES: usize = 10_000;

/// What is kept in a file, so that zones that are quiet after a restart are known, and findings keep their age.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Remembered {
    /// The version of the format.
    pub version: u32,
    /// The zones whose writers are known.
    pub zones: Vec<RememberedZone>,
    /// When the findings began.
    pub findings: Vec<FindingStart>,
}

impl Default for Remembered {
    fn default() -> Remembered {
        Remembered {
            version: VERSION,
            zones: Vec::new(),
            findings: Vec::new(),
        }
    }
}

/// What is kept of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RememberedZone {
    pub name: String,
    /// The host of its `ovn-ic`.
    pub host: String,
    /// The last change of its rows.
    pub last_write: Timestamp,
    /// When its present or last connection began.
    pub connected_since: Option<Timestamp>,
    /// Since when it has not been connected. `None` if it is.
    pub gone_since: Option<Timestamp>,
}
