//! Access for tests and fuzzers to the protocol with another server, without a connection.

use ovsdb::json::Json;
use ovsdb::jsonrpc::Message;

use super::{DisconnectAction, Outgoing, UpstreamProtocol};

/// This program's side of the exchange. The caller takes the part of the other server.
pub struct ProtocolHarness {
    protocol: Box<dyn UpstreamProtocol>,
    out: Outgoing,
}

/// Why the protocol has closed the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disconnect {
    /// Whether the protocol wants another connection.
    pub reconnects: bool,
    /// The reason for the log. `None` if the protocol has logged it itself.
    pub reason: Option<String>,
}

impl From<DisconnectAction> for Disconnect {
    fn from(action: DisconnectAction) -> Disconnect {
        let (reconnects, reason) = match action {
            DisconnectAction::ReconnectNow(why) | DisconnectAction::ReconnectLater(why) => {
                (true, Some(why))
            }
            DisconnectAction::GiveUp => (false, None),
        };
        Disconnect { reconnects, reason }
    }
}

impl ProtocolHarness {
    pub(crate) fn new(protocol: impl UpstreamProtocol + 'static) -> ProtocolHarness {
        ProtocolHarness {
            protocol: Box::new(protocol),
            out: Outgoing::default(),
        }
    }

    pub fn connect(&mut self) {
        self.out = Outgoing::default();
        self.out.record_appended(true);
        self.protocol.on_connect(&mut self.out);
    }

    /// Handles a message of the server. An invalid one ends the connection, as it does in production.
    pub fn receive(&mut self, message: Json<'_>) -> Result<(), Disconnect> {
        let message = Message::parse(message).map_err(|why| Disconnect {
            reconnects: true,
            reason: Some(why),
        })?;
        self.protocol.on_message(&message, &mut self.out)?;
        Ok(())
    }

    /// Sends queued requests and checks the result of background work.
    pub fn process_pending(&mut self) -> Result<(), Disconnect> {
        self.protocol.process_pending(&mut self.out)?;
        Ok(())
    }

    /// Returns all bytes that were sent since the last call.
    pub fn take_sent(&mut self) -> Vec<u8> {
        let sent = self.out.record_appended(true);
        // Empties the queue, as sending would.
        self.out = Outgoing::default();
        self.out.record_appended(true);
        sent
    }

    pub fn disconnect(&mut self) {
        self.protocol.on_disconnect();
    }
}
