//! Accepts client connections and starts their sessions.

use std::pin::pin;
use std::sync::Arc;

use ovsdb_net::stream::{Connection, Stream};
use ovsdb_net::tls::PendingConnections;
use ovsdb_util::descriptors::ClientDescriptor;
use ovsdb_util::panics;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::admission::MAX_PENDING_CONNECTIONS;
use crate::counters::ClientRejection;
use crate::listener::Listener;
use crate::locks::SessionId;
use crate::mailbox::Mailbox;
use crate::rejected_clients::Dialer;
use crate::remote_context::{RemoteContext, RemoteLookup};
use crate::service::Service;
use crate::session::{self, ClientIdentity};

impl Service {
    /// Accepts clients until the listener fails. `remotes` returns the remote of each connection. Cancelling
    /// this stops accepting, but the sessions continue until the service is closed.
    pub async fn accept(self: Arc<Self>, listener: Arc<Listener>, remotes: Arc<dyn RemoteLookup>) {
        let mut pending =
            PendingConnections::new(MAX_PENDING_CONNECTIONS).on(self.overflow_runtime().cloned());
        // The listener reserves a descriptor for its next client. This future is kept across loop iterations, so that
        // the listener does not lose its place in the queue for descriptors.
        let next_client = || async {
            let descriptor = listener.reserve_descriptor().await;
            (listener.accept().await, descriptor)
        };
        let mut next = pin!(next_client());
        loop {
            let (accepted, descriptor) = tokio::select! {
                accepted = &mut next => accepted,
                (connection, descriptor) = pending.next() => {
                    let remote = Arc::clone(&remotes).remote_of(&connection);
                    drop(self.begin_holding(connection, &remote, Some(descriptor)));
                    continue;
                }
            };
            next.set(next_client());
            let admission = listener.admission().cloned();
            match (accepted, admission.or_else(|| remotes.admission())) {
                (Ok(connection), _) if !remotes.admits_address(&connection) => {
                    self.counters
                        .rejected_clients
                        .count(ClientRejection::Address);
                    if let Some(dialer) = Dialer::of(&connection) {
                        self.record_rejection(dialer, None);
                    }
                }
                (Ok(connection), Some(admission)) => {
                    let admit =
                        admission.admit(connection, Arc::clone(&remotes), Arc::clone(&self));
                    pending.add(async { Some((admit.await?, descriptor)) });
                }
                (Ok(connection), None) => {
                    let remote = Arc::clone(&remotes).remote_of(&connection);
                    drop(self.begin_holding(connection, &remote, Some(descriptor)));
                }
                (Err(error), _) => {
                    self.counters.failed_listeners.increment();
                    tracing::error!(parent: &self.span, "listener failed, no new clients on this port: {error}");
                    return;
                }
            }
        }
    }

    /// Starts a session, which ends with its connection or the service.
    pub fn begin(
        self: &Arc<Self>,
        connection: Connection,
        remote: &Arc<RemoteContext>,
    ) -> (SessionId, JoinHandle<()>) {
        self.begin_holding(connection, remote, None)
    }

    /// Starts a session that holds `descriptor` until it ends.
    fn begin_holding(
        self: &Arc<Self>,
        connection: Connection,
        remote: &Arc<RemoteContext>,
        descriptor: Option<ClientDescriptor>,
    ) -> (SessionId, JoinHandle<()>) {
        let identity = ClientIdentity::of(&connection);
        self.begin_as(connection, identity, remote, descriptor)
    }

    /// Starts a session for the client in `identity`, which need not be the connection's peer.
    pub(crate) fn begin_as(
        self: &Arc<Self>,
        connection: Connection,
        identity: ClientIdentity,
        remote: &Arc<RemoteContext>,
        descriptor: Option<ClientDescriptor>,
    ) -> (SessionId, JoinHandle<()>) {
        let mailbox = Mailbox::new(&self.memory, &connection.peer, &self.span);
        let peer = self.policy().and(identity.peer.clone()).map(Arc::new);
        let (id, overflow_runtime) = self.enter(mailbox.clone(), remote.clone(), peer);
        let remote = Arc::clone(remote);
        let service = self.clone();
        let is_local = matches!(connection.stream, Stream::Unix(_));
        let is_moved = overflow_runtime.is_some();
        let _entered = overflow_runtime.map(Handle::enter);
        let session = async move {
            let _descriptor = descriptor;
            let connection = if is_moved {
                connection.moved_here()
            } else {
                Ok(connection)
            };
            match connection {
                Ok(connection) => {
                    session::run(service, connection, identity, id, mailbox, remote).await
                }
                Err(error) => {
                    tracing::warn!(parent: &service.span, "session failed to start on the overflow runtime: {error}");
                    service.leave(id);
                }
            }
        };
        let (service, session) = (self.clone(), panics::contain(session));
        let task = async move { service.session_threads(is_local).apply(session).await };
        (id, tokio::spawn(task))
    }
}
