//! An active remote, to which this server reconnects after each disconnect.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb_net::address::Address;
use ovsdb_net::backoff::Backoff;
use ovsdb_net::connect::ConnectTimeouts;
use ovsdb_net::tls::SharedTls;
use parking_lot::Mutex;

use crate::dial::dial;
use crate::locks::SessionId;
use crate::remote_context::RemoteContext;
use crate::remotes::status::RemoteStatus;
use crate::service::Service;

/// Pause after the first failure. It doubles with each further one.
const MIN_BACKOFF: Duration = Duration::from_secs(1);

/// Timeouts of the connection attempt and of the TLS handshake.
const TIMEOUTS: ConnectTimeouts = ConnectTimeouts {
    connect: Duration::from_secs(10),
    handshake: Duration::from_secs(10),
};

/// The state of the connection, as `ovsdb-server` names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Backoff,
    Connecting,
    Active,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::Backoff => "BACKOFF",
            State::Connecting => "CONNECTING",
            State::Active => "ACTIVE",
        }
    }
}

/// The state of an active remote.
#[derive(Debug)]
pub(crate) struct RemoteState {
    state: State,
    connected: Option<Instant>,
    disconnected: Option<Instant>,
    last_error: Option<String>,
    session: Option<SessionId>,
}

impl RemoteState {
    pub(crate) fn new() -> Arc<Mutex<RemoteState>> {
        Arc::new(Mutex::new(RemoteState {
            state: State::Backoff,
            connected: None,
            disconnected: None,
            last_error: None,
            session: None,
        }))
    }

    pub(crate) fn status(&self, service: &Service) -> RemoteStatus {
        let seconds = |since: Option<Instant>| since.map(|since| since.elapsed().as_secs());
        let locks = self.session.map(|id| service.lock_status(id));
        RemoteStatus {
            connected: self.state == State::Active,
            state: Some(self.state.name()),
            since_connect: seconds(self.connected),
            since_disconnect: seconds(self.disconnected),
            last_error: self.last_error.clone(),
            locks: locks.unwrap_or_default(),
            connections: 0,
            port: None,
        }
    }
}

/// The address of an active remote.
pub(crate) struct ActiveRemote {
    pub(crate) address: Address,
    /// Base directory of relative paths.
    pub(crate) directory: PathBuf,
    pub(crate) keys: SharedTls,
}

/// Maintains a session with the remote until this is cancelled.
pub(crate) async fn maintain_session(
    service: Arc<Service>,
    remote: Arc<RemoteContext>,
    target: ActiveRemote,
    remote_state: Arc<Mutex<RemoteState>>,
) {
    let mut backoff = Backoff::new(MIN_BACKOFF);
    let mut last_logged = None;
    loop {
        remote_state.lock().state = State::Connecting;
        let connected = dial(&target.address, &target.directory, &target.keys, TIMEOUTS).await;
        let max_backoff = remote.options().max_backoff;
        let failure = match connected {
            Ok(connection) => {
                last_logged = None;
                let began = Instant::now();
                let (id, session) = service.begin(connection, &remote);
                {
                    let mut remote_state = remote_state.lock();
                    remote_state.state = State::Active;
                    remote_state.connected = Some(began);
                    remote_state.session = Some(id);
                    remote_state.last_error = None;
                }
                // The task only fails if it panics, which is handled like any other end.
                let _ = session.await;
                if began.elapsed() >= backoff.peek_delay(max_backoff) {
                    backoff.reset();
                }
                "End of file".to_owned()
            }
            Err(error) => {
                let failure = error.to_string();
                if last_logged.as_ref() != Some(&failure) {
                    tracing::info!(
                        parent: &service.span,
                        "{}: connection attempt failed ({failure})",
                        remote.name()
                    );
                }
                last_logged = Some(failure.clone());
                failure
            }
        };
        {
            let mut remote_state = remote_state.lock();
            remote_state.disconnected = match remote_state.state {
                State::Active => Some(Instant::now()),
                _ => remote_state.disconnected,
            };
            remote_state.state = State::Backoff;
            remote_state.last_error = Some(failure);
            remote_state.session = None;
        }
        tokio::time::sleep(backoff.next_delay(max_backoff)).await;
    }
}
