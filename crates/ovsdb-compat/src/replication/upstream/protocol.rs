//! The interface between a connection to another server and the JSON-RPC exchange on it.

use ovsdb::jsonrpc::Message;

use ovsdb_server::outbox::Outbox;

/// The messages that are waiting to be sent.
pub(crate) type Outgoing = Outbox;

/// What follows when a protocol closes its connection. The texts are reasons for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DisconnectAction {
    /// Connect again without waiting, as the server has become unusable.
    ReconnectNow(String),
    /// Connect again after the usual backoff.
    ReconnectLater(String),
    /// Do not connect again.
    GiveUp,
}

/// The client's side of the JSON-RPC exchange. One task calls all methods; they must not block.
pub(crate) trait UpstreamProtocol: Send {
    /// Sends the first requests on a new connection.
    fn on_connect(&mut self, out: &mut Outgoing);

    /// Handles a message of the server. The connection handles `echo` requests itself.
    fn on_message(
        &mut self,
        message: &Message<'_>,
        out: &mut Outgoing,
    ) -> Result<(), DisconnectAction>;

    /// Sends queued requests and checks the result of background work.
    fn process_pending(&mut self, out: &mut Outgoing) -> Result<(), DisconnectAction>;

    /// Returns whether another message can be handled now. Reading stops while it returns false.
    fn can_receive(&self) -> bool {
        true
    }

    /// Resets the state after the connection was closed.
    fn on_disconnect(&mut self);

    /// Handles a failed connection attempt.
    fn on_connect_failed(&mut self) {}
}
