//! A client of another OVSDB server, which keeps one connection to one of the server's remotes.
//!
//! An `UpstreamProtocol` is a state machine without I/O that sends requests and handles messages: `database_sync`
//! replicates a database and forwards transactions for a relay, and `standby` has its own. `connection_loop` selects a
//! remote and reconnects with the backoff of `reconnect`. `connection` reads and writes the bytes of one connection.

mod connection;
mod connection_loop;
pub(crate) mod database_sync;
mod dial;
mod monitor_messages;
mod protocol;
mod reconnect;
mod remotes;
mod requests;
mod server_rows;
mod settings;
pub(crate) mod sync_handler;
#[cfg(feature = "testing")]
pub mod testing;

pub(crate) use connection_loop::run;
pub(crate) use protocol::{DisconnectAction, Outgoing, UpstreamProtocol};
pub use remotes::SourceRemotes;
pub(crate) use requests::{Requests, parse_request_id, string_params};
pub use settings::UpstreamConfig;
