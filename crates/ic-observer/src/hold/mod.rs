//! Tracks the zones that the members hold back from a northbound database that may lack their switches, and
//! decides when the hold ends.
//!
//! The hold never ends by itself while a switch is known to be missing, even one without ports: a zone that has not
//! returned yet may use it. Nor does it once a zone that cannot show its switches has seen other data.

pub mod admission;
pub mod decision;
pub mod issue;
pub(crate) mod losses;
pub mod phase;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_rows::contents::Contents;
use ic_rows::row::{Row, RowChange};
use ic_view::view::Timestamp;

use self::losses::LossWatch;
use self::phase::Phase;
use crate::reports::clients::HeldHost;

/// The database counts as filled this long after a switch was last added.
pub const FILL_TIME: Duration = Duration::from_secs(60);
/// Time without an attempt after which a host counts as held only if it has a southbound session that is not served.
pub const MAX_PAUSE: Duration = Duration::from_secs(45);
/// Maximum number of held hosts that are known. Further ones are held too, but not named.
pub const MAX_HELD_HOSTS: usize = 4_096;
/// Maximum number of missing switches that are remembered, and of deleted ones. Further missing ones count only while
/// rows still refer to them.
pub const MAX_SWITCHES: usize = 1_024;

/// What a server knows of its northbound database, and of the zones that it holds back.
#[derive(Debug, Clone, Default)]
pub struct HoldReport {
    /// The value of the mark. Empty if the database has none.
    pub mark: String,
    pub phase: Phase,
    /// The hosts whose sessions it has closed because they resumed from an unknown transaction.
    pub held: Vec<HeldHost>,
    /// The hosts whose sessions it has closed because a loss is known, or because the cluster has had no majority.
    pub waiting: Vec<HeldHost>,
    /// The hosts whose controllers of Kube-OVN v1.17 it has left without an answer. They are only named.
    pub controllers: Vec<HeldHost>,
    /// The [opaque](HeldHost::is_opaque) hosts that have resumed from a transaction that is still unknown, at any member
    /// and at any time under this mark.
    pub opaque_hosts: BTreeSet<String>,
    /// See [`crate::reports::member::KnownTransactions::served_hosts`].
    pub served_hosts: BTreeSet<String>,
    /// When a client or a backup last added a transit switch. `None` if neither has created one.
    pub last_addition: Option<Timestamp>,
    /// Whether the database was created from a backup, or by a recovery or repair.
    pub is_of_backup: bool,
    /// The switches that were deleted from this database, also before a restart.
    pub deleted_switches: BTreeSet<String>,
}

impl HoldReport {
    pub fn is_marked(&self) -> bool {
        !self.mark.is_empty()
    }

    pub(crate) fn has_deleted(&self, switch: &str) -> bool {
        self.deleted_switches.contains(switch)
    }

    /// Returns whether the database lacks a switch or router that nobody has deleted from it.
    pub(crate) fn misses(&self, contents: &Contents, switch: &str) -> bool {
        !contents.has_switch(switch) && !self.has_deleted(switch)
    }
}

/// Why zones need not be held back any longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldEnd {
    /// No switch is known to be missing, and none was added for [`FILL_TIME`].
    NothingAdded,
    /// The held zones have had the time to write their rows, and these show no missing switch.
    NothingMissing,
}

/// A host that is held for its transaction ID.
#[derive(Debug)]
pub(crate) struct WatchedHost {
    pub(crate) held: HeldHost,
    /// See [`decision::HostEvidence::served`].
    pub(crate) served: usize,
    /// Whether it keeps trying to connect.
    pub(crate) is_trying: bool,
    /// Whether it still does so with its ID, as far as its sessions tell. Otherwise its `ovn-ic` has restarted.
    pub(crate) resumes: bool,
    /// Whether it has a southbound session besides those of the zones that are served there.
    pub(crate) is_connected: bool,
}

/// The state of the hold across all members.
#[derive(Debug, Default)]
pub(crate) struct HoldWatch {
    /// `None` while the database is not loaded, and if the hold is turned off.
    pub(crate) own: Option<HoldReport>,
    /// The mark that this state belongs to. Empty if there is none.
    pub(crate) mark: String,
    /// Whether a loss that the rows show is real. Without a mark, only the northbound leader can tell, as another
    /// member's copy of one database can lag behind that of the other.
    pub(crate) is_certain: bool,
    /// The hosts that were held when the mark was removed, and the time of that.
    pub(crate) freed: (Timestamp, BTreeSet<String>),
    /// The hosts that keep trying with an unknown ID, and have no way to show their switches.
    pub(crate) unseen: Vec<String>,
    pub(crate) losses: LossWatch,
    /// The hosts that any member has lately held back without a transaction ID.
    pub(crate) waiting: BTreeSet<String>,
    pub(crate) hosts: BTreeMap<String, WatchedHost>,
    /// The missing switches that the zones are known to have had. The rows that reveal them do not last: a new zone
    /// deletes the datapaths, and so does a restore.
    pub(crate) missing: BTreeSet<String>,
    /// Since when hosts have been held and all sessions have been visible.
    pub(crate) watched_since: Option<Timestamp>,
    /// Since when the zones have had the chance to show a missing switch, and no further one has been held.
    pub(crate) quiet_since: Option<Timestamp>,
    /// Since when nothing has been missing.
    pub(crate) complete_since: Option<Timestamp>,
}

impl HoldWatch {
    /// Returns the time of the last tick since the mark changed, or 0 before the first one.
    pub(crate) fn last_tick(&self) -> Timestamp {
        self.losses.evidence.time
    }

    /// Sets the server's report. The timers of an earlier mark do not count for a new one.
    pub(crate) fn set_report(&mut self, report: Option<HoldReport>) {
        if let Some(report) = report.as_ref().filter(|it| it.mark != self.mark) {
            let former = std::mem::take(self);
            if report.is_marked() {
                (self.missing, self.losses.datapaths) = (former.missing, former.losses.datapaths);
            } else {
                let time = former.last_tick();
                self.freed = (
                    time,
                    former.hosts.into_keys().chain(former.waiting).collect(),
                );
            }
            self.mark.clone_from(&report.mark);
        }
        self.own = report;
    }

    /// Notes the datapaths of missing switches in a commit that is about to be applied.
    pub(crate) fn commit(&mut self, contents: &Contents, rows: &[RowChange]) {
        // A zone with a known ID is served before the first tick, and deletes those that the file has brought.
        if self.last_tick() == 0 && rows.iter().any(|(_, row)| row.is_none()) {
            self.losses.note_datapaths(contents);
        }
        if self.own.is_none() {
            return;
        }
        for (_, row) in rows {
            if let Some(Row::Datapath {
                switch,
                is_router: false,
                ..
            }) = row
                && !contents.has_switch(switch)
            {
                add_switches(&mut self.losses.datapaths, [switch.clone()]);
                if !self.hosts.is_empty() {
                    add_switches(&mut self.missing, [switch.clone()]);
                }
            }
        }
    }

    /// See [`ic_view::view::View::lost_switches`].
    pub(crate) fn lost_switches(&self, contents: &Contents) -> Vec<String> {
        let Some(report) = self.own.as_ref().filter(|_| self.is_certain) else {
            return Vec::new();
        };
        Vec::from_iter(self.losses.lost(report, contents, self.has_resuming_host()))
    }

    pub(crate) fn has_resuming_host(&self) -> bool {
        self.hosts.values().any(|it| it.resumes)
    }

    /// Returns the report if the database has the mark.
    pub(crate) fn marked(&self) -> Option<&HoldReport> {
        self.own.as_ref().filter(|it| it.is_marked())
    }

    /// See [`ic_view::view::View::opaque_hosts`].
    pub(crate) fn opaque_hosts(&self) -> Vec<String> {
        self.own
            .iter()
            .flat_map(|it| &it.opaque_hosts)
            .cloned()
            .collect()
    }
}

/// Adds names to a set, up to [`MAX_SWITCHES`].
pub fn add_switches(switches: &mut BTreeSet<String>, names: impl IntoIterator<Item = String>) {
    for name in names {
        if switches.len() < MAX_SWITCHES {
            switches.insert(name);
        }
    }
}
