//! Compares the plan with the served port on random rows and settings.

use std::net::{IpAddr, SocketAddr};

use ovsdb_daemon::program;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::tls::SharedTls;
use ovsdb_server::admission::Plaintext::{Allow, Refuse};
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remote_context::SessionOptions;
use ovsdb_server::remotes::plan::{self, Exclusion, Listen, PortPlan, Rows};
use ovsdb_server::remotes::{Addressing, DesiredRemotes, PlannedPort, RowAdmission, RowHosts};
use ovsdb_server::service::Service;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::demand;
use crate::RowAuthority;

const CLIENTS: [&str; 6] = [
    "10.0.0.1",
    "10.0.0.2",
    "10.0.0.9",
    "127.0.0.1",
    "fd00::1",
    "::1",
];

fn target() -> impl Strategy<Value = String> {
    let hosts = vec![
        "",
        ":0.0.0.0",
        ":[::]",
        ":10.0.0.1",
        ":10.0.0.2",
        ":10.0.0.9",
        ":127.0.0.1",
        ":[fd00::1]",
        ":[::ffff:10.0.0.1]",
        ":localhost",
        ":?",
    ];
    let methods = select(vec!["ptcp", "ptcp", "pssl", "pssl", "punix"]);
    (
        methods,
        select(vec!["1", "1", "1", "2", "x"]),
        select(hosts),
    )
        .prop_map(|(method, port, host)| format!("{method}:{port}{host}"))
}

fn ip(text: &str) -> IpAddr {
    text.parse().expect(text)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn plan_agrees_with_the_served_port(
        targets in vec(target(), 0..5),
        listen in select(vec![Listen::Unset, Listen::List, Listen::Rows]),
        list in subsequence(vec!["0.0.0.0", "::", "10.0.0.1", "10.0.0.9", "127.0.0.1", "fd00::1"], 0..3),
        plaintext in select(vec![None, None, Some(Allow), Some(Refuse)]),
        (has_own_keys, is_member, keeps_tls) in any::<(bool, bool, bool)>(),
    ) {
        let addresses = match listen {
            Listen::Unset => vec![ip("::")],
            Listen::List => list.into_iter().map(ip).collect(),
            Listen::Rows => Vec::new(),
        };
        let member = is_member.then(|| ip("10.0.0.9"));
        let keeps_tls = keeps_tls && plaintext.is_none();
        let authority = RowAuthority { plaintext, has_own_keys };
        let desired: DesiredRemotes = targets.iter().map(|it| (it.clone(), SessionOptions::default())).collect();
        let texts = || desired.keys().map(String::as_str);
        let old = program::block_on(async {
            let name = Host::Name("localhost".to_owned());
            if names::addresses(&name).is_empty() {
                names::resolve(&name).await.expect("loopback");
            }
            let old = PlannedPort {
                number: 1,
                addresses: addresses.clone(),
                is_opened_by_rows: listen == Listen::Rows,
                addressing: Addressing {
                    is_left_to_rows: listen == Listen::Unset,
                    member_address: member.map(Host::from),
                },
                tls_rule: demand::tls_rule(authority),
            };
            let old = old.with_remotes(&desired).expect("a port");
            if keeps_tls {
                let rules = RowAdmission { keys: SharedTls::none(), plaintext: Refuse };
                old.follow_rows(rules, &Service::new().expect("a service"));
            }
            old
        }).expect("a runtime");
        let new = PortPlan {
            port: 1,
            listen,
            addresses,
            plaintext,
            has_own_keys,
            member_addresses: Vec::from_iter(member),
            keeps_tls,
            rows: Rows::parse(texts()).resolved(|name| names::listen_address(name).ok()),
        };

        prop_assert_eq!(format!("{:?}", new.demand()), format!("{:?}", demand::of(texts(), 1)));
        prop_assert_eq!(
            format!("{:?}", new.plain_clients()),
            format!("{:?}", demand::plain_clients(authority, texts(), 1))
        );
        prop_assert_eq!(new.has_wildcard_plain_row(), demand::has_wildcard_plain_row(texts(), 1));
        prop_assert_eq!(new.has_public_plain_row(), demand::has_public_plain_row(texts(), 1));
        prop_assert_eq!(plan::without_tls(texts(), 1), demand::without_tls(texts(), 1));
        let hosts = RowHosts::of(texts().filter_map(NetworkTarget::parse), 1);
        prop_assert_eq!(new.limiting_rows().is_some(), hosts.is_some() && listen == Listen::Unset);
        for client in CLIENTS {
            for (port, uses_tls) in [(1, false), (1, true), (2, false), (2, true)] {
                let address = SocketAddr::new(ip(client), port);
                // The served port leaves the keys and the setting for plaintext to its listeners.
                let expected = match old.exclusion(address, uses_tls).map(|it| format!("{it:?}")) {
                    _ if !uses_tls && plaintext == Some(Refuse) => Some("PlaintextSetting".to_owned()),
                    Some(it) if it == "TlsSocket" && listen == Listen::Rows && plaintext == Some(Allow) => None,
                    other => other,
                };
                let found = new.exclusion(address, uses_tls).filter(|it| *it != Exclusion::NoTls);
                prop_assert_eq!(found.map(|it| format!("{it:?}")), expected, "{} {}", address, uses_tls);
            }
        }
    }
}
