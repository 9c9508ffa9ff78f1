//! Passive remotes (ovsdb(7), "Connection Methods"), on which a server listens.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// Default port of `ptcp:` and `pssl:`.
const DEFAULT_PORT: &str = "6640";

/// A passive remote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remote {
    /// `ptcp:[PORT][:ADDRESS]`. The default is port 6640 on all IPv4 addresses. `[::]` includes both families.
    /// Port 0 lets the system choose.
    Tcp(SocketAddr),
    /// `pssl:[PORT][:ADDRESS]`, which requires TLS.
    Tls(SocketAddr),
    /// `punix:PATH`. The caller resolves relative paths (`ovsdb-server`: in the run directory).
    Unix(PathBuf),
}

/// The reason why a text is not a supported passive remote.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemoteError {
    /// The connection method is missing or not supported.
    #[error("{0}: unknown connection method")]
    Method(String),
    /// The port is not a number from 0 to 65535.
    #[error("{remote}: bad port number \"{port}\"")]
    Port {
        /// Text of the remote.
        remote: String,
        /// Text of the port.
        port: String,
    },
    /// The address is not an IP address. Host names are not supported.
    #[error("{remote}: bad IP address \"{address}\"")]
    Address {
        /// Text of the remote.
        remote: String,
        /// Text of the address.
        address: String,
    },
    /// The path of `punix:` is missing.
    #[error("{0}: path must be specified")]
    NoPath(String),
}

impl std::str::FromStr for Remote {
    type Err = RemoteError;

    fn from_str(text: &str) -> Result<Remote, RemoteError> {
        if let Some(path) = text.strip_prefix("punix:") {
            if path.is_empty() {
                return Err(RemoteError::NoPath(text.to_owned()));
            }
            return Ok(Remote::Unix(PathBuf::from(path)));
        }
        let (rest, make): (_, fn(SocketAddr) -> Remote) = match text.split_once(':') {
            Some(("ptcp", rest)) => (rest, Remote::Tcp),
            Some(("pssl", rest)) => (rest, Remote::Tls),
            _ => return Err(RemoteError::Method(text.to_owned())),
        };
        let (port, address) = rest.split_once(':').unwrap_or((rest, ""));
        let port = match port {
            "" => DEFAULT_PORT,
            port => port,
        };
        let port: u16 = port.parse().map_err(|_| RemoteError::Port {
            remote: text.to_owned(),
            port: port.to_owned(),
        })?;
        if address.is_empty() {
            return Ok(make(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port))));
        }
        parse_address(address, port)
            .map(make)
            .ok_or_else(|| RemoteError::Address {
                remote: text.to_owned(),
                address: address.to_owned(),
            })
    }
}

/// Parses an IPv4 or IPv6 address. The latter may have brackets and a numeric scope.
fn parse_address(text: &str, port: u16) -> Option<SocketAddr> {
    let bare = text
        .strip_prefix('[')
        .and_then(|t| t.strip_suffix(']'))
        .unwrap_or(text);
    if let Ok(address) = bare.parse::<IpAddr>() {
        return Some(SocketAddr::new(address, port));
    }
    format!("[{bare}]:{port}").parse().ok()
}

impl std::fmt::Display for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Remote::Tcp(address) => write_address(f, "ptcp", address),
            Remote::Tls(address) => write_address(f, "pssl", address),
            Remote::Unix(path) => write!(f, "punix:{}", path.display()),
        }
    }
}

fn write_address(
    f: &mut std::fmt::Formatter<'_>,
    method: &str,
    address: &SocketAddr,
) -> std::fmt::Result {
    match address {
        SocketAddr::V4(a) => write!(f, "{method}:{}:{}", a.port(), a.ip()),
        SocketAddr::V6(a) => write!(f, "{method}:{}:[{}]", a.port(), a.ip()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remotes_are_parsed_and_printed() {
        for (text, printed) in [
            ("ptcp:6640", "ptcp:6640:0.0.0.0"),
            ("ptcp:", "ptcp:6640:0.0.0.0"),
            ("ptcp::127.0.0.1", "ptcp:6640:127.0.0.1"),
            ("ptcp:0:127.0.0.1", "ptcp:0:127.0.0.1"),
            ("ptcp:6640:[::]", "ptcp:6640:[::]"),
            ("ptcp:6640:::1", "ptcp:6640:[::1]"),
            ("ptcp:6640:[fe80::1%3]", "ptcp:6640:[fe80::1]"),
            ("pssl:", "pssl:6640:0.0.0.0"),
            ("pssl:0:127.0.0.1", "pssl:0:127.0.0.1"),
            ("punix:/run/a:b.sock", "punix:/run/a:b.sock"),
        ] {
            let remote: Remote = text.parse().expect(text);
            assert_eq!(remote.to_string(), printed);
        }
    }

    #[test]
    fn errors_contain_remote() {
        for (text, error) in [
            ("tcp:1.2.3.4:1", "tcp:1.2.3.4:1: unknown connection method"),
            ("ptcp:65536", "ptcp:65536: bad port number \"65536\""),
            (
                "ptcp:1:nowhere",
                "ptcp:1:nowhere: bad IP address \"nowhere\"",
            ),
            ("punix:", "punix:: path must be specified"),
        ] {
            assert_eq!(text.parse::<Remote>().expect_err(text).to_string(), error);
        }
    }
}
