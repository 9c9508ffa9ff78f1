//! Accounts for a session's own memory. Its outbox, mailbox, jobs and monitors do their own accounting.

use std::sync::Arc;

use ovsdb::json::Json;
use ovsdb::jsonrpc::Framer;
use ovsdb_net::stream::Stream;
use ovsdb_net::tls::TlsSocket;

use super::Session;
use super::exit::SessionExit;
use crate::counters::SessionEnd;
use crate::memory::{Account, Limit, Reservation, Share};
use crate::outbox::Outbox;

/// Memory of an idle session with its small buffers, in bytes.
const SESSION_SIZE: usize = 8 << 10;
/// Message length in bytes at or above which the memory for handling the message is accounted.
pub(super) const LARGE_MESSAGE: usize = 16 << 10;
/// Upper bound of the memory for handling a part of a message, as a multiple of its text and index. It may be unescaped,
/// made valid UTF-8, parsed, brought into its canonical form and repeated in a reply.
const HANDLING_FACTOR: usize = 8;

/// The reservations of a session.
pub(super) struct SessionMemory {
    /// Covers the session itself, encrypted but unsent TLS data, and the IDs and replies of pending transactions.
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

/// Returns the memory that handling a message may take, in bytes. This excludes a transaction's operations, which are
/// accounted during parsing, and an echo's parameters, which are accounted in the outbox.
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

    /// Accounts for the temporary copy that is made if appending `more` bytes reallocates the input buffer. The next
    /// `count_input` releases it.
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

    /// Charges the session for the old versions that its monitors hold while a backlog delays their updates.
    pub(super) fn count_old_versions(&mut self) {
        if !self.backlog {
            self.memory.old_versions.clear();
        } else if self.memory.old_versions.is_empty() {
            self.memory.old_versions = self.monitors.share_versions(&self.mailbox.account);
        }
    }

    /// Releases the shares of old versions, because the monitors are moving to newer ones.
    pub(super) fn release_old_versions(&mut self) {
        self.memory.old_versions.clear();
    }

    /// Frees the buffers and monitors of a session that has ended. This is done early because removing its jobs can be
    /// slow, and the memory may already have been granted to other clients.
    pub(super) fn free_memory(&mut self) {
        self.account().close();
        (self.input, self.outbox) = (Framer::default(), Outbox::default());
        self.monitors = Default::default();
        self.memory = SessionMemory::new(self.account());
    }
}
