//! Configuration of the connection to another server.

use std::time::Duration;

use ovsdb::jsonrpc::limits::MAX_PEER_MESSAGE;
use ovsdb_net::tls::SharedTls;

use super::SourceRemotes;

/// Default of [`UpstreamConfig::max_backoff`].
const DEFAULT_MAX_BACKOFF: Duration = Duration::from_secs(8);
/// Default of [`UpstreamConfig::probe`].
const DEFAULT_PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// How to connect to another server.
#[derive(Debug, Clone)]
pub struct UpstreamConfig {
    /// The server's addresses.
    pub remotes: SourceRemotes,
    /// Maximum wait between connection attempts. Values below one second count as one second.
    pub max_backoff: Duration,
    /// Time without received data after which an inactivity probe is sent. `None` disables probes. Connections over
    /// Unix sockets are never probed.
    pub probe: Option<Duration>,
    /// Keys and certificates for `ssl:` remotes.
    pub keys: SharedTls,
    /// Maximum memory for an incomplete message, in bytes: its text and an index of its values. At the limit, the
    /// connection is closed.
    pub max_message: usize,
}

impl UpstreamConfig {
    /// Returns the default configuration for these remotes.
    pub fn new(remotes: SourceRemotes) -> UpstreamConfig {
        UpstreamConfig {
            remotes,
            max_backoff: DEFAULT_MAX_BACKOFF,
            probe: Some(DEFAULT_PROBE_INTERVAL),
            keys: SharedTls::none(),
            max_message: MAX_PEER_MESSAGE,
        }
    }
}
