//! What is kept over a restart.

use serde::{Deserialize, Serialize};

use super::Observer;
use super::deleted_switches::DeletedSwitch;
use crate::clients::Withdrawal;
use crate::clock_step::HasTimes;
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
    /// The deleted transit switches on which zones miss their ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deleted_switches: Vec<DeletedSwitch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withdrawals: Vec<Withdrawal>,
    /// `None` unless the northbound database was created empty and has not been filled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactions: Option<KnownTransactions>,
}

/// The transactions of a northbound database, by which it recognizes its own zones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownTransactions {
    /// The value that identifies the database.
    pub mark: String,
    /// The last 64 bits of each ID, oldest first.
    pub ids: Vec<u64>,
}

impl Default for Remembered {
    fn default() -> Remembered {
        Remembered {
            version: VERSION,
            zones: Vec::new(),
            findings: Vec::new(),
            deleted_switches: Vec::new(),
            withdrawals: Vec::new(),
            transactions: None,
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

impl Observer {
    /// Returns what is to be kept over a restart.
    pub fn remembered(&self) -> Remembered {
        let zones = self.presence.iter().filter(|(_, presence)| {
            presence.since.is_some() || presence.host().is_some() || presence.is_reported()
        });
        let mut zones: Vec<RememberedZone> = zones
            .map(|(name, presence)| RememberedZone {
                name: name.clone(),
                host: presence.host().unwrap_or_default().to_owned(),
                former_hosts: presence.hosts.iter().skip(1).cloned().collect(),
                counted_hosts: presence.counted_hosts.clone(),
                last_write: self.last_changes.get(name).copied().unwrap_or(0),
                connected_since: presence.since,
                gone_since: presence.gone_since(),
            })
            .collect();
        if zones.len() > MAX_ZONES {
            zones.sort_by_key(|zone| std::cmp::Reverse(zone.last_write));
            zones.truncate(MAX_ZONES);
        }
        let findings = self.tracker.starts();
        self.step.applied(Remembered {
            zones,
            findings,
            deleted_switches: self.deleted_switches.switches.clone(),
            withdrawals: self.withdrawals.all.clone(),
            ..Remembered::default()
        })
    }

    /// Takes what was kept over a restart, before the first tick. Other versions of the format are ignored.
    pub fn remember(&mut self, now: Timestamp, remembered: Remembered) {
        if remembered.version != VERSION {
            return;
        }
        let mut remembered = self.step.reversed().applied(remembered);
        // The clock may have been set back since. A finding would wait until it has reached that time again.
        remembered.for_each_time(&mut |time| *time = now.min(*time));
        for zone in remembered.zones.into_iter().take(MAX_ZONES) {
            if zone.last_write > 0 {
                self.last_changes.insert(zone.name.clone(), zone.last_write);
            }
            self.presence.restore(zone);
        }
        self.former_findings = remembered.findings;
        self.deleted_switches.restore(remembered.deleted_switches);
        self.withdrawals.replace(remembered.withdrawals);
    }
}
