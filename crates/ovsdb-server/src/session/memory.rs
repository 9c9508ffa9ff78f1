//! What a session counts in its account itself. Its outbox, its mailbox, its jobs and its monitors count their own.

use std::sync::Arc;

use ovsdb::json::Json;
use ovsdb::jsonrpc::Framer;
use ovsdb_net::stream::Stream;
use ovsdb_net::tls::TlsSocket;

use super::exit::SessionExit;
use super::{HIGH_WATER, Session};
use crate::counters::SessionEnd;
use crate::memory::{Account, Limit, Reservation, Share};
use crate::outbox::Outbox;

/// Memory of an idle session with its small buffers, in bytes.
const SESSION_SIZE: usize = 8 << 10;
/// Length from which on handling a message counts, in bytes.
pub(super) const LARGE_MESSAGE: usize = 16 << 10;
/// Upper bound of the memory for handling a part of a message, as a multiple of its text and index. It may be unescaped,
/// made valid UTF-8, parsed, brought into its canonical form and repeated in a reply.
const HANDLING_FACTOR: usize = 8;

/// The reservations of a session.
pub(super) struct SessionMemory {
    /// For the session itself, what TLS has encrypted but not sent, and the IDs and replies of its pending transactions.
    pending: Reservation,
    input: Reservation,
    /// For the names of the locks that the client has requested.
    pub(super) locks: Reservation,
    /// The old versions that the session keeps because its client does not read.
    old_versions: Vec<Share>,
}

impl SessionMemory {
    pub(super) fn new(account: &Arc<Account>) -> SessionMemory {
        SessionMemory {
            pending: account.reservation(),
            input: account.reservation(),
            locks: account.reservation(),
            old_versions: Vec::new(),
        }
    }
}

/// Returns the memory that handling a message may take, in bytes. The operations of a transaction are left out, as
/// they count while they are parsed, and so are the parameters of an echo, which count in the outbox.
fn handling_memory(message: Json<'_>) -> usize {
    let counted_later = match (message.member("method"), message.member("params")) {
        (Some(method), Some(params)) if method.is_string("echo") => params.memory(),
        (Some(method), Some(params)) if method.is_string("transact") => {
            params.memory() - params.element(0).map_or(0, Json::memory)
        }
        _ => 0,
    };
    (message.memory() - counted_later) * HANDLING_FACTOR
}

impl Session {
    pub(super) fn account(&self) -> &Arc<Account> {
        &self.mailbox.account
    }

    /// Fails if the session has to end because of its memory.
    pub(super) fn check_eviction(&self) -> Result<(), SessionExit> {
        match self.account().eviction() {
            Some(why) => Err(SessionExit::Because(SessionEnd::TooLarge, why.to_owned())),
            None => Ok(()),
        }
    }

    /// Counts the received bytes and their index.
    pub(super) fn count_input(&mut self, bytes: usize) {
        if bytes > LARGE_MESSAGE && bytes > self.service.memory.limit(Limit::Message) {
            self.account().evict(Limit::Message);
        }
        self.memory.input.count(bytes);
    }

    /// Counts the copy that appending `more` bytes to the input makes of it, if any, until the input is counted again.
    pub(super) fn count_input_copy(&mut self, more: usize) {
        if self.input.unhandled() >= LARGE_MESSAGE && !self.input.has_room_for(more) {
            let bytes = self.input.memory() + self.input.unhandled();
            self.memory.input.count(bytes);
        }
    }

    /// Counts a large message while it is handled. Returns false if the session has to end instead.
    pub(super) fn count_message(&mut self, message: Json<'_>) -> bool {
        let bytes = message.memory() + handling_memory(message);
        let input = &mut self.memory.input;
        input.count(bytes.max(input.bytes()));
        self.account().eviction().is_none()
    }

    pub(super) fn count_pending(&mut self) {
        let encrypted = match *self.stream {
            Stream::Tls(_) if self.backlog => TlsSocket::MAX_BUFFERED,
            _ => 0,
        };
        let bytes = SESSION_SIZE + encrypted + self.transactions.memory();
        self.memory.pending.count(bytes);
    }

    /// Takes the responsibility for the versions that the monitors have seen, as long as no updates are sent.
    pub(super) fn count_old_versions(&mut self) {
        if self.outbox.len() < HIGH_WATER {
            self.memory.old_versions.clear();
        } else if self.memory.old_versions.is_empty() {
            self.memory.old_versions = self.monitors.share_versions(&self.mailbox.account);
        }
    }

    /// Forgets these versions, because the monitors have moved on.
    pub(super) fn release_old_versions(&mut self) {
        self.memory.old_versions.clear();
    }

    /// Frees the buffers and monitors of a session that has ended. Removing its jobs can take long, and other clients
    /// may already be using the memory.
    pub(super) fn free_memory(&mut self) {
        self.account().close();
        (self.input, self.outbox) = (Framer::default(), Outbox::default());
        self.monitors = Default::default();
        self.memory = SessionMemory::new(self.account());
    }
}
