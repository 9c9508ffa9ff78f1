//! Computes the rows that a running database has after a restore.

use ic_files::backup::restored;
use ic_files::hold_mark;
use ic_node::hold::keeping::MissingEvidence;
use ovsdb_engine::Version;
use ovsdb_net::address::Address;

use super::backup_file::BackupFile;
use super::convert::convert_losslessly;
use super::kept_bindings::KeptBindings;
use super::kept_switches::{self, NewerSwitches, Usage};
use super::live_rules::{self, RulesSource};
use super::tunnel_keys::KeyChange;
use super::{live_protection, live_remotes, live_values};

/// What is decided once, from both databases. The first write changes what these decisions depend on.
#[derive(Debug, Clone, Copy)]
pub struct Policy {
    pub rules: RulesSource,
    /// The value that replaces the live counters, or `None` if they are kept.
    pub counter: Option<i64>,
    /// Whether the database has started empty in place of that of the backup.
    pub has_started_empty: bool,
    pub missing_evidence: Option<MissingEvidence>,
}

/// The rows after the restore, and how they differ from the backup's.
pub struct Plan {
    pub wanted: Version,
    pub key_changes: Vec<KeyChange>,
    pub newer_switches: NewerSwitches,
    /// A text that says which southbound rows stay.
    pub kept_bindings: String,
    /// Whether the database gets the `SSL` and `Connection` rows of the backup.
    pub takes_remotes: bool,
}

impl Plan {
    /// Combines a backup with `live`, the rows of `server`. `other` has the rows of the other database, or is `None` if
    /// that does not answer.
    ///
    /// # Errors
    /// If the backup does not fit the server's schema or lacks a protected switch, or if no tunnel key is left.
    pub fn new(
        backup: &BackupFile,
        (live, server): (&Version, &Address),
        other: Option<&Version>,
        policy: Policy,
    ) -> anyhow::Result<Plan> {
        // Each step ignores the tables that its database lacks.
        let takes_remotes = policy.has_started_empty && !live_remotes::has_any(live);
        let mut wanted = backup.version.clone();
        if !takes_remotes {
            wanted = live_remotes::removed_from(wanted)?;
        }
        let bindings = KeptBindings::select(live, &wanted, other);
        let wanted = bindings.make_room(wanted)?;
        // The keys come first, because the backup's schema may let datapaths share one, while the live schema does not.
        let (wanted, key_changes) =
            live_values::with_keys(live, wanted, |it| bindings.contains(it))?;
        let wanted = bindings.added_to(convert_losslessly(&wanted, live.schema())?)?;
        let usage = Usage::new(other, policy.missing_evidence);
        let (wanted, newer_switches) = kept_switches::keep(live, wanted, &usage)?;
        let wanted = live_values::with_counters(live, wanted, policy.counter)?;
        let wanted = live_protection::keep(live, wanted, server)?;
        let wanted = live_rules::keep(live, wanted, policy.rules)?;
        let wanted = hold_mark::removed_from(&live_remotes::keep(live, wanted)?)?;
        let wanted = match hold_mark::value(live) {
            Some(mark) => {
                restored::with_transaction(hold_mark::added_to(&wanted, mark)?, backup.transaction)?
            }
            None => wanted,
        };
        Ok(Plan {
            wanted,
            key_changes,
            newer_switches,
            kept_bindings: bindings.describe(),
            takes_remotes,
        })
    }
}
