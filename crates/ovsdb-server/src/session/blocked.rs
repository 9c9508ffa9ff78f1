//! Transactions of a session that are blocked in a `wait`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::json::{Document, Json};

use crate::service::ServedDatabase;

pub(super) struct BlockedTransaction {
    /// ID of the request as JSON.
    pub(super) id: Vec<u8>,
    pub(super) served: Arc<ServedDatabase>,
    /// When the request arrived. Timeouts are measured from this time.
    arrived: Instant,
    /// Deadline of the blocking `wait`. `None` if it has no timeout, or if the timeout has expired.
    deadline: Option<Instant>,
}

impl BlockedTransaction {
    /// Creates a blocked transaction without a timeout.
    pub(super) fn new(id: Vec<u8>, served: Arc<ServedDatabase>, arrived: Instant) -> Self {
        BlockedTransaction {
            id,
            served,
            arrived,
            deadline: None,
        }
    }
}

/// Blocked transactions by number, with indexes by request ID and deadline. There can be thousands, and each
/// request checks whether its ID is a duplicate.
#[derive(Default)]
pub(super) struct BlockedTransactions {
    all: BTreeMap<u64, BlockedTransaction>,
    /// Canonical request IDs, as JSON numbers and strings have several notations.
    ids: BTreeSet<(Vec<u8>, u64)>,
    deadlines: BTreeSet<(Instant, u64)>,
}

impl BlockedTransactions {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn insert(&mut self, number: u64, blocked: BlockedTransaction) {
        debug_assert!(!self.all.contains_key(&number));
        self.ids.insert((canonical(&blocked.id), number));
        self.all.insert(number, blocked);
    }

    /// Replaces the timeout of a transaction, in milliseconds. Does nothing if the transaction is not blocked.
    pub(super) fn set_timeout(&mut self, number: u64, timeout: Option<u64>) {
        let Some(blocked) = self.all.get_mut(&number) else {
            return;
        };
        if let Some(deadline) = blocked.deadline {
            self.deadlines.remove(&(deadline, number));
        }
        blocked.deadline =
            timeout.and_then(|ms| blocked.arrived.checked_add(Duration::from_millis(ms)));
        if let Some(deadline) = blocked.deadline {
            self.deadlines.insert((deadline, number));
        }
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<BlockedTransaction> {
        let blocked = self.all.remove(&number)?;
        self.ids.remove(&(canonical(&blocked.id), number));
        if let Some(deadline) = blocked.deadline {
            self.deadlines.remove(&(deadline, number));
        }
        debug_assert_eq!(self.ids.len(), self.all.len());
        debug_assert!(self.deadlines.len() <= self.all.len());
        Some(blocked)
    }

    pub(super) fn find(&self, id: Json<'_>) -> Option<(u64, &BlockedTransaction)> {
        if self.is_empty() {
            return None;
        }
        let first = (id.canonical_bytes(), 0);
        let (found, number) = self.ids.range(&first..).next()?;
        let blocked = self.all.get(number).filter(|_| *found == first.0)?;
        Some((*number, blocked))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &BlockedTransaction)> {
        self.all.iter().map(|(number, blocked)| (*number, blocked))
    }

    /// Returns when the first blocked transaction times out.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns a blocked transaction whose timeout has expired, and removes its deadline.
    pub(super) fn next_expired(&mut self, now: Instant) -> Option<(u64, &BlockedTransaction)> {
        let (_, number) = *self
            .deadlines
            .first()
            .filter(|(deadline, _)| *deadline <= now)?;
        self.deadlines.pop_first();
        let blocked = self.all.get_mut(&number)?;
        blocked.deadline = None;
        Some((number, blocked))
    }
}

/// Returns the canonical form of a request ID.
fn canonical(id: &[u8]) -> Vec<u8> {
    let wrapped = [b"[".as_slice(), id, b"]"].concat();
    let document = Document::parse(wrapped).ok();
    let id = document.as_ref().and_then(|it| it.root().element(0));
    id.map(|id| id.canonical_bytes()).unwrap_or_default()
}
