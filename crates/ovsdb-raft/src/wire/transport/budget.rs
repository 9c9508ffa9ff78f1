//! Memory limits for received messages, from their first byte until they are handled.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Memory limit that several connections share, and how much of it is used, in bytes.
#[derive(Debug, Clone)]
pub(super) struct MemoryBudget {
    used: Arc<AtomicUsize>,
    limit: usize,
}

impl MemoryBudget {
    pub(super) fn new(limit: usize) -> Self {
        MemoryBudget {
            used: Arc::default(),
            limit,
        }
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    /// Returns a reservation of 0 bytes.
    pub(super) fn reservation(&self) -> MemoryReservation {
        MemoryReservation {
            budget: self.clone(),
            bytes: 0,
        }
    }

    pub(super) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

/// Part of a [`MemoryBudget`], which is released when this is dropped.
#[derive(Debug)]
pub(super) struct MemoryReservation {
    budget: MemoryBudget,
    bytes: usize,
}

impl MemoryReservation {
    /// Changes the size. Returns false if that exceeds the budget. The reservation has the new size even then, because
    /// the caller closes the connection.
    pub(super) fn resize(&mut self, bytes: usize) -> bool {
        let used = &self.budget.used;
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes <= before {
            used.fetch_sub(before - bytes, Ordering::Relaxed);
            return true;
        }
        let added = bytes - before;
        used.fetch_add(added, Ordering::Relaxed) + added <= self.budget.limit
    }

    pub(super) fn is_from(&self, budget: &MemoryBudget) -> bool {
        Arc::ptr_eq(&self.budget.used, &budget.used)
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Memory that a received message occupies in its budget.
///
/// The memory counts as used until all clones of this are dropped. Keep one for as long as the message.
#[derive(Debug, Clone, Default)]
pub struct MessageMemory {
    _reservation: Option<Arc<MemoryReservation>>,
}

impl MessageMemory {
    pub(super) fn new(reservation: MemoryReservation) -> MessageMemory {
        MessageMemory {
            _reservation: Some(Arc::new(reservation)),
        }
    }
}
