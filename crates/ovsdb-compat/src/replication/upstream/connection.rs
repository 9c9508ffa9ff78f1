//! One connection to another server: I/O, message parsing and inactivity probes.

use std::io;
use std::time::Instant;

use ovsdb::jsonrpc::{Framer, Message, envelope};
use ovsdb_net::probe::{Action, Probe};
use ovsdb_net::stream::Stream;
use ovsdb_server::message_log;
use ovsdb_util::blocking::block_if_large;
use tokio::io::Interest;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::Span;

use super::protocol::{DisconnectAction, Outgoing, UpstreamProtocol};
use super::settings::UpstreamConfig;

/// Maximum number of bytes per read.
const READ_SIZE: usize = 64 << 10;
/// Maximum number of unsent bytes that the server's own messages have caused. Beyond it, the connection is closed.
const MAX_UNSENT_REPLIES: usize = 64 << 20;
/// Number of unsent bytes at which the protocol adds no more queued requests.
pub(super) const HIGH_WATER: usize = 256 << 10;

/// Why a connection was closed.
#[derive(Debug)]
pub(super) enum DisconnectReason {
    /// The protocol has ended the connection.
    Protocol(DisconnectAction),
    /// The server has closed the connection.
    Closed,
    /// Reading or writing has failed.
    Failed(io::Error),
    /// The server has not replied to an inactivity probe.
    ProbeTimeout,
    /// The server has sent invalid data or exceeded a limit.
    InvalidInput(String),
    /// The task was asked to stop.
    Stopped,
}

impl From<io::Error> for DisconnectReason {
    fn from(error: io::Error) -> DisconnectReason {
        match error.kind() {
            io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => DisconnectReason::Closed,
            _ => DisconnectReason::Failed(error),
        }
    }
}

impl From<DisconnectAction> for DisconnectReason {
    fn from(action: DisconnectAction) -> DisconnectReason {
        DisconnectReason::Protocol(action)
    }
}

/// A connection with the protocol that uses it.
pub(super) struct UpstreamConnection<'a, T> {
    /// The remote's text, for the log.
    name: &'a str,
    span: Span,
    pub(super) stream: Stream,
    pub(super) protocol: &'a mut T,
    out: Outgoing,
    /// Number of bytes that the server's messages have caused to be queued, since the queue was last empty.
    reply_bytes: usize,
    input: Framer,
    pub(super) probe: Probe,
    buffer: Vec<u8>,
    max_message: usize,
    connected_at: Instant,
    last_received: Instant,
}

impl<'a, T: UpstreamProtocol> UpstreamConnection<'a, T> {
    pub(super) fn new(
        name: &'a str,
        stream: Stream,
        protocol: &'a mut T,
        settings: &UpstreamConfig,
    ) -> UpstreamConnection<'a, T> {
        let now = Instant::now();
        let interval = match settings.probe {
            Some(interval) if !stream.is_unix() => interval,
            _ => std::time::Duration::ZERO,
        };
        UpstreamConnection {
            name,
            span: Span::current(),
            stream,
            protocol,
            out: Outgoing::default(),
            reply_bytes: 0,
            input: Framer::default(),
            probe: Probe::new(interval, now),
            buffer: vec![0; READ_SIZE],
            max_message: settings.max_message,
            connected_at: now,
            last_received: now,
        }
    }

    /// Returns the time from the start of the connection until data was last received.
    pub(super) fn active_duration(&self) -> std::time::Duration {
        self.last_received.duration_since(self.connected_at)
    }

    /// Runs the protocol until the connection is closed. `apply_settings` is called after each event; the connection
    /// is closed if it returns false.
    pub(super) async fn run(
        &mut self,
        wake: &Notify,
        stop: &CancellationToken,
        mut apply_settings: impl FnMut(&mut Probe) -> bool,
    ) -> DisconnectReason {
        self.out.record_appended(message_log::is_on());
        self.protocol.on_connect(&mut self.out);
        let reason = loop {
            if let Err(reason) = self.process() {
                break reason;
            }
            // A busy server would never let this task wait below.
            tokio::task::yield_now().await;
            let deadline = self.probe.next_deadline();
            let timer = async {
                match deadline {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => std::future::pending().await,
                }
            };
            let interest = match (self.protocol.can_receive(), self.out.is_empty()) {
                (true, true) => Interest::READABLE,
                (true, false) => Interest::READABLE | Interest::WRITABLE,
                (false, false) => Interest::WRITABLE,
                (false, true) => Interest::ERROR,
            };
            let read = tokio::select! {
                ready = self.stream.ready(interest) => match ready {
                    Ok(ready) => ready.is_readable() || ready.is_read_closed(),
                    Err(error) => break error.into(),
                },
                () = wake.notified() => false,
                () = timer => match self.on_deadline() {
                    Ok(()) => false,
                    Err(reason) => break reason,
                },
                () = stop.cancelled() => break DisconnectReason::Stopped,
            };
            if !apply_settings(&mut self.probe) {
                break DisconnectReason::Protocol(DisconnectAction::ReconnectNow(
                    "disconnecting: removed from the configured remotes".to_owned(),
                ));
            }
            if read
                && self.protocol.can_receive()
                && let Err(reason) = self.read()
            {
                break reason;
            }
        };
        self.protocol.on_disconnect();
        reason
    }

    /// Handles received messages and sends queued ones, as far as possible without waiting.
    fn process(&mut self) -> Result<(), DisconnectReason> {
        self.handle_messages()?;
        if self.out.len() < HIGH_WATER {
            self.protocol.process_pending(&mut self.out)?;
        }
        message_log::sent(&self.span, self.name, &mut self.out);
        if self.out.send(&self.stream)? {
            self.probe.drained(Instant::now());
        }
        if self.out.is_empty() {
            self.reply_bytes = 0;
        }
        self.input.tidy();
        Ok(())
    }

    fn read(&mut self) -> Result<(), DisconnectReason> {
        match self.stream.try_read(&mut self.buffer) {
            Ok(0) => Err(DisconnectReason::Closed),
            Ok(count) => {
                self.last_received = Instant::now();
                self.probe.received(self.last_received);
                self.input.push(&self.buffer[..count]);
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn handle_messages(&mut self) -> Result<(), DisconnectReason> {
        while self.protocol.can_receive() {
            let next = match self.input.peek() {
                Ok(next) => next,
                Err(error) => {
                    return Err(DisconnectReason::InvalidInput(format!(
                        "error parsing stream: {error}"
                    )));
                }
            };
            let Some((document, length)) = next else {
                if self.input.memory() > self.max_message {
                    return Err(DisconnectReason::InvalidInput(format!(
                        "message too large: limit of {} bytes reached",
                        self.max_message
                    )));
                }
                return Ok(());
            };
            message_log::received(&self.span, self.name, document.root());
            let message = match Message::parse(document.root()) {
                Ok(message) => message,
                Err(why) => {
                    return Err(DisconnectReason::InvalidInput(format!(
                        "received bad JSON-RPC message: {why}"
                    )));
                }
            };
            let unsent = self.out.len();
            match &message {
                Message::Request { method, params, id } if *method == "echo" => {
                    envelope::reply(&mut self.out, id.source(), |out| out.copy(params.source()));
                }
                Message::Reply { id, .. } if id.is_string("echo") => {}
                message => {
                    block_if_large(length, || self.protocol.on_message(message, &mut self.out))?
                }
            }
            // A server that causes replies or requests without reading them would fill the memory. Transactions that
            // clients forward do not count.
            self.reply_bytes += self.out.len() - unsent;
            if self.reply_bytes.min(self.out.len()) > MAX_UNSENT_REPLIES {
                return Err(DisconnectReason::InvalidInput(format!(
                    "replies are not read: limit of {MAX_UNSENT_REPLIES} unsent bytes reached"
                )));
            }
            drop(document);
            self.input.consume(length);
        }
        Ok(())
    }

    fn on_deadline(&mut self) -> Result<(), DisconnectReason> {
        let now = Instant::now();
        if !self.protocol.can_receive() {
            // Silence proves nothing while this side does not read.
            self.probe.received(now);
            return Ok(());
        }
        // Unread data in the socket counts as activity.
        self.read()?;
        match self.probe.on_deadline(now) {
            Action::Nothing => Ok(()),
            Action::SendEcho => {
                envelope::probe(&mut self.out);
                Ok(())
            }
            Action::Disconnect => Err(DisconnectReason::ProbeTimeout),
        }
    }
}
