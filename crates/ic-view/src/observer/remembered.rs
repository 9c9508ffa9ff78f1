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
    /// The zones that were seen to be connected or gone.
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
    /// The host of its `ovn-ic`. Empty if none is known.
    pub host: String,
    /// The hosts that its `ovn-ic` has run on before, the latest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_hosts: Vec<String>,
    /// The hosts of the unnamed sessions that it was last counted with.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub counted_hosts: Vec<String>,
    /// The last change of its rows.
    pub last_write: Timestamp,
    /// When its present or last connection began.
    pub connected_since: Option<Timestamp>,
    /// Since when it has not been connected. `None` if it is.
    pub gone_since: Option<Timestamp>,
}
