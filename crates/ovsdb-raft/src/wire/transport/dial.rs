//! Opening connections to peers, and reopening them when they are lost.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::address::Address;
use ovsdb_net::backoff::Backoff;
use ovsdb_net::connect::{self, ConnectError, ConnectTimeouts, RawConnection};
use ovsdb_net::stream::Stream;
use ovsdb_net::tls::certificate::common_name_of;
use tokio::time::Instant;

use super::connection_table::DialTarget;
use super::connection_task::ConnectionTask;
use super::event::{CloseReason, ConnectionEvent};
use super::peer_connections::PeerConnections;
use super::progress::limit_unsent_bytes;
use super::shared::Shared;
use crate::entry::ServerId;

/// Duration after which a connection counts as a success, so that the retry delay is reset.
const STABLE_CONNECTION_TIME: Duration = Duration::from_secs(2);
/// After this many consecutive failed attempts, a link counts as one-way. A single failure may be an attempt that
/// started before the peer was back up.
const MIN_ONE_WAY_FAILURES: u32 = 2;

/// Connection that this server opened.
pub(super) enum DialedConnection {
    Socket(RawConnection),
    /// A connection from a [`super::Network`].
    Other(Stream),
}

impl From<DialedConnection> for Stream {
    fn from(connection: DialedConnection) -> Stream {
        match connection {
            DialedConnection::Socket(socket) => socket.into(),
            DialedConnection::Other(stream) => stream,
        }
    }
}

/// Keeps a connection to `target` open until the target is stopped.
pub(super) async fn maintain_connection(shared: Arc<Shared>, target: Arc<DialTarget>) {
    let config = &shared.config;
    let mut backoff = Backoff::new(config.initial_retry_delay);
    let mut last_error = None;
    let mut tls_failed_before = false;
    loop {
        let attempt = async {
            shared.wait_while_halted().await;
            connect(&shared, &target.address, config.connect_timeout).await
        };
        let attempt = tokio::select! {
            attempt = attempt => attempt,
            () = target.stop.cancelled() => return,
        };
        count_attempt(&shared, &target, attempt.is_ok());
        let delay = match attempt {
            Ok(stream) => {
                last_error = None;
                tls_failed_before = false;
                let started = Instant::now();
                let success = run_connection(&shared, &target, stream).await;
                if success || started.elapsed() >= STABLE_CONNECTION_TIME {
                    backoff.reset();
                }
                backoff.next_delay(config.max_retry_delay_rejected)
            }
            Err(failure) => {
                let previous_error = last_error.replace(failure.error.kind());
                let max_delay = if failure.no_tls {
                    config.max_retry_delay_rejected
                } else {
                    config.max_retry_delay
                };
                // A single failure can be a server that is shutting down.
                let no_tls = failure.no_tls && tls_failed_before;
                tls_failed_before = failure.no_tls;
                report_unreachable(&shared, &target, &failure, previous_error, no_tls).await;
                backoff.next_delay(max_delay)
            }
        };
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            () = target.retry_now.notified() => {}
            () = target.stop.cancelled() => return,
        }
    }
}

fn count_attempt(shared: &Shared, target: &DialTarget, has_succeeded: bool) {
    let is_connected = |server| shared.state.lock().connections_with(server).count() > 0;
    let is_one_way = !has_succeeded && target.server().is_some_and(is_connected);
    let mut failures = target.one_way_failures.lock();
    *failures = if is_one_way {
        failures.saturating_add(1)
    } else {
        0
    };
}

impl PeerConnections {
    /// Returns whether a member connects to this server, but does not accept its connections.
    pub fn is_one_way(&self, server: ServerId) -> bool {
        let state = self.shared.state.lock();
        let mut targets = state.targets.values();
        targets.any(|target| {
            target.server() == Some(server)
                && *target.one_way_failures.lock() >= MIN_ONE_WAY_FAILURES
        })
    }
}

pub(super) async fn connect(
    shared: &Shared,
    address: &Address,
    timeout: Duration,
) -> Result<DialedConnection, ConnectError> {
    let config = &shared.config;
    if let Some(network) = &config.network {
        return Ok(DialedConnection::Other(network.connect(address).await?));
    }
    let timeouts = ConnectTimeouts {
        connect: timeout,
        handshake: config.handshake_timeout,
    };
    let tls = config.keys.current();
    let connected = connect::connect_from(
        config.source.as_ref(),
        address,
        &config.base_dir,
        tls.as_ref(),
        timeouts,
    )
    .await;
    if connected.as_ref().is_err_and(|failure| failure.no_tls) {
        shared.failed_handshakes.increment();
    }
    match &connected {
        Ok(RawConnection::Plain(stream)) => limit_unsent_bytes(stream),
        Ok(RawConnection::Tls(stream)) => limit_unsent_bytes(stream.get_ref().0),
        Ok(RawConnection::Unix(_)) | Err(_) => {}
    }
    connected.map(DialedConnection::Socket)
}

/// Runs a connection until it is closed. Returns whether the peer sent a valid message and was not rejected.
async fn run_connection(
    shared: &Arc<Shared>,
    target: &DialTarget,
    connection: DialedConnection,
) -> bool {
    let address = target.address.to_string();
    let (id, queue, stop) = shared.add_connection(Some(target), address.clone(), &target.stop);
    if let DialedConnection::Socket(RawConnection::Tls(stream)) = &connection {
        *target.certificate.lock() = common_name_of(stream.get_ref().1.peer_certificates());
    }
    let connected = ConnectionEvent::Connected {
        link: id,
        server: target.server(),
        address: address.clone(),
        dialled: true,
    };
    if shared.may_log_connections() {
        tracing::info!(db = shared.db(), "{address}: connected");
    }
    let task = ConnectionTask::new(shared.clone(), id, queue, true);
    let reason = if shared.send_event(connected).await {
        match connection {
            DialedConnection::Socket(RawConnection::Plain(stream)) => {
                let (read, write) = stream.into_split();
                task.run(read, write, stop).await
            }
            DialedConnection::Socket(RawConnection::Unix(stream)) => {
                let (read, write) = stream.into_split();
                task.run(read, write, stop).await
            }
            DialedConnection::Socket(RawConnection::Tls(stream)) => {
                let (read, write) = tokio::io::split(stream);
                task.run(read, write, stop).await
            }
            DialedConnection::Other(stream) => {
                let (read, write) = tokio::io::split(stream);
                task.run(read, write, stop).await
            }
        }
    } else {
        CloseReason::NotNeeded
    };
    let rejected = matches!(reason, CloseReason::Refused(_));
    task.finish(address, reason).await;
    task.received_valid_message() && !rejected
}

async fn report_unreachable(
    shared: &Shared,
    target: &DialTarget,
    failure: &ConnectError,
    previous_error: Option<io::ErrorKind>,
    no_tls: bool,
) {
    let db = shared.db();
    let address = target.address.to_string();
    let error = &failure.error;
    if previous_error == Some(error.kind()) {
        tracing::debug!(db, "{address}: connection attempt failed ({error})");
    } else if failure.no_tls {
        tracing::warn!(db, "{address}: TLS handshake failed ({error})");
    } else {
        tracing::info!(db, "{address}: connection attempt failed ({error})");
    }
    let event = ConnectionEvent::Unreachable {
        server: target.server(),
        address,
        error: error.to_string(),
        refused: error.kind() == io::ErrorKind::ConnectionRefused,
        no_tls,
    };
    shared.send_event(event).await;
}
