use super::*;
use crate::remotes::plan::Exclusion;

/// Returns a port with these rows, in a member at 10.0.0.9. A row with the suffix ` ro` is read-only.
fn following(
    rows: &[&str],
    plaintext: Option<Plaintext>,
    is_left_to_rows: bool,
) -> Arc<ServedPort> {
    let plan = PortPlan {
        port: 6645,
        listen: if is_left_to_rows {
            Listen::Unset
        } else {
            Listen::List
        },
        plaintext: plaintext.filter(|it| *it == Plaintext::Allow),
        ..PortPlan::default()
    };
    let port = ServedPort::new(plan, &[], SessionOptions::default());
    let service = Service::new().expect("a service");
    port.add_address("::".parse().expect("IP"));
    port.set_member_host(Host::parse("10.0.0.9"));
    if let Some(plaintext) = plaintext {
        let keys = SharedTls::none();
        port.follow_rows(RowAdmission { keys, plaintext }, &service);
    }
    let rows = rows.iter().map(|row| {
        let options = SessionOptions {
            read_only: row.ends_with(" ro"),
            ..SessionOptions::default()
        };
        (row.trim_end_matches(" ro").to_owned(), options)
    });
    port.set(&rows.collect(), &HostNames::default(), &service);
    port
}

#[tokio::test]
async fn port_that_follows_the_rows_admits_what_they_name() {
    let (tls, plain, refuse) = (true, false, Plaintext::Refuse);
    let both = ["pssl:6645:[::]", "ptcp:6645:127.0.0.1"];
    let one_address = ["pssl:6645:10.0.0.1 ro"];
    let unresolved = ["ptcp:6645:a ro"];
    let other_port = ["pssl:7645:10.0.0.1 ro", "pssl:8645:10.0.0.1"];
    for (rows, plaintext, address, tls, expected) in [
        (&both[..], refuse, "fd00::1", tls, "writes"),
        (&both, refuse, "fd00::1", plain, "rejected"),
        (&both, refuse, "127.0.0.1", plain, "writes"),
        (&both, Plaintext::Allow, "fd00::1", plain, "writes"),
        (&one_address, refuse, "10.0.0.1", tls, "reads"),
        (&one_address, refuse, "10.0.0.2", tls, "rejected"),
        (&one_address, refuse, "10.0.0.9", tls, "reads"),
        (&one_address, refuse, "10.0.0.9", plain, "rejected"),
        (&other_port, refuse, "10.0.0.1", tls, "reads"),
        (&other_port, refuse, "10.0.0.2", tls, "rejected"),
        (&other_port, refuse, "10.0.0.1", plain, "rejected"),
        (&["ptcp:7645"], refuse, "10.0.0.1", plain, "rejected"),
        (&["pssl:6645:a"], refuse, "10.0.0.1", tls, "rejected"),
        (&["pssl:6645:? ro"], refuse, "10.0.0.1", tls, "reads"),
        (&["pssl:x:10.0.0.2"], refuse, "10.0.0.1", tls, "rejected"),
        (&unresolved, refuse, "10.0.0.1", plain, "rejected"),
        (&unresolved, Plaintext::Allow, "10.0.0.1", plain, "reads"),
        (&[], refuse, "10.0.0.1", plain, "rejected"),
        (&[], refuse, "10.0.0.1", tls, "writes"),
    ] {
        let port = following(rows, Some(plaintext), false);
        let endpoint = ClientEndpoint {
            address: address.parse().expect("IP"),
            tls,
        };
        let state = port.state.lock();
        let is_admitted = state.plan.admits(endpoint.address, tls);
        let found = match (is_admitted, port.options(&state, endpoint)) {
            (false, _) => "rejected",
            (true, options) if options.read_only => "reads",
            (true, _) => "writes",
        };
        assert_eq!(found, expected, "{rows:?} {endpoint:?}");
    }
}

#[tokio::test]
async fn rows_with_addresses_leave_only_those_and_loopback_and_the_member_address() {
    let all = ["10.0.0.1", "10.0.0.2", "10.0.0.9", "127.0.0.1", "::1"];
    let (limited, unnamed) = ("10.0.0.1 10.0.0.9 127.0.0.1 ::1", "10.0.0.9 127.0.0.1 ::1");
    let (allow, refuse) = (Some(Plaintext::Allow), Some(Plaintext::Refuse));
    let everywhere = all.join(" ");
    for (rows, plaintext, is_left_to_rows, tls, expected) in [
        ("ptcp:6645:10.0.0.1", None, true, false, limited),
        ("ptcp:6645:10.0.0.1 pssl:7645", None, true, true, limited),
        ("pssl:6645:10.0.0.1", allow, true, false, limited),
        ("pssl:6645:10.0.0.1", refuse, true, true, limited),
        ("pssl:6645:10.0.0.1", refuse, true, false, ""),
        ("ptcp:6645:a", None, true, false, unnamed),
        ("ptcp:6645:?", None, true, false, unnamed),
        ("ptcp:6645:10.0.0.1", None, false, false, &everywhere),
        (
            "ptcp:6645:10.0.0.1 ptcp:6645",
            None,
            true,
            false,
            &everywhere,
        ),
        ("ptcp:7645:10.0.0.1", None, true, false, &everywhere),
    ] {
        let port = following(&Vec::from_iter(rows.split(' ')), plaintext, is_left_to_rows);
        let admitted = all.into_iter().filter(|address| {
            let address = address.parse().expect("IP");
            port.plan().admits(address, tls)
        });
        assert_eq!(Vec::from_iter(admitted).join(" "), expected, "{rows}");
    }
}

fn desired(rows: &str) -> DesiredRemotes {
    let remote = |row: &str| (row.to_owned(), SessionOptions::default());
    rows.split(' ').map(remote).collect()
}

#[tokio::test]
async fn addresses_and_protocol_change_in_one_step() {
    let port = following(&["ptcp:6645:10.0.0.1"], None, true);
    let exclusion = |uses_tls| {
        port.plan()
            .exclusion(([10, 0, 0, 2], 6645).into(), uses_tls)
    };
    assert_eq!(exclusion(false), Some(Exclusion::Address));
    let service = Service::new().expect("a service");
    port.set(&desired("pssl:6645"), &HostNames::default(), &service);
    assert_eq!(exclusion(false), Some(Exclusion::Plaintext));
    assert_eq!(exclusion(true), None);
    // Rows that a member only passes while it catches up leave nothing behind.
    port.set(&desired("punix:a"), &HostNames::default(), &service);
    assert_eq!(exclusion(false), None);
}
