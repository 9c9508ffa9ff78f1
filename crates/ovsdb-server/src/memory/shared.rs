//! Memory that several sessions keep alive: updates of equal monitors, and old versions of a database.
//!
//! It counts toward the limit once. When choosing a session to evict, each sharer is charged an equal part.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::Mutex;

use super::eviction::SMALL;
use super::{Account, Reservation};

/// Memory overhead of a [`SharedBuffer`] and its cache entry, in bytes.
const BUFFER_OVERHEAD: usize = 192;

/// A reservation that sessions can take shares in.
#[derive(Debug)]
pub(crate) struct SharedReservation {
    reservation: Mutex<Reservation>,
    /// Copy of the reservation's size, which can be read while the reservation grows and evicts sessions.
    bytes: AtomicUsize,
    shares: AtomicUsize,
}

impl SharedReservation {
    pub(crate) fn new(reservation: Reservation) -> Arc<SharedReservation> {
        Arc::new(SharedReservation {
            bytes: AtomicUsize::new(reservation.bytes()),
            reservation: Mutex::new(reservation),
            shares: AtomicUsize::new(0),
        })
    }

    /// Changes the size. If that exceeds the limit, the greediest sessions are evicted.
    pub(crate) fn resize(&self, bytes: usize) {
        self.bytes.store(bytes, Ordering::Relaxed);
        self.reservation.lock().resize(bytes);
    }

    /// Charges a part to `account` until the returned share is dropped.
    pub(crate) fn share(self: &Arc<Self>, account: &Arc<Account>) -> Share {
        self.shares.fetch_add(1, Ordering::Relaxed);
        let mut shares = account.shares.lock();
        if shares.is_empty() && account.used.load(Ordering::Relaxed) <= SMALL {
            *account.large_since.lock() = Instant::now();
        }
        shares.next_number += 1;
        let number = shares.next_number;
        shares.all.insert(number, self.clone());
        Share {
            account: account.clone(),
            number,
        }
    }
}

/// The shares of one account.
#[derive(Debug, Default)]
pub(super) struct Shares {
    all: BTreeMap<u64, Arc<SharedReservation>>,
    next_number: u64,
}

impl Shares {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the sum of the account's parts in bytes.
    pub(super) fn bytes(&self) -> usize {
        let part = |shared: &Arc<SharedReservation>| {
            shared.bytes.load(Ordering::Relaxed) / shared.shares.load(Ordering::Relaxed).max(1)
        };
        self.all.values().map(part).sum()
    }
}

/// An account's part of a [`SharedReservation`], which it keeps alive.
#[derive(Debug)]
pub(crate) struct Share {
    account: Arc<Account>,
    number: u64,
}

impl Drop for Share {
    fn drop(&mut self) {
        let shared = self.account.shares.lock().all.remove(&self.number);
        if let Some(shared) = shared {
            shared.shares.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Bytes for any number of sessions, which count until the last of them has sent them.
#[derive(Debug, Clone)]
pub(crate) struct SharedBuffer {
    pub(crate) bytes: Bytes,
    pub(crate) memory: Arc<SharedReservation>,
}

impl SharedBuffer {
    /// Charges `bytes` to a shared account. The limits were already checked while the bytes were encoded.
    pub(crate) fn new(mut bytes: Vec<u8>, account: &Arc<Account>) -> SharedBuffer {
        if bytes.len() > SMALL {
            bytes.shrink_to_fit();
        }
        let mut reservation = account.reservation();
        reservation.resize(bytes.capacity() + BUFFER_OVERHEAD);
        SharedBuffer {
            bytes: bytes.into(),
            memory: SharedReservation::new(reservation),
        }
    }

    /// Returns whether a session is sending the bytes, so that dropping this would free nothing.
    pub(crate) fn is_being_sent(&self) -> bool {
        self.memory.shares.load(Ordering::Relaxed) > 0
    }
}
