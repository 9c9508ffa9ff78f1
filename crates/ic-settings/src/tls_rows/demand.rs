//! Derives the TLS requirements of a client port from the `Connection` rows.

use ovsdb_net::address::Host;
use ovsdb_server::remote::NetworkTarget;

/// Where the rows of a port with TLS admit clients without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainClients {
    Nowhere,
    AtSomeAddresses,
    Everywhere,
}

/// Returns what the `targets` of a database's rows ask of its client port, or `None` if they do not ask for TLS there.
///
/// A database that has only `pssl:` rows asks for TLS whatever their ports are: otherwise a port that `ovsdb-server` did
/// not open would take writes from any host. An invalid `pssl:` row asks for TLS too, but an invalid `ptcp:` row admits
/// no client.
pub fn of<'a>(targets: impl Iterator<Item = &'a str>, port: u16) -> Option<PlainClients> {
    let targets = targets.filter_map(NetworkTarget::parse);
    let (tls, mut plain): (Vec<_>, Vec<_>) = targets.partition(|it| it.is_tls);
    plain.retain(NetworkTarget::is_valid);
    // A `ptcp:` row with a host name admits clients only there. Versions before 0.8.0 ignore it and require TLS, so an
    // upgrade would otherwise open all addresses.
    let has_only_tls = !tls.is_empty() && plain.iter().all(|it| it.name().is_some());
    if !has_only_tls && !tls.iter().any(|it| it.may_have_port(port)) {
        return None;
    }
    plain.retain(|it| it.port == Some(port));
    let mut addresses = plain.iter().filter_map(NetworkTarget::ip);
    Some(match addresses.any(|ip| ip.is_unspecified()) {
        true => PlainClients::Everywhere,
        false if plain.is_empty() => PlainClients::Nowhere,
        false => PlainClients::AtSomeAddresses,
    })
}

/// Returns whether a `ptcp:` row lets other hosts connect to the client port.
pub fn has_public_plain_row<'a>(targets: impl Iterator<Item = &'a str>, port: u16) -> bool {
    let plain = targets
        .filter_map(NetworkTarget::parse)
        .filter(|it| !it.is_tls && it.port == Some(port));
    plain.filter_map(|it| it.host).any(|host| match host {
        Host::Name(name) => name != "localhost",
        address => address.ip().is_some_and(|ip| !ip.is_loopback()),
    })
}

#[cfg(test)]
mod tests {
    use super::PlainClients::*;
    use super::*;

    #[test]
    fn rows_decide_about_clients_without_tls() {
        for (targets, expected) in [
            ("", None),
            ("ptcp:6645", None),
            ("punix:a ssl:10.0.0.1:6645", None),
            ("punix:a ssl:10.0.0.1:6645 pssl:x", Some(Nowhere)),
            ("pssl:x ptcp:7645", Some(Nowhere)),
            ("pssl:6645:[fe80::1%eth0] ptcp:6645:?", Some(Nowhere)),
            ("pssl:6645:db1.test", Some(Nowhere)),
            ("pssl:7645 ptcp:6645:db1.test", Some(AtSomeAddresses)),
            ("pssl:x ptcp:6645", Some(Everywhere)),
            ("pssl:6645", Some(Nowhere)),
            ("pssl:6645:[::] punix:a", Some(Nowhere)),
            ("pssl:6645:10.0.0.1 pssl:6645:[fd00::1]", Some(Nowhere)),
            ("pssl:6645 ptcp:7645", Some(Nowhere)),
            ("pssl:7645", Some(Nowhere)),
            ("pssl:", Some(Nowhere)),
            ("pssl:7645 ptcp:6645", None),
            ("pssl:7645 ptcp:8645", None),
            ("pssl:6645:10.0.0.1 ptcp:6645:[::1]", Some(AtSomeAddresses)),
            ("pssl:6645 ptcp:6645:[::]", Some(Everywhere)),
        ] {
            assert_eq!(of(targets.split(' '), 6645), expected, "{targets}");
        }
    }

    #[test]
    fn plain_row_on_loopback_or_another_port_is_not_public() {
        let targets = [
            "ptcp:1",
            "ptcp:1:10.0.0.1",
            "ptcp:1:[::1]",
            "ptcp:2",
            "pssl:1",
        ];
        let found = targets.map(|it| has_public_plain_row([it].into_iter(), 1));
        assert_eq!(found, [true, true, false, false, false]);
    }
}
