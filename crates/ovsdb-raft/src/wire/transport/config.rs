//! Limits and timeouts of the transport.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::jsonrpc::limits::{MAX_FIRST_PEER_MESSAGE, MAX_PEER_MESSAGE};
use ovsdb_net::address::Host;
use ovsdb_net::tls::SharedTls;

use super::admission::PeerAdmission;
use super::network::Network;
use crate::wire::Address;

/// Configuration of all connections of a member. The default limits suit a database of up to 2 GiB.
#[derive(Debug, Clone)]
pub struct TransportConfig {
    /// Maximum size of one message in bytes, and also the maximum total size of unhandled messages from members. A
    /// snapshot is one message. In addition to its text, a message takes 24 bytes for each JSON value in it.
    pub max_message: usize,
    /// Maximum memory for unhandled messages from all non-members together, in bytes.
    pub max_nonmember_bytes: usize,
    /// Maximum length of the first message on an incoming connection in bytes, as the sender is unknown until then.
    pub max_first_message: usize,
    /// Timeout for the TLS handshake and for the first message on an incoming connection.
    pub first_message_timeout: Duration,
    /// Maximum number of incoming connections. At the limit, the oldest one from a non-member is closed.
    pub max_accepted: usize,
    /// Maximum number of messages in the send queue of a connection. When it is full, sending fails.
    pub max_queued_messages: usize,
    /// Maximum size of the send queue of a connection in bytes. Snapshots do not count, because they share their
    /// memory.
    pub max_queued_bytes: usize,
    /// Inactivity probe interval: time without received data until a probe is sent, and then until the connection is
    /// closed. See [`super::PeerConnections::set_probe_interval`].
    pub probe_interval: Duration,
    /// Timeout for establishing a Raft connection, which is then retried.
    pub connect_timeout: Duration,
    /// Timeout for the TLS handshake on a connection that this server opens.
    pub handshake_timeout: Duration,
    /// Base directory of relative paths in `unix:` addresses. If empty, it is the working directory.
    pub base_dir: PathBuf,
    /// Initial addresses not to connect to, because members of another cluster use them. See
    /// [`super::PeerConnections::set_avoided`].
    pub avoided: BTreeSet<Address>,
    /// TLS keys. Each new connection uses the current ones.
    pub keys: SharedTls,
    /// Network for the connections, or `None` for the operating system's.
    pub network: Option<Arc<dyn Network>>,
    /// Source address of the connections that this server opens, or `None` to let the system choose.
    pub source: Option<Host>,
    /// Admission policy for incoming connections from hosts that run no member, or `None` to accept all.
    pub admission: Option<Arc<dyn PeerAdmission>>,
    /// Delay before the first retry of a connection. It doubles with each failure.
    pub initial_retry_delay: Duration,
    /// Maximum retry delay while the peer does not accept connections. It can be short, because a restarted peer opens
    /// a connection itself, after which this server retries at once.
    pub max_retry_delay: Duration,
    /// Maximum retry delay while the peer accepts connections, but one side closes them.
    pub max_retry_delay_rejected: Duration,
}

impl Default for TransportConfig {
    fn default() -> Self {
        TransportConfig {
            max_message: MAX_PEER_MESSAGE,
            max_nonmember_bytes: 256 << 20,
            max_first_message: MAX_FIRST_PEER_MESSAGE,
            first_message_timeout: Duration::from_secs(10),
            max_accepted: ovsdb_util::descriptors::shares().raft,
            max_queued_messages: 4096,
            max_queued_bytes: 64 << 20,
            probe_interval: Duration::from_secs(2),
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(5),
            base_dir: PathBuf::new(),
            avoided: BTreeSet::new(),
            keys: SharedTls::none(),
            network: None,
            source: None,
            admission: None,
            initial_retry_delay: Duration::from_millis(20),
            max_retry_delay: Duration::from_millis(250),
            max_retry_delay_rejected: Duration::from_secs(4),
        }
    }
}
