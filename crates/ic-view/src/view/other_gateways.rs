//! The gateways with tunnels that no path measures, and whether the far gateways reach them.
//!
//! No word here says that a gateway is ready: the rows do not show whether OVN would choose it.

use serde::{Deserialize, Serialize};

use crate::text::Text;

/// A gateway that may need a tunnel that no path measures, such as a standby, or any gateway that is cut off.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OtherGateway {
    /// The host name.
    pub gateway: String,
    pub state: Reach,
    /// What was measured, or why nothing was, in lower case and without a full stop.
    pub note: Text,
}

/// What the marked packets show of a gateway's tunnels that no path measures.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    CutOff,
    /// Packets pass in both directions with some far gateways, and it is not cut off.
    Reachable,
    /// A state that only a later version knows is read as this one.
    #[default]
    #[serde(other)]
    NotTested,
}

impl Reach {
    /// All states, the worst first.
    pub const ALL: [Reach; 3] = [Reach::CutOff, Reach::NotTested, Reach::Reachable];

    /// Returns its place in [`Reach::ALL`].
    pub fn rank(self) -> usize {
        Reach::ALL.iter().take_while(|it| **it != self).count()
    }

    pub fn words(self) -> &'static str {
        match self {
            Reach::CutOff => "cut off",
            Reach::NotTested => "not tested",
            Reach::Reachable => "reachable",
        }
    }
}

/// The number of tunnels in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReachCounts {
    pub cut_off: usize,
    pub not_tested: usize,
    pub reachable: usize,
}

impl ReachCounts {
    pub fn of(self, state: Reach) -> usize {
        match state {
            Reach::CutOff => self.cut_off,
            Reach::NotTested => self.not_tested,
            Reach::Reachable => self.reachable,
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == ReachCounts::default()
    }
}
