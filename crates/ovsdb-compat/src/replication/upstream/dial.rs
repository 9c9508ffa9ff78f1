//! Connection attempts to a remote.

use std::io;
use std::path::Path;
use std::time::Duration;

use ovsdb_net::connect::ConnectTimeouts;
use ovsdb_net::tls::SharedTls;

use super::remotes::SourceRemote;
use ovsdb_net::stream::Stream;
use ovsdb_server::dial;

/// Minimum timeout of a TLS handshake.
const MIN_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn dial(
    remote: &SourceRemote,
    keys: &SharedTls,
    timeout: Duration,
) -> io::Result<Stream> {
    let address = remote.address.as_ref().ok_or_else(|| {
        let why = "not a valid server address";
        io::Error::new(io::ErrorKind::InvalidInput, why)
    })?;
    let timeouts = ConnectTimeouts {
        connect: timeout,
        handshake: timeout.max(MIN_HANDSHAKE_TIMEOUT),
    };
    // `SourceRemotes::parse` has made all paths absolute, so the directory is not used.
    let connection = dial::dial(address, Path::new("/"), keys, timeouts).await?;
    Ok(connection.stream)
}
