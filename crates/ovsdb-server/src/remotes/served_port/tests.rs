use std::time::Duration;

use super::*;

fn port(addresses: &[&str]) -> ServedPort {
    ServedPort {
        port: 6645,
        tls: false,
        defaults: SessionOptions::default(),
        rejected: PerHostLogLimit::default(),
        state: Mutex::new(State {
            addresses: addresses.iter().map(|a| a.parse().expect("IP")).collect(),
            ..State::default()
        }),
    }
}

#[test]
fn every_form_of_the_served_port_is_the_same_remote() {
    let everywhere = port(&["::"]);
    for name in [
        "ptcp:6645",
        "ptcp:6645:0.0.0.0",
        "ptcp:6645:[::]",
        "ptcp:6645:::",
        "ptcp:6645:192.168.65.3",
        "ptcp:6645:[fd00::3]",
        "pssl:6645",
    ] {
        assert!(everywhere.serves(name), "{name}");
    }
    for name in [
        "ptcp:6646",
        "punix:6645",
        "tcp:127.0.0.1:6645",
        "ptcp:x",
        "pssl:",
    ] {
        assert!(!everywhere.serves(name), "{name}");
    }
}

#[test]
fn other_addresses_of_the_port_are_other_remotes() {
    let one = port(&["10.0.0.1"]);
    assert!(one.serves("ptcp:6645:[::]") && one.serves("ptcp:6645:10.0.0.1"));
    assert!(!one.serves("ptcp:6645:10.0.0.2"));
    assert!(!port(&["0.0.0.0"]).serves("ptcp:6645:[::1]"));
}

#[test]
fn clients_have_the_options_of_the_closest_remote() {
    let names = [
        "pssl:6645",
        "ptcp:6645:0.0.0.0",
        "ptcp:6645:10.0.0.1",
        "ptcp:6645:[::]",
    ];
    let remotes: Vec<MatchingRemote> = names
        .iter()
        .zip(1..)
        .map(|(name, seconds)| {
            let (address, tls) = match name.parse().expect("a remote") {
                Remote::Tls(address) => (address, true),
                Remote::Tcp(address) => (address, false),
                Remote::Unix(_) => panic!("{name}"),
            };
            MatchingRemote {
                name: (*name).to_owned(),
                address: address.ip(),
                tls,
                options: SessionOptions {
                    probe_interval: Some(Duration::from_secs(seconds)),
                    ..SessionOptions::default()
                },
            }
        })
        .collect();
    let best = |remotes: &[MatchingRemote], address: &str, tls| {
        let address = address.parse().expect("IP");
        best_match(remotes, ClientEndpoint { address, tls }).map(|remote| remote.name.clone())
    };
    for (address, tls, name) in [
        ("10.0.0.1", false, "ptcp:6645:10.0.0.1"),
        ("10.0.0.2", false, "ptcp:6645:0.0.0.0"),
        ("fd00::1", false, "ptcp:6645:[::]"),
        ("10.0.0.2", true, "pssl:6645"),
        ("10.0.0.1", true, "ptcp:6645:10.0.0.1"),
    ] {
        assert_eq!(
            best(&remotes, address, tls).as_deref(),
            Some(name),
            "{address}"
        );
    }
    assert_eq!(best(&remotes[..1], "10.0.0.1", false), None);
    // `ptcp:6645` matches all clients of the port.
    assert_eq!(
        best(&remotes[1..2], "fd00::1", true).as_deref(),
        Some(names[1])
    );
}

/// Returns a port with these rows, in a member at 10.0.0.9. A row with the suffix ` ro` is read-only.
fn following(rows: &[&str], plaintext: Option<Plaintext>, is_left_to_rows: bool) -> ServedPort {
    let (port, service) = (port(&["::"]), Service::new().expect("a service"));
    port.set_addressing(Addressing {
        is_left_to_rows,
        member_address: Host::parse("10.0.0.9"),
    });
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
        let found = match (state.admits(endpoint), port.options(&state, endpoint)) {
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
            port.state.lock().admits(ClientEndpoint { address, tls })
        });
        assert_eq!(Vec::from_iter(admitted).join(" "), expected, "{rows}");
    }
}

/// Returns a port at these addresses. Its remotes require TLS if one of them has it.
fn planned(addresses: &str, is_left_to_rows: bool, rows: &str) -> Arc<ServedPort> {
    let addresses = addresses.split(' ').map(|it| it.parse().expect("IP"));
    let plan = PlannedPort {
        number: 1,
        addresses: addresses.collect(),
        is_opened_by_rows: false,
        addressing: Addressing {
            is_left_to_rows,
            member_address: None,
        },
        tls_rule: Some(|remotes, _| remotes.keys().any(|it| it.starts_with("pssl:"))),
    };
    plan.with_remotes(&desired(rows)).expect("a port")
}

fn desired(rows: &str) -> DesiredRemotes {
    let remote = |row: &str| (row.to_owned(), SessionOptions::default());
    rows.split(' ').map(remote).collect()
}

#[tokio::test]
async fn addresses_and_protocol_change_in_one_step() {
    let port = planned("::", true, "ptcp:1:10.0.0.1");
    let exclusion = |uses_tls| port.exclusion(([10, 0, 0, 2], 1).into(), uses_tls);
    assert_eq!(exclusion(false), Some(Exclusion::Address));
    let service = Service::new().expect("a service");
    port.set(&desired("pssl:1"), &HostNames::default(), &service);
    assert_eq!(exclusion(false), Some(Exclusion::Plaintext));
    assert_eq!(exclusion(true), None);
    // Rows that a member only passes while it catches up leave nothing behind.
    port.set(&desired("punix:a"), &HostNames::default(), &service);
    assert_eq!(exclusion(false), None);
}

#[tokio::test]
async fn sockets_of_rows_serve_what_the_port_does_not() {
    use Exclusion::{NoListener, TlsSocket};
    for (rows, number, expected) in [
        ("ptcp:1", 1, Some(NoListener)),
        ("ptcp:1:10.0.0.1", 1, Some(NoListener)),
        ("ptcp:1:10.0.0.2", 1, None),
        ("pssl:1:10.0.0.2", 1, Some(TlsSocket)),
        ("pssl:2 ptcp:2", 2, Some(TlsSocket)),
        ("ptcp:2", 1, Some(NoListener)),
        ("ptcp:2", 2, None),
    ] {
        let port = planned("127.0.0.1", false, rows);
        let found = port.exclusion(([10, 0, 0, 2], number).into(), false);
        assert_eq!(found, expected, "{rows} at {number}");
    }
}
