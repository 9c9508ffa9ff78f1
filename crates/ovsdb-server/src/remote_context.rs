//! The remote of a session, with the options that all its sessions share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use ovsdb_net::stream::Connection;
use tokio::net::TcpStream;

use crate::admission::Admission;

/// Default maximum pause between two connection attempts.
pub const DEFAULT_MAX_BACKOFF: Duration = Duration::from_secs(8);

/// Default DiffServ code point, that of `ovsdb-server` (`CS6`, network control).
pub const DEFAULT_DSCP: u8 = 48;

/// Options of the sessions of one remote (ovsdb-server(5), "Connection" tables).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionOptions {
    /// Inactivity time after which a client is probed. `None` turns probing off.
    pub probe_interval: Option<Duration>,
    /// Maximum pause between two connection attempts of an active remote.
    pub max_backoff: Duration,
    /// Whether clients may only read.
    pub read_only: bool,
    /// DiffServ code point of TCP packets to clients, 0 to 63.
    pub dscp: u8,
    /// Role of the clients in `RBAC_Role`. `None` means that they may change everything.
    pub role: Option<String>,
    /// Whether failed hosts of TCP clients are detected before a probe times out.
    pub watch_hosts: bool,
}

impl SessionOptions {
    /// Sets the column `inactivity_probe` in milliseconds: 0 turns it off, and the minimum is a second.
    pub fn set_inactivity_probe(&mut self, milliseconds: i64) {
        let least = |ms| Duration::from_millis(u64::try_from(ms).unwrap_or(0).max(1000));
        self.probe_interval = (milliseconds != 0).then(|| least(milliseconds));
    }

    /// Sets the column `max_backoff` in milliseconds: 0 selects the default, and the minimum is a second.
    pub fn set_max_backoff(&mut self, milliseconds: i64) {
        self.max_backoff = match u64::try_from(milliseconds) {
            Ok(0) => DEFAULT_MAX_BACKOFF,
            Ok(ms) => Duration::from_millis(ms.max(1000)),
            Err(_) => Duration::from_secs(1),
        };
    }

    /// Returns whether open sessions must be closed to apply other options.
    pub fn requires_new_session(&self, other: &SessionOptions) -> bool {
        self.role != other.role || self.read_only != other.read_only || self.dscp != other.dscp
    }
}

impl Default for SessionOptions {
    fn default() -> SessionOptions {
        SessionOptions {
            probe_interval: None,
            max_backoff: DEFAULT_MAX_BACKOFF,
            read_only: false,
            dscp: DEFAULT_DSCP,
            role: None,
            watch_hosts: false,
        }
    }
}

/// The name and options of a remote. The options may change while sessions are open.
#[derive(Debug)]
pub struct RemoteContext {
    name: String,
    options: ArcSwap<SessionOptions>,
    /// Whether the sessions are kept from the databases, because their clients are not known to be admitted.
    is_paused: AtomicBool,
    /// Whether the clients are known not to be admitted. Their sessions stay paused, and get no answer at all.
    is_rejected: AtomicBool,
}

impl RemoteContext {
    pub fn new(name: &str, options: SessionOptions) -> Arc<RemoteContext> {
        Arc::new(RemoteContext {
            name: name.to_owned(),
            options: ArcSwap::from_pointee(options),
            is_paused: AtomicBool::new(false),
            is_rejected: AtomicBool::new(false),
        })
    }

    /// Returns the name of the remote, for example `ptcp:6641`.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn options(&self) -> Arc<SessionOptions> {
        self.options.load_full()
    }

    /// Sets the options. The caller must notify open sessions with
    /// [`Service::options_changed`](crate::service::Service::options_changed).
    pub fn set_options(&self, options: SessionOptions) {
        self.options.store(Arc::new(options));
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Acquire)
    }

    pub(crate) fn is_rejected(&self) -> bool {
        self.is_rejected.load(Ordering::Acquire)
    }

    /// Pauses or resumes the sessions, and returns whether the state changed. If so, the caller must notify them, as it
    /// does for new options.
    pub(crate) fn set_paused(&self, is_port_paused: bool, is_admitted: bool) -> bool {
        self.is_rejected.store(!is_admitted, Ordering::Release);
        let is_paused = is_port_paused || !is_admitted;
        self.is_paused.swap(is_paused, Ordering::AcqRel) != is_paused
    }
}

/// Finds the remote of a connection.
pub trait RemoteLookup: Send + Sync + 'static {
    /// Returns the remote of a connection that was just accepted.
    fn remote_of(self: Arc<Self>, connection: &Connection) -> Arc<RemoteContext>;

    /// Returns the TLS admission rules for a listener that has none of its own, or `None` to accept connections without
    /// checks.
    fn admission(&self) -> Option<Arc<Admission>> {
        None
    }

    /// Returns whether clients are admitted at the address of a connection that was just accepted. Logs a rejection.
    fn admits_address(&self, _connection: &Connection) -> bool {
        true
    }

    /// Returns whether a connection is admitted, given its socket and whether it uses TLS.
    fn admits(&self, _socket: &TcpStream, _uses_tls: bool) -> bool {
        true
    }
}

impl RemoteLookup for RemoteContext {
    fn remote_of(self: Arc<Self>, _: &Connection) -> Arc<RemoteContext> {
        self
    }
}
