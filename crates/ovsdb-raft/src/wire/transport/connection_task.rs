//! Reading, writing and probing one connection.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Buf;
use ovsdb::jsonrpc::envelope::{self, Output as _, PROBE_ID};
use ovsdb_net::peer::Peer;
use ovsdb_util::blocking::block_if_large;
use ovsdb_util::ticks;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::activity::LastActivity;
use super::budget::MessageMemory;
use super::event::{CloseReason, ConnectionEvent, ConnectionId};
use super::hand_over::{self, Voucher};
use super::identity::PeerRejection;
use super::message_reader::{MessageReader, ReadLimits, ReceivedMessage};
use super::progress::{RECEIPT_RESULT, ReceiptTimer, SharedProgress};
use super::send_queue::{OverflowPolicy, SendQueue};
use super::shared::{SenderInfo, Shared};
use super::traffic;
use crate::entry::ServerId;
use crate::wire::frame::{Frame, FrameWriter, SendBuffer};
use crate::wire::{Body, Message};

/// Timeout for writing queued messages when this server closes a connection. The rest is lost.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum interval between checks for inactivity, so that a change of the probe interval takes effect soon.
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The reason for rejecting a peer that sends requests. Members send only notifications and probes.
pub const CLIENT_AT_RAFT_PORT: &str = "a database client has connected to a Raft port";

pub(super) fn client_refusal() -> CloseReason {
    let error = format!("expecting notification: {CLIENT_AT_RAFT_PORT}");
    CloseReason::Refused(PeerRejection::InvalidMessage(error).into())
}

/// State of a connection that its reader, writer and probe share.
pub(super) struct ConnectionTask {
    shared: Arc<Shared>,
    id: ConnectionId,
    queue: Arc<SendQueue>,
    activity: LastActivity,
    progress: SharedProgress,
    /// Whether the peer is identified: by its first message, or because this server opened the connection.
    identified: AtomicBool,
    /// Whether messages are charged to the members' memory budget: the peer is a member, or this server opened the
    /// connection.
    uses_member_memory: AtomicBool,
    /// Whether [`ConnectionEvent::Connected`] was sent.
    connected_sent: AtomicBool,
    received_valid_message: AtomicBool,
    /// The host that opened the connection. `None` for a Unix socket, and for a connection that this server opened.
    peer: Option<Peer>,
    /// Set if a member opened this connection to hand over a client's session. The task then ends.
    pub(super) voucher: OnceLock<Voucher>,
}

impl ConnectionTask {
    pub(super) fn new(
        shared: Arc<Shared>,
        id: ConnectionId,
        queue: Arc<SendQueue>,
        dialled: bool,
    ) -> Self {
        ConnectionTask {
            progress: shared.progress_of(id),
            shared,
            id,
            queue,
            activity: LastActivity::new(),
            identified: AtomicBool::new(dialled),
            uses_member_memory: AtomicBool::new(dialled),
            connected_sent: AtomicBool::new(dialled),
            received_valid_message: AtomicBool::new(false),
            peer: None,
            voucher: OnceLock::new(),
        }
    }

    pub(super) fn with_peer(self, peer: Option<Peer>) -> Self {
        ConnectionTask { peer, ..self }
    }

    pub(super) fn received_valid_message(&self) -> bool {
        self.received_valid_message.load(Ordering::Relaxed)
    }

    /// Reads, writes and probes until the connection is closed or `stop` is cancelled.
    pub(super) async fn run(
        &self,
        read: impl AsyncRead + Unpin,
        write: impl AsyncWrite + Unpin,
        stop: tokio_util::sync::CancellationToken,
    ) -> CloseReason {
        let stopped = async {
            stop.cancelled().await;
            self.queue.close();
            tokio::time::sleep(FLUSH_TIMEOUT).await;
        };
        let read = self.read(read);
        tokio::pin!(read);
        tokio::select! {
            reason = &mut read => reason,
            reason = self.write(write) => {
                // Closing a socket with unread data resets the connection, and the peer loses what it has not read yet.
                if reason == CloseReason::NotNeeded {
                    let _ = tokio::time::timeout(FLUSH_TIMEOUT, &mut read).await;
                }
                reason
            }
            reason = self.probe() => reason,
            () = stopped => CloseReason::NotNeeded,
        }
    }

    async fn read(&self, mut read: impl AsyncRead + Unpin) -> CloseReason {
        let mut reader = MessageReader::default();
        let mut receipts = ReceiptTimer::default();
        loop {
            match read.read_buf(&mut reader.read_buffer()).await {
                Ok(0) if reader.has_partial_message() => {
                    return CloseReason::Failed("closed by peer within a message".into());
                }
                Ok(0) => return CloseReason::ByPeer,
                Ok(_) => self.activity.update(),
                Err(error) => return close_reason(&error),
            }
            if reader.has_partial_message() {
                self.progress.lock().received = Some(Instant::now());
            }
            self.activity.set_paused(true);
            self.shared.wait_while_halted().await;
            if let Err(reason) = self.handle_all(&mut reader).await {
                return reason;
            }
            self.activity.set_paused(false);
            if !reader.has_partial_message() {
                receipts.on_complete_read();
                continue;
            }
            if receipts.on_partial_read(Instant::now()) && self.identified.load(Ordering::Relaxed) {
                self.queue.push(OverflowPolicy::Heartbeat, receipt());
            }
            // The rest of a large message may already be readable, so yield to avoid starving other tasks.
            tokio::task::yield_now().await;
        }
    }

    async fn handle_all(&self, reader: &mut MessageReader) -> Result<(), CloseReason> {
        loop {
            match reader.next(&self.read_limits()) {
                Ok(None) => return Ok(()),
                Ok(Some(received)) => self.handle(received, reader.is_empty()).await?,
                Err(rejection) => return Err(CloseReason::Refused(rejection)),
            }
        }
    }

    fn read_limits(&self) -> ReadLimits<'_> {
        let config = &self.shared.config;
        ReadLimits {
            max_length: if self.identified.load(Ordering::Relaxed) {
                config.max_message
            } else {
                config.max_first_message
            },
            budget: if self.uses_member_memory.load(Ordering::Relaxed) {
                &self.shared.member_memory
            } else {
                &self.shared.nonmember_memory
            },
        }
    }

    /// Handles a message. `is_last` is whether nothing was received after it.
    async fn handle(&self, received: ReceivedMessage, is_last: bool) -> Result<(), CloseReason> {
        use ovsdb::jsonrpc::Message as Rpc;
        let ReceivedMessage {
            document,
            reservation,
        } = received;
        let text = document.text();
        let invalid =
            |error: String| CloseReason::Refused(PeerRejection::InvalidMessage(error).into());
        match Rpc::parse(document.root()).map_err(invalid)? {
            Rpc::Notification { method, params } => {
                if traffic::is_enabled() {
                    let (db, address) = (self.shared.db(), self.shared.address_of(self.id));
                    traffic::log_received(&db, &address, &method, params.source());
                }
                let parse = || Message::from_notification(&method, params, text);
                let message = block_if_large(text.len(), parse).map_err(|error| {
                    let method: String = method.chars().take(40).collect();
                    invalid(format!("{}: {error}", method.escape_debug()))
                })?;
                let Some(opening) = hand_over::opening_in(&message) else {
                    return self.accept(message, reservation).await;
                };
                let is_alone = is_last && !self.identified.load(Ordering::Relaxed);
                let voucher =
                    self.shared
                        .check_voucher(&message, opening, self.peer.as_ref(), is_alone);
                let _ = self.voucher.set(voucher.map_err(CloseReason::Refused)?);
                Err(CloseReason::NotNeeded)
            }
            Rpc::Request { method, params, id } if method == "echo" => {
                self.progress.lock().echo = Some(Instant::now());
                let reply = echo_reply(params.source(), id.source());
                if self.queue.push(OverflowPolicy::Other, reply) {
                    return Ok(());
                }
                Err(CloseReason::Failed(
                    "send queue full: the peer does not read".into(),
                ))
            }
            Rpc::Request { .. } => Err(client_refusal()),
            Rpc::Reply { result, .. } if result.is_some_and(|it| it.source() == RECEIPT_RESULT) => {
                self.progress.lock().receipt = Some(Instant::now());
                Ok(())
            }
            Rpc::Reply { .. } => {
                self.progress.lock().echo = Some(Instant::now());
                Ok(())
            }
        }
    }

    /// Checks the sender of a message and delivers the message.
    async fn accept(
        &self,
        message: Message,
        reservation: MessageMemory,
    ) -> Result<(), CloseReason> {
        // Check again, because the admission rules may have changed since the connection was opened.
        if matches!(message.body, Body::AddServerRequest(_))
            && !self.shared.admits(self.peer.as_ref(), false)
        {
            return Err(CloseReason::Failed("the host may not join".into()));
        }
        let SenderInfo {
            is_member,
            first_message_from,
        } = self
            .shared
            .accept_message(self.id, &message)
            .map_err(CloseReason::Refused)?;
        self.identified.store(true, Ordering::Relaxed);
        if is_member {
            self.uses_member_memory.store(true, Ordering::Relaxed);
        }
        self.received_valid_message.store(true, Ordering::Relaxed);
        if let Some(address) = first_message_from {
            self.connected_sent.store(true, Ordering::Relaxed);
            let from = message.head.from;
            if self.shared.may_log_connections() {
                tracing::info!(
                    db = self.shared.db(),
                    "{address}: accepted connection from server {from}"
                );
            }
            let event = ConnectionEvent::Connected {
                link: self.id,
                server: Some(from),
                address,
                dialled: false,
            };
            if !self.shared.send_event(event).await {
                return Err(CloseReason::NotNeeded);
            }
        }
        let event = ConnectionEvent::Received {
            link: self.id,
            message,
            reservation,
        };
        if self.shared.send_event(event).await {
            Ok(())
        } else {
            Err(CloseReason::NotNeeded)
        }
    }

    async fn write(&self, mut write: impl AsyncWrite + Unpin) -> CloseReason {
        let mut buffer = SendBuffer::default();
        while self.queue.next_batch(&mut buffer).await {
            self.shared.wait_while_halted().await;
            let mut was_full = false;
            while buffer.has_remaining() {
                match write.write_buf(&mut buffer).await {
                    Ok(0) => return CloseReason::Failed("the socket accepts no data".into()),
                    // The socket has room again, so the peer's host has accepted data. This counts as activity, because
                    // the peer cannot answer a probe that is queued behind a large message.
                    Ok(_) if was_full => {
                        self.activity.update();
                        self.progress.lock().by_kernel = Some(Instant::now());
                    }
                    Ok(_) => was_full = true,
                    Err(error) => return close_reason(&error),
                }
            }
            // A TLS stream may have buffered some of the data.
            if let Err(error) = write.flush().await {
                return close_reason(&error);
            }
        }
        // The peer receives all written data before the end of the stream.
        let _ = write.shutdown().await;
        CloseReason::NotNeeded
    }

    /// Sends an inactivity probe when the peer has been inactive for the probe interval. Returns when the probe is not
    /// answered within another interval, or when an incoming connection receives no first message in time.
    async fn probe(&self) -> CloseReason {
        let mut probed_at = None;
        loop {
            let interval = self.shared.probe_interval();
            if !self.identified.load(Ordering::Relaxed) {
                let age = self.activity.age();
                let remaining = self.shared.config.first_message_timeout.saturating_sub(age);
                if remaining.is_zero() {
                    return CloseReason::Refused(PeerRejection::NoMessage.into());
                }
                tokio::time::sleep(remaining.min(interval)).await;
                continue;
            }
            if self.shared.is_halted() {
                self.shared.wait_while_halted().await;
                self.activity.update();
            }
            let last_active = self.activity.last_active();
            let idle_time = self.activity.idle_time();
            if idle_time < interval {
                let remaining = interval - idle_time;
                if remaining > MAX_CHECK_INTERVAL {
                    ticks::pause(MAX_CHECK_INTERVAL).await;
                } else {
                    tokio::time::sleep(remaining).await;
                }
            } else if probed_at == Some(last_active) {
                return CloseReason::ProbeTimeout;
            } else {
                probed_at = Some(last_active);
                self.queue.push(OverflowPolicy::Other, echo_request());
                tokio::time::sleep(interval).await;
            }
        }
    }

    /// Removes the closed connection, logs the reason and sends the events.
    pub(super) async fn finish(&self, address: String, why: CloseReason) {
        let shared = &self.shared;
        let link = self.id;
        let (server, remaining) = shared.remove_connection(link);
        self.log_closed(&address, server, &why);
        if let CloseReason::Refused(refusal) = &why {
            let event = ConnectionEvent::Refused {
                link,
                server,
                address: address.clone(),
                refusal: (**refusal).clone(),
            };
            shared.send_event(event).await;
        }
        if self.connected_sent.load(Ordering::Relaxed) {
            let event = ConnectionEvent::Disconnected {
                link,
                server,
                address,
                why,
                remaining,
            };
            shared.send_event(event).await;
        }
    }

    fn may_log_rejection(&self, rejection: &PeerRejection) -> bool {
        match rejection {
            PeerRejection::WrongCluster { .. } => self.shared.may_log_foreign(),
            _ => self.shared.may_log(),
        }
    }

    fn log_closed(&self, address: &str, server: Option<ServerId>, why: &CloseReason) {
        let db = self.shared.db();
        let peer = match server {
            Some(server) => format!("server {server} ({address})"),
            None => address.to_owned(),
        };
        match why {
            CloseReason::NotNeeded => tracing::debug!(db, "{peer}: connection closed ({why})"),
            CloseReason::Refused(rejection) if self.may_log_rejection(rejection) => {
                tracing::warn!(db, "{peer}: {why}: connection closed");
            }
            CloseReason::Refused(_) => {}
            _ if self.shared.may_log_connections() => {
                tracing::info!(db, "{peer}: connection dropped ({why})");
            }
            _ => {}
        }
    }
}

fn close_reason(error: &std::io::Error) -> CloseReason {
    match ovsdb_net::tls::peer_refuses(error) {
        Some(why) => CloseReason::Refused(PeerRejection::Tls(why).into()),
        None => CloseReason::Failed(error.to_string()),
    }
}

pub(super) fn receipt() -> Frame {
    echo_reply(RECEIPT_RESULT, PROBE_ID)
}

fn echo_request() -> Frame {
    let mut out = FrameWriter::default();
    envelope::probe(&mut out);
    out.finish()
}

fn echo_reply(params: &[u8], id: &[u8]) -> Frame {
    let mut out = FrameWriter::default();
    envelope::reply(&mut out, id, |out| out.put(params));
    out.finish()
}
