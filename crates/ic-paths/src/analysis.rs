//! The rows, and the topology, overlaps and issues derived from them.
//!
//! The derived data is computed on demand from the changed rows, and cached until the next change. A changed route
//! therefore does not cause a scan of other zones' routes.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::ops::Deref;
use std::sync::Arc;

use ic_rows::contents::{Change, Contents};
use ic_rows::routes::{Entrance, HopFault};
use ic_rows::row::{RowChange, RowId};
use ic_view::finding::Issue;
use ic_view::view::{Platform, Zone};

use crate::overlaps::Overlaps;
use crate::reach::Reach;
use crate::survey::Survey;
use crate::topology::Topology;

/// Gives only read access to its [`Contents`], so that no change can bypass the caches.
#[derive(Debug, Default)]
pub struct Analysis {
    pub(crate) contents: Contents,
    pub(crate) overlaps: Overlaps,
    /// The link-local next hops of deleted routes, with their zones. `ovn-ic` deletes and inserts such a route without
    /// end, so half of all looks would miss it.
    pub(crate) fleeting: BTreeSet<(RowId, Arc<Entrance>)>,
    pub(crate) topology: Topology,
    pub(crate) survey: Survey,
    /// The issues of ports and gateways. They, `topology` and `survey` hold until a row changes that is no route, or a
    /// zone's entrances do. `None` after that.
    pub(crate) link_issues: Option<Vec<Issue>>,
    /// The issues, until a row changes.
    pub(crate) issues: Option<Arc<[Issue]>>,
    /// What held for all paths when the issues were last found.
    pub(crate) reach: Reach,
    /// The platforms that were asked for, until a row changes.
    platforms: RefCell<HashMap<RowId, Platform>>,
    /// See [`Analysis::examined_rows`].
    examined_rows: Cell<usize>,
}

impl Deref for Analysis {
    type Target = Contents;

    fn deref(&self) -> &Contents {
        &self.contents
    }
}

impl Analysis {
    /// Records that the northbound database could not be read, so that its switches are not reported as missing.
    pub fn set_northbound_unknown(&mut self) {
        self.contents.is_northbound_unknown = true;
        (self.link_issues, self.issues) = (None, None);
    }

    /// See [`Contents::apply`].
    pub fn apply(&mut self, changes: impl IntoIterator<Item = RowChange>) {
        self.platforms.get_mut().clear();
        self.contents.apply(changes, &mut |change| {
            self.issues = None;
            match change {
                Change::Links => self.link_issues = None,
                Change::Route { route, is_present } => {
                    self.overlaps.note_change(route);
                    if !is_present && route.entrance.learnable_hop() == Err(HopFault::LinkLocal) {
                        self.fleeting.insert((route.zone, route.entrance.clone()));
                    }
                }
            }
        });
    }

    /// Returns what manages a zone. Finding that out reads all its ports, and each of them may have an issue that asks.
    pub(crate) fn platform_of(&self, zone: RowId) -> Platform {
        let find = || {
            let Some(rows) = self.zones.get(&zone) else {
                return Platform::default();
            };
            self.count_examined(rows.ports.len());
            self.platform(rows)
        };
        *self.platforms.borrow_mut().entry(zone).or_insert_with(find)
    }

    /// See [`Contents::zones`].
    pub fn zones(&mut self) -> Vec<Arc<Zone>> {
        self.contents.zones()
    }

    /// Forgets the deleted routes that [`Analysis::issues`] still counts, as they are expected back at once.
    pub fn forget_deleted_routes(&mut self) {
        if !std::mem::take(&mut self.fleeting).is_empty() {
            (self.link_issues, self.issues) = (None, None);
        }
    }

    /// Returns about how many rows all traces and lookups of a platform have examined. This measures their work on any machine.
    pub fn examined_rows(&self) -> usize {
        self.examined_rows.get()
    }

    pub(crate) fn count_examined(&self, rows: usize) {
        self.examined_rows.update(|it| it.saturating_add(rows));
    }

    /// Returns what held for the paths between all zones at the last call of [`Analysis::issues`].
    pub fn reach(&self) -> Reach {
        self.reach
    }
}
