//! Passive remotes (ovsdb(7), "Connection Methods"), on which a server listens.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use ovsdb_net::address::Host;

use crate::listener::includes;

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
    /// The address is not an IP address. [`NetworkTarget`] also reads host names.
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
        let (port, address) = port_and_address(rest);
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

/// What can be read of a `ptcp:` or `pssl:` remote. Its method counts even if the rest is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkTarget {
    pub is_tls: bool,
    /// The port, or `None` if it is invalid.
    pub port: Option<u16>,
    /// The IP address or host name, or `None` if it is invalid.
    pub host: Option<Host>,
}

impl NetworkTarget {
    /// Reads a remote. Returns `None` if it has another method.
    pub fn parse(text: &str) -> Option<NetworkTarget> {
        let (method @ ("ptcp" | "pssl"), rest) = text.split_once(':')? else {
            return None;
        };
        let (port, address) = port_and_address(rest);
        let host = match parse_address(address, 0) {
            Some(address) => Some(address.ip().into()),
            None if address.is_empty() => Some(Host::V4(Ipv4Addr::UNSPECIFIED)),
            None => Host::parse(without_brackets(address)).filter(Host::is_name),
        };
        Some(NetworkTarget {
            is_tls: method == "pssl",
            port: port.parse().ok(),
            host,
        })
    }

    /// Returns the IP address, or `None` if the host is a name or invalid.
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.as_ref()?.ip()
    }

    /// Returns the host name, or `None` if the host is an IP address or invalid.
    pub fn name(&self) -> Option<&Host> {
        self.host.as_ref().filter(|host| host.is_name())
    }

    pub fn is_valid(&self) -> bool {
        self.port.is_some() && self.host.is_some()
    }

    /// Returns whether the remote has this port, or an invalid one that may stand for it.
    pub fn may_have_port(&self, port: u16) -> bool {
        self.port.is_none_or(|own| own == port)
    }

    /// Returns whether the remote is for all addresses of its family.
    pub fn is_wildcard(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_unspecified())
    }

    /// Returns whether the remote is only for clients on this host.
    pub fn is_loopback(&self) -> bool {
        match &self.host {
            Some(Host::Name(name)) => name == "localhost",
            _ => self.ip().is_some_and(|ip| ip.to_canonical().is_loopback()),
        }
    }

    /// Returns whether only one of two remotes can have a socket. A host name may stand for any address of a wildcard.
    pub fn overlaps(&self, other: &NetworkTarget) -> bool {
        let shares_address = match (self.ip(), other.ip()) {
            (Some(a), Some(b)) => includes(a, b) || includes(b, a),
            _ => self.host == other.host || self.is_wildcard() || other.is_wildcard(),
        };
        self.port == other.port && shares_address
    }
}

/// Returns the `pssl:` or the `ptcp:` form of a remote. One with another method stays as it is.
pub fn with_tls(remote: &str, is_tls: bool) -> String {
    match remote.split_once(':') {
        Some(("ptcp" | "pssl", rest)) if is_tls => format!("pssl:{rest}"),
        Some(("ptcp" | "pssl", rest)) => format!("ptcp:{rest}"),
        _ => remote.to_owned(),
    }
}

/// Returns whether a passive or active remote uses TCP, with or without TLS.
pub fn is_network(remote: &str) -> bool {
    let method = remote.split_once(':').map(|(method, _)| method);
    matches!(method, Some("tcp" | "ptcp" | "ssl" | "pssl"))
}

/// Returns whether a passive or active remote is a Unix socket.
pub fn is_unix(remote: &str) -> bool {
    remote.starts_with("punix:") || remote.starts_with("unix:")
}

/// Returns whether a passive or active remote is meant to use TLS, even if it is mistyped.
pub fn suggests_tls(remote: &str) -> bool {
    let remote = remote.trim().to_lowercase();
    remote.starts_with("pssl") || remote.starts_with("ssl")
}

/// Splits `[PORT][:ADDRESS]`.
fn port_and_address(text: &str) -> (&str, &str) {
    match text.split_once(':').unwrap_or((text, "")) {
        ("", address) => (DEFAULT_PORT, address),
        parts => parts,
    }
}

fn without_brackets(text: &str) -> &str {
    let bare = text.strip_prefix('[').and_then(|t| t.strip_suffix(']'));
    bare.unwrap_or(text)
}

/// Parses an IPv4 or IPv6 address. The latter may have brackets and a numeric scope.
fn parse_address(text: &str, port: u16) -> Option<SocketAddr> {
    let bare = without_brackets(text);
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
    fn target_keeps_its_valid_parts() {
        for (text, port, host) in [
            ("pssl:", Some(6640), "0.0.0.0"),
            ("pssl:1:[fe80::1%3]", Some(1), "fe80::1"),
            ("pssl:1:DB1.test.", Some(1), "db1.test"),
            ("pssl:1:[db1]", Some(1), "db1"),
            ("pssl:1:10.0.0.256", Some(1), ""),
            ("pssl:x:10.0.0.1", None, "10.0.0.1"),
        ] {
            let target = NetworkTarget::parse(text).expect(text);
            assert_eq!((target.port, target.host), (port, Host::parse(host)));
        }
        assert_eq!(NetworkTarget::parse("ssl:db1:1"), None);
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
