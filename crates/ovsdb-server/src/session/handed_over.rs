//! A follower's part of the [hand-over](crate::hand_over): the session only copies bytes from then on.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb_net::stream::Stream;
use tokio::io::Interest;
use tokio::time::{sleep_until, timeout, timeout_at};

use super::Session;
use super::events::has_other_schemas;
use super::exit::SessionExit;
use crate::abandonment::AbandonmentCheck;
use crate::counters::SessionEnd;
use crate::hand_over::copy::{CopyEnd, Pipe};
use crate::hand_over::disconnect_notice::DisconnectNotice;
use crate::hand_over::opening::{Continuation, Library, Opening, continuation};
use crate::hand_over::requests::Requests;
use crate::hand_over::{HandOver, LeaderConnection, VouchedClient};
use crate::host_check::HostCheck;
use crate::mailbox::{DISCONNECT, SHUTDOWN};

/// Maximum time that a lock request waits for the library's monitor request. After that, it is answered locally.
const MONITOR_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which the leader's messages are still passed on after this member has decided to end a session. A client
/// repeats a transaction whose reply it has not received.
const GRACE_TIME: Duration = Duration::from_millis(100);
/// Maximum time for the client to close its side after this member has closed its own.
const LINGER_TIME: Duration = Duration::from_millis(500);

impl Session {
    /// Hands the session over if its next requests match the library's opening and a leader can accept it.
    ///
    /// # Errors
    /// When a session that was handed over has ended.
    pub(super) async fn hand_over_if_due(&mut self, library: Library) -> Result<(), SessionExit> {
        let Some(member) = self.service.hand_over.lock().clone() else {
            self.opening = Opening::Over;
            return Ok(());
        };
        // The leader's first bytes must not follow half a message.
        if !self.outbox.is_empty() || !self.needs_leader(library, &member).await? {
            return Ok(());
        }
        self.opening = Opening::Over;
        let Some(client) = self.as_vouched() else {
            return Ok(());
        };
        let input = self.input.unhandled_bytes();
        let Some(leader) = member.connect(&self.service, &client, input).await else {
            // The client has waited for an election already.
            self.has_read_server = true;
            self.service.refresh_server();
            return Ok(());
        };
        self.log_handed_over(leader.leader);
        let exit = self.copy(library, &member, &leader, &client).await;
        drop(leader);
        // Closing a socket with unread bytes resets the connection, and Open vSwitch's tools print a warning then.
        self.stream.shut_down();
        let _ = timeout(LINGER_TIME, discard_input(&self.stream)).await;
        Err(exit)
    }

    fn as_vouched(&self) -> Option<VouchedClient> {
        VouchedClient::of(&self.stream, &self.peer, &self.remote.options())
    }

    /// Returns whether the next requests show that the client may need the leader. If the first one is a lock request,
    /// reads more input to decide.
    async fn needs_leader(
        &mut self,
        library: Library,
        member: &HandOver,
    ) -> Result<bool, SessionExit> {
        let deadline = tokio::time::Instant::now() + MONITOR_TIMEOUT;
        loop {
            match continuation(library, self.input.unhandled_bytes()) {
                Continuation::Role if let Library::Python(id) = library => {
                    return Ok(member.leader_only.lock().contains(id));
                }
                // A client that requests a lock is not just watching, and must not own this member's lock even briefly.
                Continuation::Role | Continuation::LockAndRole => return Ok(true),
                Continuation::Lock if !member.is_leading() && !self.end_of_input => {}
                _ => return Ok(false),
            }
            match timeout_at(deadline, self.stream.ready(Interest::READABLE)).await {
                Ok(ready) => ready.map(drop)?,
                Err(_) => return Ok(false),
            }
            self.read()?;
        }
    }

    /// Copies bytes in both directions until the session ends, and returns the reason.
    async fn copy(
        &mut self,
        library: Library,
        member: &HandOver,
        leader: &LeaderConnection,
        client: &VouchedClient,
    ) -> SessionExit {
        let (stream, account) = (Arc::clone(&self.stream), Arc::clone(self.account()));
        let first = std::mem::take(&mut self.input).unhandled_bytes()[leader.sent_ahead..].to_vec();
        self.count_input(0);
        let upwards = Pipe::new(&stream, &leader.stream, first, account.reservation());
        let mut replies = Pipe::new(&leader.stream, &stream, Vec::new(), account.reservation());
        let check = AbandonmentCheck {
            mailbox: Arc::clone(&self.mailbox),
            interruptions: Arc::clone(&member.interruptions),
            sent_after: self.sent_after,
        };
        let mut requests = Requests {
            leader: &leader.stream,
            check,
            drained_at: self.drained_at,
        };
        // The leader drops a client that has not read for this long, but its end of file would be stuck behind the
        // unread replies. So apply the same timeout here.
        let patience = client.options().probe_interval.map(|it| it * 2);
        let closed = SessionExit::Closed(SessionEnd::Server);
        let mut notice = match library {
            Library::C => DisconnectNotice::new(),
            _ => DisconnectNotice::Never,
        };
        let mut observe = |_, bytes: &[u8]| {
            notice.observe(bytes);
            Ok(())
        };
        let exit = tokio::select! {
            biased;
            () = member.leader_lost(leader.leader) => closed,
            exit = self.watch(client) => exit,
            copied = replies.run(patience, &mut observe) => match copied {
                Ok(CopyEnd::Stalled) => return SessionExit::probe_timeout(),
                Ok(CopyEnd::EndOfInput) if stream.has_peer_closed() => return SessionExit::Closed(SessionEnd::Client),
                Ok(CopyEnd::EndOfInput) => closed,
                Err(error) => error.into(),
            },
            // The leader may have sent its last replies before a write to it has failed.
            Err(error) = requests.pass_on(upwards) => error.into(),
        };
        if requests.is_abandoned() {
            return exit;
        }
        let last_replies = async {
            let _ = replies.run(None, &mut observe).await;
            // When a leader exits, its sessions close just before this member detects the exit.
            if !stream.has_peer_closed() {
                member.leader_lost(leader.leader).await;
            }
        };
        let _ = timeout(GRACE_TIME, last_replies).await;
        // Send the notice only if the leader is lost. A client that a healthy leader has dropped must back off, or it
        // might reconnect in a tight loop.
        if !member.follows(leader.leader)
            && replies.is_flushed()
            && let Some(message) = notice.message()
        {
            let _ = stream.try_write(&message);
        }
        exit
    }

    /// Waits until this server has a reason of its own to end the session. The leader sends the inactivity probes.
    async fn watch(&mut self, client: &VouchedClient) -> SessionExit {
        loop {
            let deadline = self.host.as_ref().map(HostCheck::next_deadline);
            tokio::select! {
                biased;
                () = self.mailbox.woken() => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now).into()), if deadline.is_some() => {}
            }
            let flags = self.mailbox.take(&mut Vec::new());
            // libovsdb got its schema from this member, which may have been behind the leader.
            let has_old_schema = self.library == Some(Library::Libovsdb)
                && has_other_schemas(&self.service, &self.schemas);
            // The leader keeps using the options from the hand-over, so end the session if they change.
            if has_old_schema
                || flags & (DISCONNECT | SHUTDOWN) != 0
                || flags != 0 && self.as_vouched().as_ref() != Some(client)
            {
                return SessionExit::Closed(SessionEnd::Server);
            }
            if let Err(exit) = self
                .check_eviction()
                .and_then(|()| self.check_host(Instant::now()))
            {
                return exit;
            }
        }
    }
}

/// Reads until the end of a connection.
async fn discard_input(stream: &Stream) -> io::Result<()> {
    loop {
        stream.ready(Interest::READABLE).await?;
        match stream.try_read(&mut [0; 4096]) {
            Ok(0) => return Ok(()),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            _ => tokio::task::coop::consume_budget().await,
        }
    }
}
