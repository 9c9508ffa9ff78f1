//! What a follower tells the leader about a client.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use ovsdb_net::stream::Stream;
use serde::{Deserialize, Deserializer, Serialize};

use crate::policy::Peer;
use crate::remote_context::SessionOptions;
use crate::report::CertificateReport;

/// A client as the follower sees it. Unknown fields are ignored, so a new field that restricts a client needs an
/// announced feature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VouchedClient {
    /// `None` for a client on a Unix socket, which has full access. The field is therefore required: a missing one must
    /// not be read as `None`.
    #[serde(deserialize_with = "required")]
    pub(crate) address: Option<SocketAddr>,
    /// The user ID of a client on a Unix socket. `None` for other clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uid: Option<u32>,
    tls: bool,
    /// The common name of its certificate.
    pub(crate) certificate: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_report: Option<CertificateReport>,
    /// The options of the remote that it has connected to, as in [`SessionOptions`].
    read_only: bool,
    role: Option<String>,
    probe_interval_ms: Option<u32>,
}

fn required<'de, D: Deserializer<'de>>(json: D) -> Result<Option<SocketAddr>, D::Error> {
    Option::deserialize(json)
}

impl VouchedClient {
    /// Describes the client of a session. Returns `None` if it is on the network, but its address is unknown.
    pub(crate) fn of(
        stream: &Stream,
        peer: &str,
        options: &SessionOptions,
    ) -> Option<VouchedClient> {
        let named = peer.strip_prefix("tcp:").or(peer.strip_prefix("ssl:"));
        let address = match (named.and_then(|it| it.parse().ok()), stream.tcp()) {
            (None, Some(socket)) => Some(socket.peer_addr().ok()?),
            (named, _) => named,
        };
        let milliseconds = |it: Duration| u32::try_from(it.as_millis()).unwrap_or(u32::MAX);
        Some(VouchedClient {
            address,
            uid: stream.peer_uid(),
            tls: matches!(stream, Stream::Tls(_)),
            certificate: stream.peer_name(),
            certificate_report: CertificateReport::of(stream).map(CertificateReport::without_chain),
            read_only: options.read_only,
            role: options.role.clone(),
            probe_interval_ms: options.probe_interval.map(milliseconds),
        })
    }

    /// Parses a description.
    ///
    /// # Errors
    /// If the text is not one.
    pub fn parse(json: &[u8]) -> serde_json::Result<VouchedClient> {
        serde_json::from_slice(json)
    }

    pub fn to_json(&self) -> Bytes {
        // Serializing strings, numbers and addresses cannot fail.
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// Returns the client's name in log lines and lists.
    pub fn name(&self) -> String {
        match self.address {
            Some(address) if self.tls => format!("ssl:{address}"),
            Some(address) => format!("tcp:{address}"),
            None => "unix".to_owned(),
        }
    }

    /// Returns the client for the policy, or `None` if it is a local one.
    pub fn peer(&self) -> Option<Peer> {
        Some(Peer::new(self.address?.ip(), self.certificate.clone()))
    }

    /// Returns the options of its session at the leader.
    pub fn options(&self) -> SessionOptions {
        SessionOptions {
            read_only: self.read_only,
            role: self.role.clone(),
            probe_interval: self
                .probe_interval_ms
                .map(|it| Duration::from_millis(it.into())),
            // The follower watches the client's host, and the leader the follower's.
            watch_hosts: true,
            ..SessionOptions::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_net::in_memory_stream::InMemoryStream;

    use super::*;

    #[test]
    fn limits_of_the_remote_reach_the_leader() {
        let options = SessionOptions {
            read_only: true,
            role: Some("zone".to_owned()),
            probe_interval: Some(Duration::from_secs(7)),
            watch_hosts: true,
            ..SessionOptions::default()
        };
        let stream = Stream::InMemory(InMemoryStream::pair().0);
        let sent = VouchedClient::of(&stream, "tcp:10.0.0.1:1", &options).expect("an address");
        let received = VouchedClient::parse(&sent.to_json()).expect("a client");
        assert_eq!(
            (received.options(), &*received.name()),
            (options, "tcp:10.0.0.1:1")
        );
    }

    #[test]
    fn client_without_a_valid_address_is_not_a_local_one() {
        let peer = |address: &str| {
            let text = format!(r#"{{{address}"tls":false,"read_only":false}}"#);
            let client = VouchedClient::parse(text.as_bytes()).ok();
            client.map(|it| it.peer().map(|it| it.address.to_string()))
        };
        assert_eq!(
            peer(r#""address":"[::ffff:10.0.0.1]:1","#),
            Some(Some("10.0.0.1".to_owned()))
        );
        assert_eq!(peer(r#""address":null,"#), Some(None));
        assert_eq!(peer(r#""address":"unix","#), None);
        assert_eq!(peer(""), None);
    }
}
