//! Decides whether a restore can tell from the southbound database which transit switches the zones use.
//!
//! The hold takes each deletion for deliberate, so it cannot protect a switch that a restore has deleted.

/// Why a southbound database that answers may lack bindings of ports that zones have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingEvidence {
    /// It was lost, and the zones may have yet to fill it.
    LostDatabase,
    /// The northbound database has the hold's mark. A zone may be absent, or may write nothing while it is held.
    Hold,
}

/// What a restore knows before it changes anything.
#[derive(Debug, Clone, Copy)]
pub struct RestoreFacts {
    pub is_marked: bool,
    /// Whether the southbound database is another one than that of the backup, and lacks one of the backup's zones.
    pub has_forgotten_zone: bool,
}

impl RestoreFacts {
    /// Returns why the bindings may not show all ports that the zones have, or `None` if they do.
    pub fn missing_evidence(self) -> Option<MissingEvidence> {
        if self.has_forgotten_zone {
            return Some(MissingEvidence::LostDatabase);
        }
        self.is_marked.then_some(MissingEvidence::Hold)
    }
}
