//! Connecting to active remotes: `tcp:HOST:PORT`, `ssl:HOST:PORT`, `unix:PATH` (ovsdb(7), "Active
//! Connections").

use std::io;
use std::path::Path;

use ovsdb_net::address::{Address, AddressError};
use ovsdb_net::connect::{ConnectTimeouts, connect};
use ovsdb_net::stream::Connection;
use ovsdb_net::tls::SharedTls;

const DEFAULT_PORT: u16 = 6640;

/// Parses the address of an active remote. The port is optional.
///
/// # Errors
/// If the text is not an address.
pub fn address(remote: &str) -> Result<Address, AddressError> {
    let usual = |_| format!("{remote}:{DEFAULT_PORT}").parse();
    remote.parse().or_else(usual)
}

/// Connects once. A relative path of `unix:` is in `directory`.
///
/// # Errors
/// If connecting or the TLS handshake fails.
pub async fn dial(
    address: &Address,
    directory: &Path,
    keys: &SharedTls,
    timeouts: ConnectTimeouts,
) -> io::Result<Connection> {
    let tls = keys.current();
    let made = connect(address, directory, tls.as_ref(), timeouts).await;
    Ok(Connection {
        stream: made.map_err(|failure| failure.error)?.into(),
        peer: address.to_string(),
    })
}
