//! Derives the TLS requirements of a client port from the `Connection` rows.

use ovsdb_net::address::Host;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remotes::TlsRule;

use crate::RowAuthority;

/// Where a port admits clients without TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainClients {
    Nowhere,
    AtSomeAddresses,
    Everywhere,
}

/// Returns where a client port admits clients without TLS after a start, given the settings and its database's rows.
///
/// Keys play no part: they decide only whether TLS works.
pub fn plain_clients<'a>(
    authority: RowAuthority,
    targets: impl Iterator<Item = &'a str>,
    port: u16,
) -> PlainClients {
    match authority.plaintext {
        Some(Plaintext::Refuse) => PlainClients::Nowhere,
        Some(Plaintext::Allow) => PlainClients::Everywhere,
        None => of(targets, port).unwrap_or(PlainClients::Everywhere),
    }
}

/// Returns the rule by which a running port requires TLS, or `None` if a setting overrides the rows.
pub fn tls_rule(authority: RowAuthority) -> Option<TlsRule> {
    let rule: TlsRule = |remotes, port| {
        let targets = remotes.keys().map(String::as_str);
        of(targets, port).is_some_and(|it| it != PlainClients::Everywhere)
    };
    authority.plaintext.is_none().then_some(rule)
}

/// Returns the targets for `set-connection` that admit clients without TLS wherever `targets` ask for it, and at the
/// client port.
pub fn without_tls<'a>(targets: impl Iterator<Item = &'a str>, port: u16) -> Vec<String> {
    let plain = targets.map(|target| match target.strip_prefix("pssl:") {
        Some(place) => format!("ptcp:{place}"),
        None => target.to_owned(),
    });
    let mut plain = Vec::from_iter(plain);
    plain.retain(|it| NetworkTarget::parse(it).is_none_or(|it| it.is_valid()));
    if plain_hosts(plain.iter().map(String::as_str), port)
        .next()
        .is_none()
    {
        plain.push(format!("ptcp:{port}"));
    }
    plain.sort();
    plain.dedup();
    plain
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
    // A `ptcp:` row with a host name admits clients only there. It must not open the other addresses
    // to plaintext.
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

/// Returns whether a `ptcp:` row admits clients at all addresses of the client port.
pub fn has_wildcard_plain_row<'a>(targets: impl Iterator<Item = &'a str>, port: u16) -> bool {
    plain_hosts(targets, port).any(|host| host.ip().is_some_and(|ip| ip.is_unspecified()))
}

/// Returns whether a `ptcp:` row lets other hosts connect to the client port.
pub fn has_public_plain_row<'a>(targets: impl Iterator<Item = &'a str>, port: u16) -> bool {
    plain_hosts(targets, port).any(|host| match host {
        Host::Name(name) => name != "localhost",
        address => address.ip().is_some_and(|ip| !ip.is_loopback()),
    })
}

fn plain_hosts<'a>(
    targets: impl Iterator<Item = &'a str>,
    port: u16,
) -> impl Iterator<Item = Host> {
    let targets = targets.filter_map(NetworkTarget::parse);
    let plain = targets.filter(move |it| !it.is_tls && it.port == Some(port));
    plain.filter_map(|it| it.host)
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
    fn only_the_setting_for_plaintext_overrides_the_rows() {
        let (allow, refuse) = (Some(Plaintext::Allow), Some(Plaintext::Refuse));
        for (plaintext, has_own_keys, target, expected) in [
            (None, false, "pssl:1", Nowhere),
            (None, true, "pssl:1", Nowhere),
            (None, true, "ptcp:1", Everywhere),
            (allow, false, "pssl:1", Everywhere),
            (allow, true, "pssl:1", Everywhere),
            (refuse, true, "ptcp:1", Nowhere),
        ] {
            let authority = RowAuthority {
                plaintext,
                has_own_keys,
            };
            let found = plain_clients(authority, [target].into_iter(), 1);
            assert_eq!(found, expected, "{authority:?} {target}");
        }
    }

    #[test]
    fn rows_without_tls_keep_their_addresses_and_cover_the_client_port() {
        for (targets, expected) in [
            ("", "ptcp:1"),
            ("pssl:1 pssl:x", "ptcp:1"),
            ("pssl:1:[::] punix:a", "ptcp:1:[::] punix:a"),
            ("pssl:1:10.0.0.1 ptcp:1:10.0.0.1", "ptcp:1:10.0.0.1"),
            ("pssl:2", "ptcp:1 ptcp:2"),
        ] {
            let found = without_tls(targets.split_terminator(' '), 1);
            assert_eq!(found.join(" "), expected);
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
