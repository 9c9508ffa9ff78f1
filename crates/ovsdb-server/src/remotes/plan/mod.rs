//! Decides who can connect to a database, from the settings and the rows of `Connection`. It performs no I/O.
//!
//! The running port, `config check`, the findings, the take-over and the rollback all ask a [`PortPlan`], so that they
//! cannot disagree. "Who can connect" in `docs/user/reference/settings.md` states its rules, and a test reads them there.
//!
//! The plan knows where TLS is offered, but not whether the keys are usable.

mod rows;

use std::net::{IpAddr, SocketAddr};

use ovsdb_net::address::Host;

pub use self::rows::{Row, Rows, restricting_texts, without_tls};
use crate::admission::Plaintext;
use crate::listener::includes;
use crate::remote::NetworkTarget;

/// The kinds of values of `OVN_IC_DB_LISTEN`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Listen {
    /// The server's own port is open at all addresses, and the rows can limit them.
    #[default]
    Unset,
    /// The server's own port is open at the addresses that a setting selects.
    List,
    /// The server has no port of its own, and each row has a socket, as in `ovsdb-server`.
    Rows,
}

/// Where the server's own port admits clients without TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainClients {
    Nowhere,
    AtSomeAddresses,
    Everywhere,
}

/// Why a client is not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    /// Nothing listens at its address and port.
    NoListener,
    /// The port listens there, but the rows leave that address out.
    Address,
    /// The rows require TLS there.
    Plaintext,
    /// `OVN_IC_DB_PLAINTEXT=refuse` requires TLS everywhere.
    PlaintextSetting,
    /// The socket of a `pssl:` row listens there, so a `ptcp:` row could not.
    TlsSocket,
    /// The socket there takes only plaintext.
    NoTls,
}

/// A listening socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Socket {
    pub address: SocketAddr,
    /// Whether a `pssl:` row has opened it.
    pub is_tls: bool,
}

/// All that decides who can connect to one database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PortPlan {
    /// The number of the server's own port.
    pub port: u16,
    pub listen: Listen,
    /// The addresses at which that port is open.
    pub addresses: Vec<IpAddr>,
    /// The value of `OVN_IC_DB_PLAINTEXT`. If it is `None`, the rows decide.
    pub plaintext: Option<Plaintext>,
    /// Whether `ENABLE_SSL=true` supplies the keys, so that each socket takes TLS. Otherwise, the row `SSL` can.
    pub has_own_keys: bool,
    /// The addresses at which the other members query this one. They need no row.
    pub member_addresses: Vec<IpAddr>,
    /// Whether the port requires TLS even if the present rows do not, because earlier ones did.
    pub keeps_tls: bool,
    pub rows: Rows,
}

impl PortPlan {
    /// Returns the plan of the same settings with other rows.
    pub fn with_rows(&self, rows: Rows) -> PortPlan {
        PortPlan {
            rows,
            addresses: self.addresses.clone(),
            member_addresses: self.member_addresses.clone(),
            ..*self
        }
    }

    /// Returns the sockets of the server's own port, and then those of the rows.
    pub fn sockets(&self) -> impl Iterator<Item = Socket> {
        let own = self.addresses.iter().map(|ip| Socket {
            address: SocketAddr::new(*ip, self.port),
            is_tls: false,
        });
        own.chain(self.rows.iter().filter_map(|row| self.socket_of(row)))
    }

    fn socket_of(&self, row: &Row) -> Option<Socket> {
        let socket = Socket {
            address: SocketAddr::new(row.target.ip()?, row.target.port?),
            is_tls: row.target.is_tls,
        };
        (!row.is_blocked && !self.stands_for(row)).then_some(socket)
    }

    /// Takes the sockets from those rows that cannot open theirs at a start, because the host lacks the address, or an
    /// earlier row has it. A start opens them in the order of their targets, so `pssl:` comes before `ptcp:`.
    pub fn after_start(mut self, has_address: impl Fn(IpAddr) -> bool) -> PortPlan {
        let mut open: Vec<NetworkTarget> = Vec::new();
        let mut rows = std::mem::take(&mut self.rows);
        for row in &mut rows.0 {
            let Some(socket) = self.socket_of(row) else {
                continue;
            };
            let is_foreign = !row.target.is_wildcard() && !has_address(socket.address.ip());
            row.is_blocked = is_foreign || open.iter().any(|other| other.overlaps(&row.target));
            if !row.is_blocked {
                open.push(row.target.clone());
            }
        }
        PortPlan { rows, ..self }
    }

    /// Returns why a client is not served at an address of this host, or `None` if it is.
    pub fn exclusion(&self, address: SocketAddr, uses_tls: bool) -> Option<Exclusion> {
        if !uses_tls && self.plaintext == Some(Plaintext::Refuse) {
            return Some(Exclusion::PlaintextSetting);
        }
        let ip = address.ip().to_canonical();
        if address.port() == self.port && self.has_address(ip) {
            let has_tls = self.has_own_keys || self.keeps_tls || self.demand().is_some();
            return if !self.admits(ip, true) {
                Some(Exclusion::Address)
            } else if uses_tls {
                (!has_tls).then_some(Exclusion::NoTls)
            } else {
                (!self.admits(ip, false)).then_some(Exclusion::Plaintext)
            };
        }
        let mut sockets = self.rows.iter().filter_map(|row| self.socket_of(row));
        let socket = sockets.find(|socket| {
            socket.address.port() == address.port()
                && includes(socket.address.ip().to_canonical(), ip)
        });
        match (socket.map(|socket| socket.is_tls), uses_tls) {
            (None, _) => Some(Exclusion::NoListener),
            (Some(true), false) if !self.is_tls_optional_at_rows() => Some(Exclusion::TlsSocket),
            (Some(false), true) if !self.has_own_keys => Some(Exclusion::NoTls),
            _ => None,
        }
    }

    /// Returns whether clients of some protocol are served at an address of this host.
    pub fn serves(&self, address: SocketAddr) -> bool {
        matches!(self.exclusion(address, true), None | Some(Exclusion::NoTls))
    }

    /// Returns whether the socket of a `pssl:` row also admits clients without TLS.
    pub fn is_tls_optional_at_rows(&self) -> bool {
        self.listen == Listen::Rows && self.plaintext == Some(Plaintext::Allow)
    }

    /// Returns whether the server's own port is open at an address.
    pub fn has_address(&self, ip: IpAddr) -> bool {
        self.addresses.iter().any(|own| includes(*own, ip))
    }

    /// Returns whether the server's own port serves the clients of a row, which then needs no socket.
    pub fn stands_for(&self, row: &Row) -> bool {
        self.listen != Listen::Rows && self.is_named_by(row)
    }

    /// Returns whether a row has the port's number, and an address that the port has or leaves to it.
    fn is_named_by(&self, row: &Row) -> bool {
        let is_own =
            |ip: IpAddr| ip.is_unspecified() || self.listen == Listen::Rows || self.has_address(ip);
        row.target.port == Some(self.port) && row.target.ip().is_some_and(is_own)
    }

    /// Returns the rows that describe clients of the port.
    pub fn rows_of_port(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| self.is_named_by(row))
    }

    /// Returns the row that describes a client of the port best. If several do so equally, it is the first.
    pub fn row_of_client(&self, ip: IpAddr, uses_tls: bool) -> Option<&Row> {
        let rated = self
            .rows_of_port()
            .filter_map(|row| Some((row.match_quality(ip, uses_tls)?, row)));
        let best = rated.min_by_key(|(quality, _)| std::cmp::Reverse(*quality));
        best.map(|(_, row)| row)
    }

    /// Returns the rows whose addresses limit the port, or `None` if they do not.
    pub fn limiting_rows(&self) -> Option<impl Iterator<Item = &NetworkTarget>> {
        let own = || self.rows.at_port(self.port);
        let is_limited = self.listen == Listen::Unset
            && own().next().is_some()
            && !own().any(NetworkTarget::is_wildcard);
        is_limited.then(own)
    }

    /// Returns whether the rows let the server's own port serve any client at an address.
    pub fn admits_address(&self, ip: IpAddr) -> bool {
        let Some(rows) = self.limiting_rows() else {
            return true;
        };
        // A name that has not resolved stands for no address.
        let mut named = rows.filter_map(NetworkTarget::ip);
        ip.is_loopback() || self.is_member_address(ip) || named.any(|own| own.to_canonical() == ip)
    }

    /// Returns whether the rows let the server's own port serve a client at one of its addresses.
    pub fn admits(&self, ip: IpAddr, uses_tls: bool) -> bool {
        if !self.admits_address(ip) {
            return false;
        }
        if !self.do_rows_require_tls() || self.row_of_client(ip, uses_tls).is_some() {
            return true;
        }
        // The `pssl:` rows of all ports count here. A name that has not resolved stands for no address, not for all.
        let tls_rows = || self.rows.iter().filter(|row| row.target.is_tls);
        uses_tls
            && (tls_rows().all(|row| row.target.host.is_none())
                || tls_rows().any(|row| row.match_quality(ip, true).is_some())
                || self.is_member_address(ip)
                || ip.is_loopback() && self.limiting_rows().is_some())
    }

    fn is_member_address(&self, ip: IpAddr) -> bool {
        let mut own = self.member_addresses.iter();
        own.any(|own| own.to_canonical() == ip.to_canonical())
    }

    /// Returns whether the port refuses those clients without TLS that no row describes.
    pub fn do_rows_require_tls(&self) -> bool {
        self.keeps_tls
            || self.plaintext.is_none() && self.plain_clients() != PlainClients::Everywhere
    }

    /// Returns where the port admits clients without TLS after a start.
    pub fn plain_clients(&self) -> PlainClients {
        match self.plaintext {
            Some(Plaintext::Refuse) => PlainClients::Nowhere,
            Some(Plaintext::Allow) => PlainClients::Everywhere,
            None => self.demand().unwrap_or(PlainClients::Everywhere),
        }
    }

    /// Returns what the rows alone ask of the port, or `None` if they do not ask for TLS there.
    ///
    /// A database that has only `pssl:` rows asks for TLS whatever their ports are: otherwise a port that `ovsdb-server`
    /// did not open would take writes from any host. An invalid `pssl:` row asks for TLS too, but an invalid `ptcp:` row
    /// admits no client.
    pub fn demand(&self) -> Option<PlainClients> {
        let mut plain = self
            .rows
            .iter()
            .filter(|row| !row.target.is_tls && row.target.is_valid());
        // A `ptcp:` row with a host name admits clients only there. It must not open the other addresses to plaintext.
        let has_only_tls = self.rows.has_tls() && plain.all(|row| row.has_name);
        let is_for_port = |target: &NetworkTarget| target.is_tls && target.may_have_port(self.port);
        if !has_only_tls && !self.rows.targets().any(is_for_port) {
            None
        } else if self.has_wildcard_plain_row() {
            Some(PlainClients::Everywhere)
        } else if self.plain_targets().next().is_some() {
            Some(PlainClients::AtSomeAddresses)
        } else {
            Some(PlainClients::Nowhere)
        }
    }

    /// Returns the valid `ptcp:` rows that have the port's number.
    fn plain_targets(&self) -> impl Iterator<Item = &NetworkTarget> {
        let own = self.rows.at_port(self.port);
        own.filter(|target| !target.is_tls && target.is_valid())
    }

    /// Returns whether a `ptcp:` row admits clients at all addresses of the port.
    pub fn has_wildcard_plain_row(&self) -> bool {
        self.plain_targets().any(NetworkTarget::is_wildcard)
    }

    /// Returns whether a `ptcp:` row lets other hosts connect to the port.
    pub fn has_public_plain_row(&self) -> bool {
        self.plain_targets().any(|target| !target.is_loopback())
    }

    /// Returns whether a `ptcp:` row of the port has this host, in this spelling.
    pub fn has_plain_row_for(&self, host: &Host) -> bool {
        self.plain_targets()
            .any(|target| target.host.as_ref() == Some(host))
    }
}

#[cfg(test)]
mod manual_tests;
#[cfg(test)]
mod tests;
