//! Accepting connections from other servers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::failed_hosts::Caller;
use ovsdb_net::peer::Peer;
use ovsdb_net::stream::Stream;
use ovsdb_net::tls::PendingConnections;
use ovsdb_net::tls::certificate::common_name_of;
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::server::TlsStream;

use super::connection_task::{CLIENT_AT_RAFT_PORT, ConnectionTask, client_refusal};
use super::listen::{IncomingStream, Listener};
use super::shared::Shared;

/// Name of peers that connect through a Unix socket, which have no address.
const UNIX_PEER: &str = "unix";
/// The error for a TLS connection that arrives before keys are configured. Keys can be added later, from a database.
const NO_TLS_KEYS: &str = "no TLS keys configured";
/// Delay after a failed accept, for example because of too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A connection that another server has opened, after its TLS handshake.
enum AcceptedStream {
    Tcp(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    Unix(UnixStream),
    /// A connection from a [`super::Network`].
    Other(Stream),
}

impl From<AcceptedStream> for Stream {
    fn from(stream: AcceptedStream) -> Stream {
        match stream {
            AcceptedStream::Tcp(stream) => Stream::Tcp(stream),
            AcceptedStream::Tls(stream) => Stream::Tls(Box::new((*stream).into())),
            AcceptedStream::Unix(stream) => Stream::Unix(stream),
            AcceptedStream::Other(stream) => stream,
        }
    }
}

/// Accepts connections until the transport stops. With `use_tls`, TCP connections must begin with a TLS handshake.
pub(super) async fn accept_all(shared: Arc<Shared>, listener: Listener, use_tls: bool) {
    let mut handshakes: PendingConnections<(TlsStream<TcpStream>, String)> =
        PendingConnections::new(shared.config.max_accepted);
    loop {
        tokio::select! {
            () = shared.wait_while_halted() => {}
            () = shared.stop.cancelled() => return,
        }
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            (stream, address) = handshakes.next() => {
                let certificate = common_name_of(stream.get_ref().1.peer_certificates());
                start_connection(&shared, AcceptedStream::Tls(stream.into()), address, certificate);
                continue;
            }
            () = shared.stop.cancelled() => return,
        };
        match accepted {
            Ok(IncomingStream::Unix(stream)) => {
                start_connection(
                    &shared,
                    AcceptedStream::Unix(stream),
                    UNIX_PEER.to_owned(),
                    None,
                );
            }
            Ok(IncomingStream::Other(stream, from)) => {
                start_connection(&shared, AcceptedStream::Other(stream), from, None);
            }
            Ok(IncomingStream::Tcp(stream, from)) => {
                if use_tls {
                    handshakes.add(accept_tls(shared.clone(), stream, from));
                } else {
                    start_connection(
                        &shared,
                        AcceptedStream::Tcp(stream),
                        format!("tcp:{from}"),
                        None,
                    );
                }
            }
            Err(error) => {
                if shared.may_log() {
                    tracing::warn!(db = shared.db(), "accept failed: {error}");
                }
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Performs a TLS handshake. Returns the stream and the peer's address, or `None` if the handshake failed.
async fn accept_tls(
    shared: Arc<Shared>,
    stream: TcpStream,
    from: SocketAddr,
) -> Option<(TlsStream<TcpStream>, String)> {
    let address = format!("ssl:{from}");
    let accepted = match shared.config.keys.current() {
        Some(tls) => {
            let accept = tls.accept(stream, shared.config.first_message_timeout);
            accept.await.map_err(|error| error.to_string())
        }
        None => Err(NO_TLS_KEYS.to_owned()),
    };
    match accepted {
        Ok(stream) => Some((stream, address)),
        Err(error) => {
            shared.failed_handshakes.increment();
            if shared.may_log() {
                tracing::warn!(
                    db = shared.db(),
                    "{address}: TLS handshake failed ({error})"
                );
            }
            None
        }
    }
}

fn start_connection(
    shared: &Arc<Shared>,
    mut stream: AcceptedStream,
    address: String,
    certificate: Option<String>,
) {
    let peer = Peer::named(&address, certificate);
    if !shared.admits(peer.as_ref(), true) {
        return;
    }
    if !shared.make_room_for_incoming() {
        if shared.may_log_connections() {
            let max = shared.config.max_accepted;
            tracing::warn!(
                db = shared.db(),
                "{address}: connection rejected: limit of {max} reached"
            );
        }
        return;
    }
    let (id, queue, stop) = shared.add_connection(None, address.clone(), &shared.stop);
    let task = ConnectionTask::new(shared.clone(), id, queue, false).with_peer(peer);
    let for_task = shared.clone();
    shared.tasks.spawn(async move {
        let reason = match &mut stream {
            AcceptedStream::Tcp(stream) => {
                let (read, write) = stream.split();
                task.run(read, write, stop).await
            }
            AcceptedStream::Unix(stream) => {
                let (read, write) = stream.split();
                task.run(read, write, stop).await
            }
            AcceptedStream::Tls(stream) => {
                let (read, write) = tokio::io::split(stream);
                task.run(read, write, stop).await
            }
            AcceptedStream::Other(stream) => {
                let (read, write) = tokio::io::split(stream);
                task.run(read, write, stop).await
            }
        };
        match task.voucher.get() {
            Some(voucher) => for_task.deliver_hand_over(voucher.clone(), stream.into()),
            None if reason == client_refusal() => {
                if let Some(caller) = Stream::from(stream).tcp().and_then(Caller::of) {
                    caller.failed(CLIENT_AT_RAFT_PORT);
                }
            }
            None => drop(stream),
        }
        task.finish(address, reason).await;
    });
}
