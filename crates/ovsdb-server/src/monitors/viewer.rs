//! Tracks which private rows a client's monitor shows.
//!
//! All clients under a policy share the monitor that hides every private row. A client gets its own update only when a
//! commit changes private rows that it may see.

use std::collections::BTreeSet;
use std::sync::Arc;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::{Monitor, RowFilter, Version};

use crate::database::{Committed, Database};
use crate::policy::{Peer, Policy, PrivateRows};

/// The private rows that a client sees.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sight {
    /// `None` if it sees all.
    filter: Option<RowFilter>,
    /// A hash of the owners, or 0 if it sees all.
    tag: u128,
}

impl Sight {
    fn new(filter: Option<RowFilter>) -> Sight {
        let hash = |hash: Uuid, owner: &String| Uuid::new_v5(&hash, owner.as_bytes());
        let tag = filter
            .as_ref()
            .map_or(Uuid::nil(), |it| it.owners.iter().fold(Uuid::max(), hash));
        let tag = tag.as_u128();
        Sight { filter, tag }
    }

    fn includes(&self, owner: &str) -> bool {
        self.filter
            .as_ref()
            .is_none_or(|filter| filter.owners.contains(owner))
    }

    pub(crate) fn includes_any(&self, owners: &BTreeSet<String>) -> bool {
        owners.iter().any(|owner| self.includes(owner))
    }

    /// Returns a copy of `monitor` with this sight's filter.
    pub(crate) fn applied_to(&self, monitor: &Monitor) -> Monitor {
        monitor.clone().with_filter(self.filter.clone())
    }

    /// Translates a transaction's ID to the one that the client gets, and back.
    ///
    /// A client resumes from its last ID, but its cached rows are valid only for the sight that it had then. With any
    /// other sight, no member recognizes the ID, so the client downloads the whole contents.
    pub(crate) fn translate(&self, id: Uuid) -> Uuid {
        if id.is_nil() {
            id
        } else {
            Uuid::from_u128(id.as_u128() ^ self.tag)
        }
    }
}

/// Tracks the sight of one client's monitor from version to version.
#[derive(Debug)]
pub(crate) struct Viewer {
    policy: Arc<dyn Policy>,
    peer: Arc<Peer>,
    private: PrivateRows,
    /// The sight that the client's cached rows correspond to.
    sight: Arc<Sight>,
    /// Whether the client's cached rows no longer match its sight, so that it must start over.
    is_outdated: bool,
}

impl Viewer {
    /// Creates the viewer of a monitor, or returns `None` if the monitor cannot show private rows.
    pub(crate) fn new(
        database: &Database,
        schema: &Schema,
        monitor: &Monitor,
        peer: &Arc<Peer>,
    ) -> Option<Viewer> {
        let policy = Arc::clone(database.policy()?);
        let private = policy.private_rows(schema)?;
        monitor
            .tables()
            .find(|it| private.public.tables().any(|table| table == *it))?;
        Some(Viewer {
            policy,
            peer: Arc::clone(peer),
            sight: Arc::new(Sight::new(Some(private.public.clone()))),
            private,
            is_outdated: false,
        })
    }

    /// Returns the filter of the shared monitor.
    pub(crate) fn public(&self) -> &RowFilter {
        &self.private.public
    }

    pub(crate) fn sight(&self) -> &Sight {
        &self.sight
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    fn sight_at(&self, version: &Version) -> Sight {
        let access = self.policy.access(version, &self.peer);
        Sight::new(access.into_filter(|| Some(self.public().clone())))
    }

    /// Sets the sight from the client's initial version, and returns it.
    pub(crate) fn start_at(&mut self, version: &Version) -> Arc<Sight> {
        self.sight = Arc::new(self.sight_at(version));
        Arc::clone(&self.sight)
    }

    /// Returns the sight for the updates from `seen` to `last`, or `None` if the client must start over.
    ///
    /// The sight can be switched at a version in which the old and the new sight show the same rows. This is the case
    /// when enforcement begins or ends.
    pub(crate) fn advance(&mut self, seen: &Committed, last: &Committed) -> Option<Arc<Sight>> {
        let (before, rules) = (Arc::clone(&self.sight), self.private.rules);
        if std::ptr::eq(seen.version.table(rules), last.version.table(rules)) {
            return Some(before);
        }
        let wanted = Arc::new(self.sight_at(&last.version));
        let is_same_at = |commit: &Committed| {
            let mut owners = commit.private_owners(&self.private.public).iter();
            owners.all(|owner| before.includes(owner) == wanted.includes(owner))
        };
        let used = if wanted == before || is_same_at(seen) {
            Arc::clone(&wanted)
        } else if wanted.filter.is_none() && is_same_at(last) {
            before
        } else {
            self.is_outdated = true;
            return None;
        };
        self.sight = wanted;
        Some(used)
    }
}
