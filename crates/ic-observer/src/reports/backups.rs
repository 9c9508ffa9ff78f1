//! What a node knows of its own backups, and of the ports that a restore has brought back.

use std::collections::BTreeSet;

use ic_rows::contents::zone_rows::uuid;
use ic_rows::row::Row;
use ic_rows::switches::ROUTER_PORT;
use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

pub use crate::members::issues::MIN_DISK_FREE;

/// Maximum number of ports of a restore that are watched. The loss of further ones gets no exact command.
pub const MAX_RESTORED_PORTS: usize = 10_000;
/// Maximum size of the texts of such a port in bytes. A larger one is not watched.
const MAX_PORT_BYTES: usize = 1_024;

/// The state of a node's own backups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupStatus {
    /// When the last one was made, by the clock of that time. `None` if there is none.
    pub last: Option<Timestamp>,
    /// Why the one that is due has failed. `None` if none has.
    pub failure: Option<String>,
    /// Those that are not known to be damaged, the oldest first.
    pub usable: Vec<UsableBackup>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsableBackup {
    pub path: String,
    /// The names of its transit switches and routers.
    pub switches: BTreeSet<String>,
}

/// A `Port_Binding` that a restore has brought back. Its zone may have lost the port.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredPort {
    /// See [`ic_view::view::Zone::id`].
    pub zone: String,
    pub switch: String,
    pub name: String,
    /// The column `address`.
    pub address: String,
    /// The UUID of the zone's router behind it. Empty if the row names none.
    pub router: String,
}

impl RestoredPort {
    /// Returns `None` unless the row is a zone's port on a transit switch.
    pub fn of_row(row: &Row) -> Option<RestoredPort> {
        match row {
            Row::Port {
                zone: Some(zone),
                name,
                switch,
                kind,
                address,
                router,
                ..
            } if kind.as_deref() != Some(ROUTER_PORT) => Some(RestoredPort {
                zone: uuid(*zone),
                switch: switch.clone(),
                name: name.clone(),
                address: address.clone(),
                router: router.clone(),
            }),
            _ => None,
        }
    }

    /// Returns whether the texts are short enough to be kept, and to be sent with each report.
    pub fn is_plausible(&self) -> bool {
        let texts = [
            &self.zone,
            &self.switch,
            &self.name,
            &self.address,
            &self.router,
        ];
        texts.iter().map(|text| text.len()).sum::<usize>() <= MAX_PORT_BYTES
    }
}

/// The ports of the last restore that a member was told of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Restore {
    /// The member's time at that moment. To the others, it only tells one restore from the next.
    pub id: Timestamp,
    pub ports: Vec<RestoredPort>,
}
