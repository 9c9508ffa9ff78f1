//! Tests that the guard says whom it still admits, and that its advice undoes no restriction.

use ic_view::unseen;
use ic_view::view::{Connection, Evidence, Gateway, GuardedZone, Refusal, RefusalKind};

use super::tests::{client, connected, rules, suggested};
use super::*;

/// Returns enforced rules from lines such as `zone.a from=10.0.0.1`, separated by semicolons.
fn enforced(text: &str) -> Rules {
    let pairs = text.split("; ").filter_map(|it| it.split_once(' '));
    let pairs = pairs.map(|(key, value)| (format!("guard.{key}"), value));
    Rules::parse(pairs.chain([("guard.mode".to_owned(), "enforce")]))
}

/// Returns the commands for a refused client, which writes the rows of `owner` if that is given. The zone `a` has last
/// been seen as `seen`, and has a gateway at 10.0.0.5.
fn advised(
    rules: &str,
    seen: &str,
    refused: &str,
    owner: Option<&str>,
    sightings: &[Sighting],
) -> String {
    let (rules, refused) = (enforced(rules), client(refused));
    let (mut view, mut clients) = connected(&[&format!("a {seen}")]);
    clients.retain(|it| it.grant(&rules).is_some());
    Arc::make_mut(&mut view.zones[0]).gateways = vec![Gateway {
        addresses: vec!["10.0.0.5".to_owned()],
        ..Gateway::default()
    }];
    let grant = refused.grant(&rules);
    let refusal = Refusal {
        kind: if grant.is_some() || owner.is_some() {
            RefusalKind::Write
        } else {
            RefusalKind::Connection
        },
        zones: grant.iter().flat_map(|it| it.zones.clone()).collect(),
        host: refused.host,
        certificate: refused.certificate,
        owner: owner.map(str::to_owned),
        enforced: true,
        ..Refusal::default()
    };
    let adviser = Adviser {
        rules: &rules,
        zones: &view.zones,
        clients: &clients.into_iter().collect(),
        sightings,
        publishers: &Default::default(),
    };
    let advice = adviser.advise(&refusal);
    let remedy = advice.remedy.to_string().to_lowercase();
    assert!(
        advice.commands.is_empty() || remedy.contains("verify"),
        "{remedy}"
    );
    let lines = advice.commands.iter();
    lines
        .map(|it| it.line.replace("ovn-ic-db guard ", ""))
        .collect()
}

#[test]
fn refused_client_gets_a_command_only_if_that_weakens_no_rule() {
    let (by_name, by_address) = ("zone.a certificate=new", "zone.a from=10.0.0.1");
    for (rules, seen, refused, expected) in [
        (by_name, "10.0.0.1/new", "10.0.0.5", ""),
        (by_name, "10.0.0.1", "10.0.0.1", ""),
        (by_name, "10.0.0.1/new", "10.0.0.9", ""),
        (by_name, "10.0.0.1/new", "10.0.0.1/a", ""),
        (by_name, "10.0.0.1/new", "10.0.0.9/removed", ""),
        (by_name, "10.0.0.1", "10.0.0.9/a", ""),
        (by_name, "10.0.0.1", "10.0.0.1/next", ""),
        (
            by_name,
            "10.0.0.1",
            "10.0.0.1/a id:2",
            "zone a --add-certificate='a id:2'",
        ),
        (by_address, "10.0.0.1", "10.0.0.9/a", ""),
        (
            by_address,
            "10.0.0.1",
            "10.0.0.5",
            "zone a --add-from 10.0.0.5",
        ),
        (
            by_address,
            "10.0.0.1",
            "10.0.0.9",
            "zone NAME --from 10.0.0.9  # a new zone",
        ),
        ("", "10.0.0.1", "10.0.0.1", ""),
        ("reader.r from=10.0.0.9", "10.0.0.1", "10.0.0.9", ""),
    ] {
        assert_eq!(
            advised(rules, seen, refused, None, &[]),
            expected,
            "{rules}, {seen}, {refused}"
        );
    }
    let both = "zone.a certificate=a; zone.b certificate=b";
    assert_eq!(advised(both, "10.0.0.1", "10.0.0.1/b", Some("a"), &[]), "");
    // The last write of a removed zone can arrive after its rule is gone.
    assert_eq!(
        advised(by_name, "10.0.0.1/new", "10.0.0.2/b", Some("b"), &[]),
        ""
    );
}

/// Returns the advice for a refusal while all zones are away. They have written from 10.0.0.1, and `a` has a gateway at
/// 10.0.0.5.
fn advised_while_away(
    rules: &Rules,
    refusal: &Refusal,
    evidence: Option<Evidence>,
) -> (String, String) {
    let zones = rules.zones().keys().map(|name| {
        let (mut view, _) = connected(&[&format!("{name} 10.0.0.1")]);
        let gateway = Gateway {
            addresses: Vec::from_iter((name == "a").then(|| "10.0.0.5".to_owned())),
            ..Gateway::default()
        };
        Arc::new(Zone {
            connection: Connection::Gone { since: 0 },
            evidence,
            gateways: vec![gateway],
            ..Arc::unwrap_or_clone(view.zones.remove(0))
        })
    });
    let adviser = Adviser {
        rules,
        zones: &Vec::from_iter(zones),
        clients: &std::collections::BTreeSet::new(),
        sightings: &[],
        publishers: &Default::default(),
    };
    let advice = adviser.advise(refusal);
    let lines = advice.commands.iter().map(|it| it.line.as_str());
    (lines.collect(), advice.remedy.to_string())
}

#[test]
fn enforcing_guard_extends_a_rule_only_on_evidence() {
    let (by_name, by_address) = ("zone.a certificate=key", "zone.a from=10.0.0.2");
    let two_zones = "zone.a from=10.0.0.2; zone.b from=10.0.0.3";
    for (rules, refused, flags, has_evidence) in [
        (by_address, "10.0.0.5", "--add-from 10.0.0.5", true),
        (by_address, "10.0.0.9", "--add-from 10.0.0.9", false),
        (by_address, "10.0.0.1", "--add-from 10.0.0.1", false),
        (by_address, "10.0.0.9/a", "--add-from 10.0.0.9", false),
        (two_zones, "10.0.0.5", "--add-from 10.0.0.5", true),
        (two_zones, "10.0.0.9", "--add-from 10.0.0.9", false),
        (two_zones, "10.0.0.1", "--add-from 10.0.0.1", false),
        (by_name, "10.0.0.1/a", "--add-certificate=a", true),
        (by_name, "10.0.0.5/a", "--add-certificate=a", true),
        (
            by_name,
            "10.0.0.1/key id:2",
            "--add-certificate='key id:2'",
            true,
        ),
        (by_name, "10.0.0.1/b", "--add-certificate=b", false),
        (by_name, "10.0.0.5/b", "--add-certificate=b", false),
        (by_name, "10.0.0.1/a2", "--add-certificate=a2", false),
    ] {
        let (parsed, client) = (enforced(rules), client(refused));
        for (kind, owner) in [
            (RefusalKind::Connection, None),
            (RefusalKind::Write, Some("a")),
        ] {
            let mut refusal = Refusal {
                kind,
                host: client.host.clone(),
                certificate: client.certificate.clone(),
                owner: owner.map(str::to_owned),
                enforced: true,
                ..Refusal::default()
            };
            let (commands, remedy) = advised_while_away(&parsed, &refusal, None);
            let case = format!("{rules}, {refused}, {kind:?}: {remedy}");
            if has_evidence {
                assert_eq!(
                    commands,
                    format!("ovn-ic-db guard zone a {flags}"),
                    "{case}"
                );
            } else {
                assert_eq!(commands, "", "{case}");
                assert!(
                    remedy.contains(&format!("guard zone NAME {flags}")),
                    "{case}"
                );
            }
            // A guard that only reports has shut nobody out.
            refusal.enforced = false;
            let (commands, _) = advised_while_away(&parsed, &refusal, None);
            assert!(commands.contains(flags), "{case}");
        }
    }
    // A host that only the number of sessions assigns to the zone is a guess as well.
    let refusal = Refusal {
        host: "10.0.0.1".to_owned(),
        certificate: Some("a".to_owned()),
        enforced: true,
        ..Refusal::default()
    };
    let (commands, _) = advised_while_away(&enforced(by_name), &refusal, Some(Evidence::Count));
    assert_eq!(commands, "");
}

#[test]
fn only_the_zones_own_client_renames_its_rule() {
    let session = |zone: &str, is_refused| Sighting {
        zone: zone.to_owned(),
        rule_zones: Vec::from_iter(zone.is_empty().then(|| "a".to_owned())),
        host: "10.0.0.1".to_owned(),
        connected_since: Some(0),
        is_refused,
        ..Sighting::default()
    };
    for (sessions, expected) in [
        (vec![session("", true)], "rename a b"),
        (vec![session("a", true), session("", false)], "rename a b"),
        (vec![session("a", false), session("", true)], ""),
        (vec![session("", false), session("", true)], ""),
        (vec![session("a", false)], ""),
    ] {
        let found = advised(
            "zone.a from=10.0.0.1",
            "10.0.0.1",
            "10.0.0.1",
            Some("b"),
            &sessions,
        );
        assert_eq!(found, expected, "{sessions:?}");
    }
}

#[test]
fn suggestion_brings_back_no_address_and_no_key() {
    let by_name = rules("report", &[("guard.zone.a", "certificate=new")]);
    for (present, line, expected) in [
        (&*by_name, "a 10.0.0.1", "certificate=new"),
        (&*by_name, "a 10.0.0.1/a", "certificate=new"),
        (
            &enforced("zone.a from=10.0.0.2"),
            "a 10.0.0.1",
            "from=10.0.0.2",
        ),
        (
            &enforced("zone.a from=10.0.0.2; operator.o certificate=admin"),
            "a 10.0.0.1/admin",
            "from=10.0.0.2",
        ),
        (&enforced(""), "a 10.0.0.1", "max-prefixes=100"),
    ] {
        assert_eq!(suggested(present, "", &[line], &[""]), [expected]);
    }
}

#[test]
fn suggestion_guesses_no_network_while_the_guard_is_enforcing() {
    let present = enforced("zone.a from=10.0.9.1; zone.b from=10.0.2.1; operator.o from=10.0.1.1");
    let found = suggested(&present, "", &["a 10.0.1.1", "b 10.0.2.1"], &["", ""]);
    assert!(
        found[0].contains("10.0.1.1") && !found[0].contains("/24"),
        "{found:?}"
    );
}

#[test]
fn removed_zone_is_told_apart_from_the_rules_that_still_admit_it() {
    for (rest, neighbor, expected) in [
        ("zone.a certificate=a", "10.0.0.1/a", &[][..]),
        ("zone.a from=10.0.0.2", "10.0.0.2", &[]),
        (
            "zone.a from=10.0.0.1 certificate=a",
            "10.0.0.1/a",
            &["zone a --remove-from 10.0.0.1"],
        ),
        (
            "zone.a from=10.0.0.1",
            "10.0.0.1/a",
            &["zone a --add-certificate=a --remove-from 10.0.0.1"],
        ),
        (
            "zone.a from=10.0.0.1",
            "10.0.0.1",
            &["zone a --add-certificate COMMON-NAME --remove-from 10.0.0.1"],
        ),
        (
            "zone.a certificate=b",
            "10.0.0.2/b",
            &["zone a --add-certificate COMMON-NAME --remove-certificate=b"],
        ),
        (
            "zone.a from=10.0.0.0/24",
            "10.0.0.2 10.0.9.9",
            &["zone a --add-from 10.0.0.2 --remove-from 10.0.0.0/24"],
        ),
        (
            "zone.a from=10.0.0.0/24; reader.r from=10.0.0.0/8",
            "10.0.0.2",
            &[
                "zone a --add-from 10.0.0.2 --remove-from 10.0.0.0/24",
                "remove reader --from 10.0.0.0/8",
            ],
        ),
    ] {
        let old = enforced(&format!("{rest}; zone.b from=10.0.0.1 certificate=b"));
        for removed in ["b 10.0.0.1/b", "b"] {
            let (view, clients) = connected(&[&format!("a {neighbor}"), removed]);
            let change = FallThrough {
                old: &old,
                new: &enforced(rest),
                view: &view,
                clients: &clients,
            };
            let warnings = change.warnings();
            let lines = warnings
                .values()
                .flatten()
                .filter_map(|it| it.split('"').nth(1));
            let lines: Vec<_> = lines.map(|it| it.replace("ovn-ic-db guard ", "")).collect();
            assert_eq!(lines, expected, "{rest}, {removed}");
        }
    }
}

#[test]
fn address_beside_a_certificate_is_named() {
    let both = "zone.a from=10.0.0.0/24 certificate=a";
    for (other, is_shared) in [
        ("10.0.0.0/24", true),
        ("10.0.0.1", true),
        ("10.0.0.0/8", true),
        ("10.0.1.1", false),
    ] {
        let rules = enforced(&format!("{both}; zone.b from={other}"));
        assert_eq!(bypassed_certificate(&rules, "a").is_some(), is_shared);
        assert_eq!(bypassed_certificate(&rules, "b"), None);
    }
    let count = |new| ineffective_removals(&enforced(both), &enforced(new)).len();
    assert_eq!(count("zone.a from=10.0.0.0/24 certificate=new"), 1);
    assert_eq!(count("zone.a certificate=new"), 0);
}

#[test]
fn ping_has_tls_flags_only_in_zones_with_a_certificate() {
    let rules = enforced("zone.a certificate=a; zone.b from=10.0.0.2");
    let zones = rules.zones().iter().map(|(name, rule)| {
        Arc::new(GuardedZone {
            name: name.clone(),
            rule: Some(rule.into()),
            ..GuardedZone::default()
        })
    });
    let guard = GuardView {
        zones: zones.collect(),
        ..GuardView::default()
    };
    let mut checks = ["a", "b"].map(|it| unseen::ping(it, Some("-x")));
    for _ in 0..2 {
        unseen::add_key_flags(&mut checks, Some(&guard), &connected(&["a", "b"]).0.zones);
    }
    let expected = [
        "ovn-ic-db ping --host IC_DB_HOST -p ZONE_KEY -c ZONE_CERT -C CA_CERT -- -x",
        "ovn-ic-db ping --host IC_DB_HOST -- -x",
    ];
    assert_eq!(checks.map(|it| it.line), expected);
}
