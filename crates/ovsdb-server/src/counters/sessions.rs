//! Reasons why a session ended or a client was rejected.

use ovsdb_net::tls::HandshakeError;
use ovsdb_util::counters::CounterLabel;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionEnd {
    /// The client has closed the connection, or its process or host has ended.
    Client,
    /// This server has closed the connection because it is stopping, the schema has changed, or the client should use
    /// another server.
    Server,
    /// The client has not responded to a probe.
    ProbeTimeout,
    /// The client has sent invalid JSON-RPC.
    ProtocolError,
    /// The client has exceeded a memory limit, or was the largest consumer when the total limit was exceeded.
    TooLarge,
    /// The client does not read, and too many notifications are waiting that cannot be merged.
    TooSlow,
    /// The connection has failed for another reason.
    IoError,
}

impl CounterLabel for SessionEnd {
    const ALL: &'static [SessionEnd] = &[
        SessionEnd::Client,
        SessionEnd::Server,
        SessionEnd::ProbeTimeout,
        SessionEnd::ProtocolError,
        SessionEnd::TooLarge,
        SessionEnd::TooSlow,
        SessionEnd::IoError,
    ];

    fn index(self) -> usize {
        self as usize
    }

    fn name(self) -> &'static str {
        match self {
            SessionEnd::Client => "client",
            SessionEnd::Server => "server",
            SessionEnd::ProbeTimeout => "probe_timeout",
            SessionEnd::ProtocolError => "protocol_error",
            SessionEnd::TooLarge => "too_large",
            SessionEnd::TooSlow => "too_slow",
            SessionEnd::IoError => "io_error",
        }
    }
}

/// The reason for rejecting a client while TLS is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRejection {
    /// The client has sent nothing.
    Silent,
    /// The client has connected without TLS, which is not allowed.
    Plaintext,
    /// The client has sent no certificate, or an invalid one.
    Certificate,
    /// The client has rejected this server's certificate or parameters.
    Alert,
    TimedOut,
    /// The client has disconnected, or the handshake has failed for another reason.
    Handshake,
    /// The client has connected to an address that the remotes do not name.
    Address,
}

impl ClientRejection {
    /// Returns the reason for a failed handshake.
    pub(crate) fn of(error: &HandshakeError) -> ClientRejection {
        match error {
            HandshakeError::NoCertificate | HandshakeError::Rejected(_) => {
                ClientRejection::Certificate
            }
            HandshakeError::Alert(_) => ClientRejection::Alert,
            HandshakeError::TimedOut(_) => ClientRejection::TimedOut,
            HandshakeError::NotTls
            | HandshakeError::Closed
            | HandshakeError::Bootstrapped
            | HandshakeError::NotBootstrapped(_)
            | HandshakeError::Other(_) => ClientRejection::Handshake,
        }
    }
}

impl CounterLabel for ClientRejection {
    const ALL: &'static [ClientRejection] = &[
        ClientRejection::Silent,
        ClientRejection::Plaintext,
        ClientRejection::Certificate,
        ClientRejection::Alert,
        ClientRejection::TimedOut,
        ClientRejection::Handshake,
        ClientRejection::Address,
    ];

    fn index(self) -> usize {
        self as usize
    }

    fn name(self) -> &'static str {
        match self {
            ClientRejection::Silent => "silent",
            ClientRejection::Plaintext => "plaintext",
            ClientRejection::Certificate => "certificate",
            ClientRejection::Alert => "alert",
            ClientRejection::TimedOut => "timed_out",
            ClientRejection::Handshake => "handshake",
            ClientRejection::Address => "address",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_index_matches_position_in_all() {
        for (place, end) in SessionEnd::ALL.iter().enumerate() {
            assert_eq!(end.index(), place);
        }
        for (place, why) in ClientRejection::ALL.iter().enumerate() {
            assert_eq!(why.index(), place);
        }
    }
}
