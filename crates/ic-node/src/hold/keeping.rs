//! Decides whether a restore can tell from the southbound database which transit switches the zones use.
//!
//! The hold takes each deletion for deliberate, so it cannot protect a switch that a restore has deleted.

/// Why a southbound database that answers may lack bindings of ports that zones have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingEvidence {
    /// It was lost, and the zones may have yet to fill it.
    LostDatabase,
    /// Zones of OVN 26.03 or later are held back, and write nothing.
    SilentZones,
}

/// What a restore knows before it changes anything.
#[derive(Debug, Clone, Copy)]
pub struct RestoreFacts {
    pub has_silent_hosts: bool,
    /// Whether the southbound database was lost, and the northbound one was not.
    pub is_only_southbound_lost: bool,
}

impl RestoreFacts {
    /// Returns why the bindings may not show all ports that the zones have, or `None` if they do.
    pub fn missing_evidence(self) -> Option<MissingEvidence> {
        if self.has_silent_hosts {
            return Some(MissingEvidence::SilentZones);
        }
        self.is_only_southbound_lost
            .then_some(MissingEvidence::LostDatabase)
    }
}
