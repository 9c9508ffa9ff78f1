//! The mailbox of a session: results of its jobs, lock notifications, and flags.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Instant;

use futures_util::task::AtomicWaker;
use ovsdb::Error;
use ovsdb_net::stream::Stream;
use parking_lot::Mutex;
use tracing::Span;

use crate::abandonment::AbandonmentCheck;
use crate::counters::Executed;
use crate::job::JobCallbacks;
use crate::memory::{Account, ClientMemory, JobMemory, Reservation};
use crate::program_methods::MethodResult;

#[derive(Debug)]
pub(crate) enum SessionEvent {
    /// A transaction is finished, with these results.
    Done {
        number: u64,
        results: Vec<u8>,
        executed: Executed,
    },
    /// Another server has rejected a transaction, with this error.
    Refused { number: u64, error: Vec<u8> },
    /// A transaction is blocked. The timeout counts from the arrival of the request, in milliseconds; `None`
    /// means no timeout.
    Blocked { number: u64, timeout: Option<u64> },
    /// A transaction was not executed because the schema has changed.
    Canceled { number: u64 },
    /// A conversion has succeeded or failed.
    Converted {
        number: u64,
        result: Result<(), Error>,
    },
    /// The program has answered a call of one of its methods.
    Answered { number: u64, result: MethodResult },
    /// The session has acquired a lock, or another one has stolen it. `method` is that of the notification.
    Lock { method: &'static str, name: String },
}

impl SessionEvent {
    /// Returns the approximate size in memory in bytes.
    fn size(&self) -> usize {
        let text = match self {
            SessionEvent::Done { results, .. } => results.len(),
            SessionEvent::Refused { error, .. } => error.len(),
            SessionEvent::Lock { name, .. } => name.len(),
            _ => 0,
        };
        size_of::<SessionEvent>() + text
    }
}

/// Events that the session has not fetched yet. The session may be busy for a while, so they count toward its memory.
#[derive(Debug)]
struct Events {
    all: Vec<SessionEvent>,
    /// Total size of the events in bytes.
    bytes: usize,
    memory: Reservation,
}

impl Events {
    fn set_bytes(&mut self, bytes: usize) {
        self.bytes = bytes;
        self.memory.count(bytes);
    }
}

/// Flag: close the session at once.
pub(crate) const DISCONNECT: u8 = 1;
/// Flag: close the session after the pending replies.
pub(crate) const SHUTDOWN: u8 = 2;
/// Flag: a database was added, removed or converted.
pub(crate) const CONVERSION: u8 = 4;
/// Flag: the options of the session's remote have changed.
pub(crate) const OPTIONS: u8 = 8;
/// Flag: there are new events or updates.
const WORK: u8 = 16;
/// Flag: the session has to give up its memory, see [`Account::eviction`].
const EVICTED: u8 = 32;
/// Flag: the client's access under the policy may have changed.
pub(crate) const ACCESS: u8 = 64;

/// The mailbox of a session. Adding an event or a flag wakes the session.
#[derive(Debug)]
pub(crate) struct Mailbox {
    /// The memory that is held for the session.
    pub(crate) account: Arc<Account>,
    events: Mutex<Events>,
    flags: AtomicU8,
    has_unknown_outcome: AtomicBool,
    is_disconnected: AtomicBool,
    /// The client's connection, until the session has read its end or has ended.
    open_stream: Mutex<Weak<Stream>>,
    /// Whether monitors may have updates that the session has not fetched.
    updates: AtomicBool,
    /// The session's task, while it waits.
    pub(crate) waiter: AtomicWaker,
}

impl Mailbox {
    /// Creates the mailbox and the account of a session with this peer.
    pub(crate) fn new(memory: &Arc<ClientMemory>, peer: &str, span: &Span) -> Arc<Mailbox> {
        Arc::new_cyclic(|mailbox: &Weak<Mailbox>| {
            let mailbox = mailbox.clone();
            let account = memory.session_account(peer, span, move || {
                if let Some(mailbox) = mailbox.upgrade() {
                    mailbox.raise(EVICTED);
                }
            });
            Mailbox {
                events: Mutex::new(Events {
                    all: Vec::new(),
                    bytes: 0,
                    memory: account.reservation(),
                }),
                account,
                flags: AtomicU8::new(0),
                has_unknown_outcome: AtomicBool::new(false),
                is_disconnected: AtomicBool::new(false),
                open_stream: Mutex::default(),
                updates: AtomicBool::new(false),
                waiter: AtomicWaker::new(),
            }
        })
    }

    /// Adds an event, unless the session will never take it.
    pub(crate) fn push(&self, event: SessionEvent) {
        if self.account.eviction().is_some() || self.is_disconnected.load(Ordering::Acquire) {
            return;
        }
        let mut events = self.events.lock();
        let bytes = events.bytes + event.size();
        events.all.push(event);
        events.set_bytes(bytes);
        drop(events);
        self.raise(WORK);
    }

    pub(crate) fn raise(&self, flag: u8) {
        if self.flags.fetch_or(flag, Ordering::AcqRel) & flag == 0 {
            self.waiter.wake();
        }
    }

    /// Records that monitors may have updates, and wakes the session unless it was already notified.
    pub(crate) fn notify_updates(&self) {
        if !self.updates.swap(true, Ordering::AcqRel) {
            self.raise(WORK);
        }
    }

    /// Returns whether the session is notified of updates and has yet to fetch them. It will then find all that
    /// was committed before this call.
    pub(crate) fn is_notified_of_updates(&self) -> bool {
        // This is a write, so that the session's next write to the flag synchronizes with it and sees all
        // earlier commits.
        self.updates.fetch_or(false, Ordering::AcqRel)
    }

    /// Returns whether there may be updates.
    pub(crate) fn has_updates(&self) -> bool {
        self.updates.load(Ordering::Acquire)
    }

    /// Resets the notification of updates. The session calls this before it fetches them.
    pub(crate) fn clear_updates(&self) {
        if self.has_updates() {
            self.updates.swap(false, Ordering::AcqRel);
        }
    }

    /// Sets the client's connection, or `Weak::new()` after the end of its input.
    pub(crate) fn set_open_stream(&self, stream: Weak<Stream>) {
        *self.open_stream.lock() = stream;
    }

    /// Returns whether the client has closed at least its sending side, even if the session has not read that far.
    pub(crate) fn has_client_closed(&self) -> bool {
        let stream = self.open_stream.lock().upgrade();
        stream.is_none_or(|stream| stream.has_peer_closed())
    }

    /// Marks the client as disconnected.
    pub(crate) fn close(&self) {
        self.is_disconnected.store(true, Ordering::Release);
        self.account.close();
        self.take(&mut Vec::new());
    }

    /// Returns and resets the flags, and moves all events into `into`, which must be empty. The events of one job keep
    /// their order.
    pub(crate) fn take(&self, into: &mut Vec<SessionEvent>) -> u8 {
        debug_assert!(into.is_empty(), "no event is handled twice");
        let flags = self.flags.swap(0, Ordering::AcqRel);
        let mut events = self.events.lock();
        std::mem::swap(&mut events.all, into);
        events.set_bytes(0);
        flags
    }

    /// Removes and returns the lock notifications, in their order.
    pub(crate) fn take_lock_events(&self) -> Vec<SessionEvent> {
        let is_lock = |event: &mut SessionEvent| matches!(event, SessionEvent::Lock { .. });
        let mut events = self.events.lock();
        let taken: Vec<_> = events.all.extract_if(.., is_lock).collect();
        let bytes = events.bytes - taken.iter().map(SessionEvent::size).sum::<usize>();
        events.set_bytes(bytes);
        taken
    }

    /// Waits until the session is evicted. Only the session's own task may call this.
    pub(crate) fn evicted(&self) -> impl Future<Output = ()> {
        std::future::poll_fn(|context| {
            self.waiter.register(context.waker());
            match self.account.eviction() {
                Some(_) => Poll::Ready(()),
                None => Poll::Pending,
            }
        })
    }

    /// Waits until a flag is raised.
    pub(crate) fn woken(&self) -> impl Future<Output = ()> {
        std::future::poll_fn(|context| {
            self.waiter.register(context.waker());
            if self.has_flags() {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
    }

    pub(crate) fn has_flags(&self) -> bool {
        self.flags.load(Ordering::Acquire) != 0
    }
}

/// Callbacks of a job that put its result into a session's mailbox.
pub(crate) struct MailboxCallbacks {
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) number: u64,
    pub(crate) memory: JobMemory,
    /// `None` if the database never waits for a leader.
    pub(crate) abandonment: Option<AbandonmentCheck>,
}

impl MailboxCallbacks {
    fn push_done(&self, results: Vec<u8>, executed: Executed) {
        self.memory.release();
        self.mailbox.push(SessionEvent::Done {
            number: self.number,
            results,
            executed,
        });
    }
}

impl JobCallbacks for MailboxCallbacks {
    fn done(&self, results: Vec<u8>) {
        self.push_done(results, Executed::Here);
    }

    fn done_by_leader(&self, results: Vec<u8>) {
        self.push_done(results, Executed::ByLeader);
    }

    fn refused(&self, error: Vec<u8>) {
        self.mailbox.push(SessionEvent::Refused {
            number: self.number,
            error,
        });
    }

    fn blocked(&self, timeout: Option<u64>) {
        self.mailbox.push(SessionEvent::Blocked {
            number: self.number,
            timeout,
        });
    }

    fn canceled(&self) {
        self.mailbox.push(SessionEvent::Canceled {
            number: self.number,
        });
    }

    fn unknown(&self) {
        self.mailbox
            .has_unknown_outcome
            .store(true, Ordering::Release);
        self.mailbox.raise(DISCONNECT);
    }

    fn memory(&self) -> Option<&JobMemory> {
        Some(&self.memory)
    }

    fn is_over(&self, now: Instant) -> bool {
        self.mailbox.has_unknown_outcome.load(Ordering::Acquire)
            || self
                .abandonment
                .as_ref()
                .is_some_and(|it| it.is_abandoned(now))
    }

    fn is_gone(&self) -> bool {
        self.mailbox.is_disconnected.load(Ordering::Acquire)
    }
}
