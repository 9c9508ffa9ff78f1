//! Memory accounting. An account tracks one client's memory, and a reservation is one part of an account.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use ovsdb::{Error, Tag};
use parking_lot::Mutex;
use tracing::Span;

use super::eviction::SMALL;
use super::shared::Shares;
use super::{ClientMemory, Limit};

/// Granularity of [`Reservation::count`], in bytes. Ordinary requests and replies are smaller, so they need no
/// accounting.
const COUNTING_UNIT: usize = 4 << 10;

/// The holder of an account.
pub(super) enum Holder {
    /// A session, with the function that wakes it after its eviction.
    Session(Box<dyn Fn() + Send + Sync>),
    /// The clients of all followers, whose transactions this server executes. They cannot be disconnected from here.
    Followers,
    /// Memory that sessions share, which belongs to no single client.
    Shared,
}

/// The memory that is held for one client.
pub(crate) struct Account {
    pub(super) memory: Arc<ClientMemory>,
    pub(super) holder: Holder,
    number: u64,
    /// Name of the client in log lines.
    name: String,
    span: Span,
    /// Sum of the account's reservations in bytes.
    pub(super) used: AtomicUsize,
    pub(super) shares: Mutex<Shares>,
    /// When the account began to hold more than [`SMALL`] or any share. Meaningful only while it still does.
    pub(super) large_since: Mutex<Instant>,
    /// Reason for the session's eviction. Empty unless it has to be disconnected.
    eviction: OnceLock<String>,
    /// Whether the session has ended or is about to, so that its memory will be freed.
    pub(super) is_closed: AtomicBool,
}

impl std::fmt::Debug for Account {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Account({}, {:?})", self.name, self.used)
    }
}

impl ClientMemory {
    /// Opens the account of a session. `wake` is called if the session is [evicted](Account::eviction).
    pub(crate) fn session_account(
        self: &Arc<Self>,
        peer: &str,
        span: &Span,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Account> {
        self.open(Holder::Session(Box::new(wake)), peer, span)
    }

    /// Opens the account for the transactions that followers forward.
    pub(crate) fn followers_account(self: &Arc<Self>, span: &Span) -> Arc<Account> {
        self.open(Holder::Followers, "client of a follower", span)
    }

    /// Opens an account for memory that sessions share.
    pub(crate) fn shared_account(self: &Arc<Self>, span: &Span) -> Arc<Account> {
        self.open(Holder::Shared, "monitor", span)
    }

    fn open(self: &Arc<Self>, holder: Holder, name: &str, span: &Span) -> Arc<Account> {
        let account = Arc::new(Account {
            memory: self.clone(),
            holder,
            number: self.next_account.fetch_add(1, Ordering::Relaxed),
            name: name.to_owned(),
            span: span.clone(),
            used: AtomicUsize::new(0),
            shares: Mutex::default(),
            large_since: Mutex::new(Instant::now()),
            eviction: OnceLock::new(),
            is_closed: AtomicBool::new(false),
        });
        if !matches!(account.holder, Holder::Shared) {
            let mut accounts = self.accounts.lock();
            accounts.insert(account.number, Arc::downgrade(&account));
        }
        account
    }
}

impl Account {
    pub(crate) fn memory(&self) -> &ClientMemory {
        &self.memory
    }

    /// Returns a reservation of 0 bytes.
    pub(crate) fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation {
            account: self.clone(),
            bytes: 0,
        }
    }

    /// Returns why the session has to be disconnected, or `None` if it may continue.
    pub(crate) fn eviction(&self) -> Option<&str> {
        self.eviction.get().map(String::as_str)
    }

    /// Evicts the session because of a limit. Does nothing for other holders.
    pub(crate) fn evict(&self, limit: Limit) {
        if self.eviction().is_none() && self.disconnect(self.reason(limit)) {
            self.memory.refusals.count(limit);
        }
    }

    /// Evicts the session after a refusal that cannot be reported to the client.
    pub(crate) fn evict_for(&self, refusal: &Error) {
        self.disconnect(refusal.details.clone().unwrap_or_default());
    }

    /// Returns whether this call has evicted a session.
    fn disconnect(&self, reason: String) -> bool {
        let Holder::Session(wake) = &self.holder else {
            return false;
        };
        let is_first = self.eviction.set(reason).is_ok();
        self.close();
        wake();
        is_first
    }

    /// Notes that the session has ended. Its jobs may hold memory for a while longer.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    fn reason(&self, limit: Limit) -> String {
        limit.reason(self.memory.limit(limit))
    }

    /// Counts and logs a request that has reached a limit, and returns the error for the client.
    pub(super) fn refuse(&self, limit: Limit) -> Error {
        if let Some(reason) = self.eviction() {
            return Error::new(Tag::ResourcesExhausted, reason);
        }
        let (name, reason) = (&self.name, self.reason(limit));
        self.memory.refusals.count(limit);
        match self.memory.log_limit.allow() {
            Some(0) => tracing::warn!(parent: &self.span, "{name}: request refused ({reason})"),
            Some(more) => tracing::warn!(
                parent: &self.span,
                "{name}: request refused ({reason}); {more} similar messages suppressed"
            ),
            None => {}
        }
        Error::new(Tag::ResourcesExhausted, reason)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        debug_assert_eq!(*self.used.get_mut(), 0, "all reservations were released");
        debug_assert!(self.shares.get_mut().is_empty());
        self.memory.accounts.lock().remove(&self.number);
    }
}

/// Bytes of an account, which are released when this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    account: Arc<Account>,
    bytes: usize,
}

impl Reservation {
    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Resizes the reservation before the memory is allocated. If that would exceed a limit, fails and keeps the old
    /// size.
    pub(crate) fn try_resize(&mut self, bytes: usize) -> Result<(), Error> {
        let before = self.bytes;
        // An oversized request must not be added to the total even briefly, because it would get other sessions
        // evicted.
        if bytes > self.account.memory.limit(Limit::Session) {
            return Err(self.account.refuse(Limit::Session));
        }
        self.change(bytes).map_err(|limit| {
            self.set(before);
            self.account.refuse(limit)
        })
    }

    /// Resizes the reservation for memory that cannot be refused. If that exceeds a limit, the session is evicted.
    pub(crate) fn resize(&mut self, bytes: usize) {
        if let Err(limit) = self.change(bytes) {
            self.account.evict(limit);
        }
    }

    /// Like [`resize`](Self::resize), for a size that changes with each request.
    #[inline]
    pub(crate) fn count(&mut self, bytes: usize) {
        let bytes = bytes / COUNTING_UNIT * COUNTING_UNIT;
        if bytes != self.bytes {
            self.resize(bytes);
        }
    }

    /// Sets the size without checking the limits, for memory that another reservation has covered until now.
    pub(super) fn set(&mut self, bytes: usize) {
        let held = std::mem::replace(&mut self.bytes, bytes);
        let change = bytes.wrapping_sub(held);
        if change == 0 {
            return;
        }
        let account = &self.account;
        // Wrapping addition subtracts if the reservation has shrunk.
        let total = account.memory.used.fetch_add(change, Ordering::Relaxed);
        let before = account.used.fetch_add(change, Ordering::Relaxed);
        debug_assert!(
            held <= before && held <= total,
            "both sums include this reservation"
        );
        if before <= SMALL
            && before.wrapping_add(change) > SMALL
            && account.shares.lock().is_empty()
        {
            *account.large_since.lock() = Instant::now();
        }
    }

    /// Changes the size, and returns the limit that its growth exceeds, if any.
    fn change(&mut self, bytes: usize) -> Result<(), Limit> {
        let grows = bytes > self.bytes;
        self.set(bytes);
        if grows {
            self.account.memory.admit(&self.account, bytes)
        } else {
            Ok(())
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(0);
    }
}
