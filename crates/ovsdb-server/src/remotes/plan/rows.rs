//! The rows of `Connection` that listen on the network, and what they say regardless of the settings.

use std::net::IpAddr;

use ovsdb_net::address::Host;

use crate::remote::{self, NetworkTarget};

/// A `ptcp:` or `pssl:` row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The target as it was written.
    pub name: String,
    /// Its parts, with an address in place of a host name that has resolved.
    pub target: NetworkTarget,
    /// Whether it was written with a host name.
    pub(super) has_name: bool,
    /// Whether it is known to get no socket.
    pub(super) is_blocked: bool,
}

impl Row {
    /// Returns how closely the row describes a client that has connected to `ip`, or `None` if it does not. The exact
    /// address has the highest weight, then the address family, then the protocol.
    pub(super) fn match_quality(&self, ip: IpAddr, uses_tls: bool) -> Option<u8> {
        let address = match self.target.ip()? {
            own if own == ip => 3,
            own if !own.is_unspecified() => return None,
            own if own.is_ipv4() == ip.is_ipv4() => 2,
            _ => 1,
        };
        let is_tls = self.target.is_tls;
        (uses_tls || !is_tls).then_some(address * 2 + u8::from(is_tls == uses_tls))
    }
}

/// The rows of one database, sorted by their targets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rows(pub(super) Vec<Row>);

impl Rows {
    /// Reads targets, and leaves out Unix sockets and outgoing connections.
    pub fn parse(targets: impl IntoIterator<Item = impl AsRef<str>>) -> Rows {
        let mut rows = Vec::new();
        for name in targets {
            if let Some(target) = NetworkTarget::parse(name.as_ref()) {
                rows.push(Row {
                    name: name.as_ref().to_owned(),
                    has_name: target.name().is_some(),
                    is_blocked: false,
                    target,
                });
            }
        }
        rows.sort_by(|a, b| a.name.cmp(&b.name));
        Rows(rows)
    }

    /// Replaces each host name for which `address_of` knows an address.
    pub fn resolved(mut self, address_of: impl Fn(&Host) -> Option<IpAddr>) -> Rows {
        for row in &mut self.0 {
            if let Some(ip) = row.target.name().and_then(&address_of) {
                row.target.host = Some(ip.into());
            }
        }
        self
    }

    pub fn iter(&self) -> impl Iterator<Item = &Row> {
        self.0.iter()
    }

    /// Returns the row with this target.
    pub fn get(&self, name: &str) -> Option<&Row> {
        let position = self.0.binary_search_by(|row| row.name.as_str().cmp(name));
        self.0.get(position.ok()?)
    }

    pub fn targets(&self) -> impl Iterator<Item = &NetworkTarget> {
        self.0.iter().map(|row| &row.target)
    }

    pub fn at_port(&self, port: u16) -> impl Iterator<Item = &NetworkTarget> {
        self.targets()
            .filter(move |target| target.port == Some(port))
    }

    /// Returns the host names that have not resolved.
    pub fn names(&self) -> impl Iterator<Item = &Host> {
        self.targets().filter_map(NetworkTarget::name)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has_tls(&self) -> bool {
        self.targets().any(|target| target.is_tls)
    }

    /// Returns whether other hosts get plaintext from `ovsdb-server`, whichever of two competing rows it opens.
    pub fn has_uncontested_plain_row(&self) -> bool {
        let (tls, plain): (Vec<_>, Vec<_>) = self.targets().partition(|target| target.is_tls);
        plain.into_iter().any(|target| {
            target.is_valid()
                && !target.is_loopback()
                && !tls.iter().any(|other| other.overlaps(target))
        })
    }
}

/// Returns texts of which a database file has at least one if its rows restrict a port.
pub fn restricting_texts(port: u16) -> [String; 2] {
    ["pssl:".to_owned(), format!("ptcp:{port}:")]
}

/// Returns the targets for `set-connection` that admit clients without TLS wherever `targets` ask for it, and at `port`.
pub fn without_tls<'a>(targets: impl Iterator<Item = &'a str>, port: u16) -> Vec<String> {
    let mut plain = Vec::from_iter(targets.map(|target| remote::with_tls(target, false)));
    plain.retain(|name| NetworkTarget::parse(name).is_none_or(|target| target.is_valid()));
    if Rows::parse(&plain).at_port(port).next().is_none() {
        plain.push(format!("ptcp:{port}"));
    }
    plain.sort();
    plain.dedup();
    plain
}
