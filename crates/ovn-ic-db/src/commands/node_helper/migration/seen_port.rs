//! Sorts the sockets at a client port of Kube-OVN's container into those of its script and those of the rows.

use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remotes::plan::Rows;

use super::access::{ListenAddress, Listener, Machine, OldServer, Source};
use super::sockets::{Reply, Socket};

/// The sockets of one client port, by what has opened them.
pub struct SeenPort {
    pub number: u16,
    pub of_script: Vec<Listener>,
    /// The sockets that only a row explains.
    pub of_rows: Vec<Listener>,
    /// The replies of the script's sockets, or of the rows' if the script has none. A row may add TLS beside the script's
    /// socket, but not replace it.
    replies: Vec<Reply>,
    /// The rows that name this port.
    rows: Vec<NetworkTarget>,
}

impl SeenPort {
    pub fn of(
        number: u16,
        sockets: &[Socket],
        server: &OldServer,
        selected: &ListenAddress,
        machine: &dyn Machine,
    ) -> SeenPort {
        let rows = Rows::parse(&server.targets);
        let rows = rows.targets().filter(|it| it.may_have_port(number));
        let rows = Vec::from_iter(rows.cloned());
        let sorted = sockets.iter().map(|&Socket { address, reply }| {
            let is_rejected = reply == Reply::Rejection;
            let row = rows.iter().find(|row| {
                row.host.as_ref().and_then(|it| machine.resolve(it)) == Some(address)
                    && (reply == Reply::Silence || row.is_tls == is_rejected)
            });
            let row = row.filter(|_| selected.ip != Some(address));
            let listener = Listener {
                port: number,
                address: ListenAddress::new(address.into(), machine),
                is_tls: row.map_or(is_rejected, |it| it.is_tls),
                source: row.map_or(Source::Command, |_| Source::Row),
            };
            (listener, reply)
        });
        let (of_rows, of_script): (Vec<_>, Vec<_>) = sorted.partition(|(it, _)| it.is_row());
        let (of_rows, replies_of_rows) = of_rows.into_iter().unzip();
        let (of_script, replies): (_, Vec<_>) = of_script.into_iter().unzip();
        SeenPort {
            number,
            of_script,
            of_rows,
            replies: if replies.is_empty() {
                replies_of_rows
            } else {
                replies
            },
            rows,
        }
    }

    /// Returns whether a row asks for plaintext at exactly this address.
    pub fn has_plain_row(&self, address: &ListenAddress, machine: &dyn Machine) -> bool {
        let mut hosts = self
            .rows
            .iter()
            .filter(|it| !it.is_tls)
            .filter_map(|it| it.host.as_ref());
        hosts.any(|it| machine.resolve(it) == address.ip)
    }

    /// Returns a listener of this port at an address that a row has given one of the two ports.
    pub fn narrowed_to(&self, address: &ListenAddress, machine: &dyn Machine) -> Listener {
        Listener {
            port: self.number,
            address: address.clone(),
            is_tls: false,
            source: if self.has_plain_row(address, machine) {
                Source::Row
            } else {
                Source::OtherRow
            },
        }
    }

    pub fn has_socket(&self) -> bool {
        !self.replies.is_empty()
    }

    /// Returns whether the probe has failed to show if the port accepts plaintext, as it does behind a firewall.
    pub fn is_silent(&self) -> bool {
        self.replies.contains(&Reply::Silence)
    }

    /// Returns the reason to suspect that the port requires TLS, if any.
    pub fn sign_of_tls(&self) -> Option<String> {
        let number = self.number;
        if self.replies.contains(&Reply::Rejection) {
            return Some(format!(
                "port {number} rejects plaintext, unlike with Kube-OVN's own"
            ));
        }
        (self.is_silent() && self.rows.iter().any(|it| it.is_tls)).then(|| {
            format!(
                "port {number} has a pssl: row, and does not answer this host. If a firewall is the reason, let it admit \
                 the loopback interface, and start again"
            )
        })
    }
}

/// Returns the addresses of the other port, if only rows have opened it, and the script has opened `port` more widely.
pub fn narrowed_by_other_row(port: &SeenPort, other: &SeenPort) -> Option<Vec<ListenAddress>> {
    let (own, narrow) = (addresses(&port.of_script), addresses(&other.of_rows));
    let is_narrowed =
        other.of_script.is_empty() && covers_all(&own, &narrow) && !covers_all(&narrow, &own);
    is_narrowed.then_some(narrow)
}

/// Returns the script's addresses at the other port, if a row for all addresses has opened `port` more widely.
pub fn narrowed_by_other_script(port: &SeenPort, other: &SeenPort) -> Option<Vec<ListenAddress>> {
    let (mut own, narrow) = (addresses(&port.of_rows), addresses(&other.of_script));
    let is_included = port.of_script.is_empty() && covers_all(&own, &narrow);
    own.retain(ListenAddress::is_wildcard);
    (is_included && !narrow.is_empty() && !covers_all(&narrow, &own)).then_some(narrow)
}

pub fn addresses(listeners: &[Listener]) -> Vec<ListenAddress> {
    listeners.iter().map(|it| it.address.clone()).collect()
}

fn covers_all(wide: &[ListenAddress], narrow: &[ListenAddress]) -> bool {
    narrow
        .iter()
        .all(|address| wide.iter().any(|it| it.covers(address)))
}
