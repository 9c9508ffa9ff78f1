//! Admission of TCP clients while TLS is on: one port accepts connections with and without TLS. The first byte
//! tells them apart.
//!
//! Each new connection has its own task ([`ovsdb_net::tls::PendingConnections`]) and a deadline.

use std::sync::Arc;
use std::time::Duration;

use ovsdb::jsonrpc::TLS_HANDSHAKE_BYTE;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_net::tls::SharedTls;
use tokio::net::TcpStream;
use tracing::Span;

use crate::counters::ClientRejection;
use crate::per_host_log_limit::PerHostLogLimit;
use crate::rejected_clients::Dialer;
use crate::remote_context::RemoteLookup;
use crate::service::Service;

/// Time to wait for a client's first byte before closing the connection.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time to wait for the TLS handshake to finish before closing the connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of connections per listener that are waiting for their first byte or TLS handshake.
pub(crate) const MAX_PENDING_CONNECTIONS: usize = 512;

/// How to handle connections without TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plaintext {
    /// The connections are accepted.
    Allow,
    /// The connections are closed.
    Refuse,
}

/// The rules for admitting clients.
#[derive(Debug)]
pub struct Admission {
    keys: SharedTls,
    plaintext: Plaintext,
    /// Rate limit for log lines about accepted connections without TLS.
    plain: PerHostLogLimit,
    /// Rate limit for log lines about rejected connections.
    rejected: PerHostLogLimit,
    span: Span,
}

impl Admission {
    /// Creates rules with these TLS keys. Log lines are in the current [`Span`].
    pub fn new(keys: SharedTls, plaintext: Plaintext) -> Admission {
        Admission {
            keys,
            plaintext,
            plain: PerHostLogLimit::default(),
            rejected: PerHostLogLimit::default(),
            span: Span::current(),
        }
    }

    pub fn plaintext(&self) -> Plaintext {
        self.plaintext
    }

    /// Admits a client. Returns `None` if it was rejected, which is logged and counted.
    pub(crate) async fn admit(
        self: Arc<Self>,
        connection: Connection,
        remotes: Arc<dyn RemoteLookup>,
        service: Arc<Service>,
    ) -> Option<Connection> {
        let dialer = Dialer::of(&connection);
        let why = match self.try_admit(connection, &*remotes).await {
            Ok(connection) => return Some(connection),
            Err(why) => why?,
        };
        service.counters.rejected_clients.count(why);
        match why {
            ClientRejection::Plaintext => service.record_rejection(dialer?, Some(false)),
            ClientRejection::Address => service.record_rejection(dialer?, Some(true)),
            _ => {}
        }
        None
    }

    /// Admits a client or returns the reason for rejecting it. The reason is `None` if the client has
    /// disconnected, as port scanners and probes do.
    async fn try_admit(
        &self,
        connection: Connection,
        remotes: &dyn RemoteLookup,
    ) -> Result<Connection, Option<ClientRejection>> {
        let Connection { stream, peer } = connection;
        let Stream::Tcp(socket) = stream else {
            return Ok(Connection { stream, peer });
        };
        let first = tokio::time::timeout(FIRST_BYTE_TIMEOUT, first_byte(&socket)).await;
        match first {
            Err(_) => {
                self.log_limited(&self.rejected, &peer, || {
                    tracing::info!(
                        "{peer}: connection closed: no data received within {} s",
                        FIRST_BYTE_TIMEOUT.as_secs()
                    )
                });
                Err(Some(ClientRejection::Silent))
            }
            Ok(None) => Err(None),
            Ok(Some(TLS_HANDSHAKE_BYTE)) if !remotes.admits(&socket, true) => {
                self.log_limited(&self.rejected, &peer, || {
                    tracing::warn!(
                        "{peer}: connection rejected: no row of Connection names the address that it has connected to"
                    );
                });
                Err(Some(ClientRejection::Address))
            }
            Ok(Some(TLS_HANDSHAKE_BYTE)) => Ok(self.accept_tls(socket, peer).await?),
            Ok(Some(_)) if !remotes.admits(&socket, false) => {
                self.log_limited(&self.rejected, &peer, || {
                    tracing::warn!(
                        "{peer}: connected without TLS; connection rejected: TLS required by the rows of Connection; OVN_IC_DB_PLAINTEXT=allow admits such clients"
                    );
                });
                Err(Some(ClientRejection::Plaintext))
            }
            Ok(Some(_)) => Ok(self.admit_plain(socket, peer)?),
        }
    }

    async fn accept_tls(
        &self,
        socket: TcpStream,
        peer: String,
    ) -> Result<Connection, ClientRejection> {
        let peer = peer.replacen("tcp:", "ssl:", 1);
        let Some(tls) = self.keys.current() else {
            self.log_limited(&self.rejected, &peer, || {
                tracing::error!(
                    "{peer}: TLS handshake failed (private key must be configured to use SSL/TLS)"
                );
            });
            return Err(ClientRejection::Handshake);
        };
        let restriction = self.keys.restriction();
        match tls
            .accept_restricted(socket, HANDSHAKE_TIMEOUT, &restriction)
            .await
        {
            Ok(stream) => {
                let stream = Stream::Tls(Box::new(stream.into()));
                Ok(Connection { stream, peer })
            }
            Err(error) => {
                self.log_limited(&self.rejected, &peer, || {
                    tracing::warn!("{peer}: TLS handshake failed ({error})")
                });
                Err(ClientRejection::of(&error))
            }
        }
    }

    fn admit_plain(&self, socket: TcpStream, peer: String) -> Result<Connection, ClientRejection> {
        match self.plaintext {
            Plaintext::Allow => {
                self.log_limited(&self.plain, &peer, || {
                    tracing::info!("{peer}: connected without TLS")
                });
                let stream = Stream::Tcp(socket);
                Ok(Connection { stream, peer })
            }
            Plaintext::Refuse => {
                self.log_limited(&self.rejected, &peer, || {
                    tracing::warn!(
                        "{peer}: connected without TLS; connection rejected: TLS required"
                    );
                });
                Err(ClientRejection::Plaintext)
            }
        }
    }

    fn log_limited(&self, limit: &PerHostLogLimit, peer: &str, line: impl FnOnce()) {
        let Some(suppressed) = limit.allow(peer) else {
            return;
        };
        let _span = self.span.enter();
        if suppressed > 0 {
            tracing::info!("{suppressed} messages like the next one suppressed");
        }
        line();
    }
}

async fn first_byte(socket: &TcpStream) -> Option<u8> {
    let mut byte = [0];
    match socket.peek(&mut byte).await {
        Ok(1..) => Some(byte[0]),
        Ok(0) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_host_does_not_suppress_lines_of_others() {
        let admission = Admission::new(SharedTls::none(), Plaintext::Allow);
        let logged = |host: &str, times: u32| {
            let mut logged = 0;
            for port in 0..times {
                let peer = format!("tcp:{host}:{port}");
                admission.log_limited(&admission.plain, &peer, || logged += 1);
            }
            logged
        };
        // The test may take a minute, which allows one more line.
        assert!((10..12).contains(&logged("10.0.0.1", 1000)));
        for host in ["10.0.0.2", "10.0.0.3", "[fd00::1]"] {
            assert_eq!(logged(host, 1), 1, "{host}");
        }
        assert_eq!(logged("10.0.0.2", 1), 1, "a second connection is logged");
    }
}
