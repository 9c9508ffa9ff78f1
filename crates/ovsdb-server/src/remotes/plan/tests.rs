use super::PlainClients::*;
use super::*;

/// Returns the plan of port 1 with these rows. `listen` is `rows`, a list of addresses, or empty.
fn plan(listen: &str, rows: &str) -> PortPlan {
    let (listen, addresses) = match listen {
        "" => (Listen::Unset, "::"),
        "rows" => (Listen::Rows, ""),
        list => (Listen::List, list),
    };
    let addresses = addresses.split_whitespace();
    PortPlan {
        port: 1,
        listen,
        addresses: addresses.map(|ip| ip.parse().expect(ip)).collect(),
        rows: Rows::parse(rows.split(' ')),
        ..PortPlan::default()
    }
}

fn at(port: u16) -> SocketAddr {
    ([10, 0, 0, 2], port).into()
}

#[test]
fn rows_decide_about_clients_without_tls() {
    for (targets, expected) in [
        ("", None),
        ("ptcp:1", None),
        ("punix:a ssl:10.0.0.1:1", None),
        ("punix:a ssl:10.0.0.1:1 pssl:x", Some(Nowhere)),
        ("pssl:x ptcp:2", Some(Nowhere)),
        ("pssl:1:[fe80::1%eth0] ptcp:1:?", Some(Nowhere)),
        ("pssl:1:db1.test", Some(Nowhere)),
        ("pssl:2 ptcp:1:db1.test", Some(AtSomeAddresses)),
        ("pssl:x ptcp:1", Some(Everywhere)),
        ("pssl:1", Some(Nowhere)),
        ("pssl:1:[::] punix:a", Some(Nowhere)),
        ("pssl:1:10.0.0.1 pssl:1:[fd00::1]", Some(Nowhere)),
        ("pssl:1 ptcp:2", Some(Nowhere)),
        ("pssl:2", Some(Nowhere)),
        ("pssl:", Some(Nowhere)),
        ("pssl:2 ptcp:1", None),
        ("pssl:2 ptcp:3", None),
        ("pssl:1:10.0.0.1 ptcp:1:[::1]", Some(AtSomeAddresses)),
        ("pssl:1 ptcp:1:[::]", Some(Everywhere)),
    ] {
        let written = plan("", targets);
        assert_eq!(written.demand(), expected, "{targets}");
        let resolved = written.rows.clone().resolved(|_| Some(at(1).ip()));
        assert_eq!(written.with_rows(resolved).demand(), expected, "{targets}");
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
        for listen in ["", "::", "rows"] {
            let plan = PortPlan {
                plaintext,
                has_own_keys,
                ..plan(listen, target)
            };
            assert_eq!(plan.plain_clients(), expected, "{plan:?}");
            let is_served = plan.exclusion(at(1), false).is_none();
            assert_eq!(is_served, expected == Everywhere, "{plan:?}");
        }
    }
}

#[test]
fn sockets_of_rows_serve_what_the_port_does_not() {
    use Exclusion::{NoListener, TlsSocket};
    for (rows, port, expected) in [
        ("ptcp:1", 1, Some(NoListener)),
        ("ptcp:1:10.0.0.1", 1, Some(NoListener)),
        ("ptcp:1:10.0.0.2", 1, None),
        ("pssl:1:10.0.0.2", 1, Some(TlsSocket)),
        ("pssl:2 ptcp:2", 2, Some(TlsSocket)),
        ("ptcp:2", 1, Some(NoListener)),
        ("ptcp:2", 2, None),
    ] {
        let found = plan("127.0.0.1", rows).exclusion(at(port), false);
        assert_eq!(found, expected, "{rows} at {port}");
    }
}

#[test]
fn start_gives_a_socket_to_the_first_row_that_can_have_it() {
    for (rows, expected) in [
        ("ptcp:1 pssl:1", "0.0.0.0:1"),
        ("ptcp:1 pssl:1:10.0.0.1", "10.0.0.1:1"),
        ("ptcp:1 pssl:1:10.0.0.7", "0.0.0.0:1"),
        ("ptcp:1:[::] ptcp:1:10.0.0.1", "10.0.0.1:1"),
        ("ptcp:1 ptcp:1:[::1] ptcp:2", "0.0.0.0:1 [::1]:1 0.0.0.0:2"),
        ("ptcp:1:db1 ptcp:x", ""),
    ] {
        let started = plan("rows", rows).after_start(|ip| ip != IpAddr::from([10, 0, 0, 7]));
        let sockets = Vec::from_iter(started.sockets().map(|socket| socket.address.to_string()));
        assert_eq!(sockets.join(" "), expected, "{rows}");
    }
}

#[test]
fn every_form_of_the_own_port_needs_no_socket() {
    let has_socket = |listen, row| {
        let plan = plan(listen, row);
        plan.sockets().count() > plan.addresses.len()
    };
    for row in [
        "ptcp:1",
        "ptcp:1:0.0.0.0",
        "ptcp:1:[::]",
        "ptcp:1:::",
        "ptcp:1:192.168.65.3",
        "ptcp:1:[fd00::3]",
        "pssl:1",
    ] {
        assert!(!has_socket("", row) && has_socket("rows", row), "{row}");
    }
    assert!(has_socket("", "ptcp:2") && has_socket("", "pssl:"));
    assert!(!has_socket("10.0.0.1", "ptcp:1:[::]") && !has_socket("10.0.0.1", "ptcp:1:10.0.0.1"));
    assert!(has_socket("10.0.0.1", "ptcp:1:10.0.0.2") && has_socket("0.0.0.0", "ptcp:1:[::1]"));
}

#[test]
fn client_has_the_closest_row() {
    let all = "pssl:1 ptcp:1:0.0.0.0 ptcp:1:10.0.0.1 ptcp:1:[::]";
    for (rows, address, tls, expected) in [
        (all, "10.0.0.1", false, Some("ptcp:1:10.0.0.1")),
        (all, "10.0.0.2", false, Some("ptcp:1:0.0.0.0")),
        (all, "fd00::1", false, Some("ptcp:1:[::]")),
        (all, "10.0.0.2", true, Some("pssl:1")),
        (all, "10.0.0.1", true, Some("ptcp:1:10.0.0.1")),
        ("pssl:1", "10.0.0.1", false, None),
        ("ptcp:1:0.0.0.0 ptcp:1", "fd00::1", true, Some("ptcp:1")),
    ] {
        let plan = plan("", rows);
        let row = plan.row_of_client(address.parse().expect("IP"), tls);
        assert_eq!(row.map(|row| row.name.as_str()), expected, "{address}");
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
    let found = targets.map(|target| plan("", target).has_public_plain_row());
    assert_eq!(found, [true, true, false, false, false]);
}
