use ic_addresses::{network_text, parse_networks, route_prefix};

use super::*;

fn net(text: &str) -> IpNet {
    text.parse().unwrap()
}

fn identity(rules: &Rules, address: &str, certificate: Option<&str>) -> String {
    let Some(grant) = rules.identify(Some(address.parse().unwrap()), certificate) else {
        return "unknown".into();
    };
    let operator = grant.is_operator.then_some("operator");
    let zones = grant.zones.iter().map(String::as_str);
    let names: Vec<&str> = operator.into_iter().chain(zones).collect();
    names.join("+")
}

#[test]
fn stored_rules_are_read_and_written_unchanged() {
    let lines = include_str!("../../testdata/stored_rules.txt").lines();
    let rules = Rules::parse(lines.filter_map(|line| line.split_once('\t')));
    assert_eq!((rules.mode(), rules.broken()), (Mode::Enforce, &[][..]));
    let az1 = &rules.zones()["az1"];
    assert_eq!(az1.hosts.from, [net("10.0.1.0/24"), net("fd00::1/128")]);
    assert_eq!(az1.prefixes, [net("10.16.0.0/16"), net("100.64.0.0/16")]);
    assert_eq!(az1.max_prefixes, Some(100));
    assert!(rules.zones()["incus, east"].may_write_switch("ts-incus-net1"));
    assert_eq!(identity(&rules, "::9", Some("a,b%")), "incus, east");
    assert_eq!(identity(&rules, "::9", Some("night shift")), "operator");
    assert_eq!(identity(&rules, "10.9.0.5", None), "operator");

    let zones = rules
        .zones()
        .iter()
        .map(|(name, rule)| (zone_key(name), rule.to_value()));
    let operators = rules
        .operators()
        .values()
        .flat_map(|it| it.entries(Role::Operator));
    let mode = (MODE_KEY.to_owned(), rules.mode().to_string());
    let written: BTreeMap<_, _> = zones.chain(operators).chain([mode]).collect();
    assert_eq!(&written, rules.stored());
}

#[test]
fn reparsing_takes_over_only_unchanged_rules() {
    let (a, b, c) = ("guard.zone.a", "guard.zone.b", "guard.zone.c");
    let (same, broken) = ((a, "from=::1 prefixes=10.1.0.0/16"), (c, "from=::3 word"));
    let old = Rules::parse([same, (b, "from=::2 prefixes=10.2.0.0/16"), broken]);
    assert!(old.may_advertise("b", net("10.2.0.0/16")));
    let pairs = [same, (b, "from=::2 prefixes=10.3.0.0/16"), broken];
    let (new, fresh) = (old.reparse(pairs), Rules::parse(pairs));
    assert_eq!((new.zones(), new.broken()), (fresh.zones(), fresh.broken()));
    assert_eq!(identity(&new, "::1", None), "a");
    assert!(!new.may_advertise("b", net("10.2.0.0/16")));
}

#[test]
fn certificate_comes_before_the_longest_network() {
    let rules = Rules::parse([
        ("guard.operator.x", "from=10.0.0.0/8"),
        ("guard.zone.a", "from=10.0.1.0/24"),
        ("guard.zone.b", "from=10.0.1.0/24 certificate=b"),
        ("guard.zone.c", "from=10.0.1.7,fd00::/64"),
        ("other", "key"),
    ]);
    assert_eq!((rules.mode(), rules.stored().len()), (Mode::Off, 4));
    for (address, certificate, expected) in [
        ("10.0.2.1", None, "operator"),
        ("10.0.1.1", None, "a+b"),
        ("10.0.1.7", None, "c"),
        ("::ffff:10.0.1.7", None, "c"),
        ("fd00::7", None, "c"),
        ("10.0.1.7", Some("b"), "b"),
        ("10.0.1.7", Some("unlisted"), "c"),
        ("11.0.0.1", Some("unlisted"), "unknown"),
    ] {
        assert_eq!(identity(&rules, address, certificate), expected);
    }
}

#[test]
fn zone_without_prefixes_may_advertise_what_no_other_has() {
    let rules = Rules::parse([
        ("guard.zone.a", "from=::1 prefixes=10.1.0.0/16"),
        ("guard.zone.b", "from=::2"),
    ]);
    for (zone, prefix, expected) in [
        ("a", "10.1.0.1/24", true),
        ("a", "10.1.2.3", true),
        ("a", "10.0.0.0/8", false),
        ("b", "10.1.128.0/17", false),
        ("b", "10.0.0.0/8", true),
        ("c", "10.3.0.0/16", false),
    ] {
        let prefix = route_prefix(prefix).unwrap();
        assert_eq!(rules.may_advertise(zone, prefix), expected, "{prefix}");
    }
}

#[test]
fn default_route_owns_its_family_only_if_it_stands_alone() {
    let rules = Rules::parse([
        (
            "guard.zone.a",
            "from=::1 prefixes=0.0.0.0/0,10.1.0.0/16,::/0",
        ),
        ("guard.zone.b", "from=::2"),
        ("guard.zone.c", "from=::3 prefixes=10.3.0.0/16"),
        ("guard.zone.d", "from=::4 prefixes=0.0.0.0,0.0.0.0/0"),
    ]);
    let routes = [
        "0.0.0.0/0",
        "0.0.0.0/1",
        "10.1.2.0/24",
        "10.3.0.0/24",
        "::/0",
        "fd00::/64",
    ];
    for (zone, expected) in [
        ("a", "0.0.0.0/0 10.1.2.0/24 ::/0 fd00::/64"),
        ("b", "0.0.0.0/0 0.0.0.0/1"),
        ("c", "10.3.0.0/24"),
        ("d", "0.0.0.0/0"),
    ] {
        let allowed = routes
            .into_iter()
            .filter(|it| rules.may_advertise(zone, net(it)));
        assert_eq!(Vec::from_iter(allowed).join(" "), expected, "{zone}");
    }
}

#[test]
fn summary_of_routes_has_no_lone_default() {
    for (routes, expected) in [
        ("10.0.0.0/9 0.0.0.0/0 10.128.0.0/9", "0.0.0.0/0 10.0.0.0/8"),
        ("10.0.0.0/8 ::/0 ::/0", "10.0.0.0/8 ::/0 ::/128"),
        ("0.0.0.0/0 0.0.0.0/32", "0.0.0.0/0 0.0.0.0/32"),
        ("0.0.0.0/1 128.0.0.0/1", "0.0.0.0/1 128.0.0.0/1"),
    ] {
        let expected = Vec::from_iter(expected.split(' ').map(net));
        assert_eq!(summarize_routes(routes.split(' ').map(net)), expected);
    }
}

#[test]
fn what_does_not_parse_opens_nothing() {
    for mistake in [
        "max-prefixes=ten",
        "max-prefixes=1,2",
        "prefixes=10.3.0.0/33",
        "prefixes=",
        "certificate=%F",
        "later=1",
        "word",
    ] {
        let value = format!("{mistake} from=10.0.1.0/24 certificate=a prefixes=10.1.0.0/16");
        let rules = Rules::parse([
            ("guard.mode", "enforced"),
            ("guard.operator.wide", "from=10.0.0.0/8"),
            ("guard.operator.wrong", "from=11.0.0.1 prefixes=::/0"),
            ("guard.zone.a", value.as_str()),
            ("guard.zone.b", "from=::2"),
            ("guard.zones.c", "from=::3"),
        ]);
        assert_eq!((rules.mode(), rules.broken().len()), (Mode::Enforce, 4));
        assert_eq!(rules.broken()[2].zone(), Some("a"));
        for address in ["10.0.1.1", "11.0.0.1", "::3"] {
            assert_eq!(identity(&rules, address, None), "unknown");
        }
        assert_eq!(identity(&rules, "10.0.2.1", Some("a")), "unknown");
        assert!(!rules.may_advertise("a", net("10.1.0.0/24")));
        assert!(!rules.may_advertise("b", net("10.1.0.0/24")));
    }
}

#[test]
fn networks_are_read_as_people_type_them() {
    for (typed, expected) in [
        ("\u{feff} \"10.0.1.7/24\"\r\n", "10.0.1.0/24"),
        ("10.0.0.0 / 8", "10.0.0.0/8"),
        ("[FD00::1]", "fd00::1"),
        ("[fd00::1]/64,[fd01::/64]", "fd00::/64 fd01::/64"),
        ("::ffff:10.0.1.7", "10.0.1.7"),
        ("::FFFF:10.0.1.7/120", "10.0.1.0/24"),
        ("10.0.0.2 10.0.0.1, 10.0.0.2,", "10.0.0.1 10.0.0.2"),
        ("[\"10.0.0.1\", \"::1\"]", "10.0.0.1 ::1"),
    ] {
        let networks = parse_networks(typed).unwrap();
        let texts: Vec<String> = networks.iter().map(network_text).collect();
        assert_eq!(texts.join(" "), expected);
    }
    for wrong in ["10.0.0/24", "010.0.0.1", "::/129", "10.0.0.1:6645", "é["] {
        let error = parse_networks(&format!("10.0.0.9,{wrong}")).unwrap_err();
        assert!(error.starts_with(&format!("\"{wrong}\" is not")), "{error}");
    }
    assert!(parse_networks(" , ").is_err());
}

#[test]
fn patterns_match_whole_names() {
    for (pattern, name, expected) in [
        ("ts-*", "ts-", true),
        ("ts-*", "ts", false),
        ("ts", "ts1", false),
        ("*-a?", "x-b-aé", true),
        ("a*b*c", "abxbcxc", true),
        ("a*b*c", "abxbcx", false),
        ("*", "", true),
    ] {
        assert_eq!(matches_pattern(pattern, name), expected, "{pattern} {name}");
    }
}

#[test]
fn mistyped_length_frees_neither_hosts_nor_prefixes() {
    let rules = Rules::parse([
        ("guard.operator.x", "from=10.0.0.0/16"),
        (
            "guard.zone.a",
            "from=10.0.1.1/33,10.0.3.0/244 prefixes=10.16.0.0/166",
        ),
        ("guard.zone.b", "from=10.0.2.1"),
    ]);
    assert_eq!(rules.broken().len(), 1);
    let identities = ["10.0.1.1", "10.0.3.9", "10.0.1.2"].map(|it| identity(&rules, it, None));
    assert_eq!(identities, ["unknown", "unknown", "operator"]);
    assert!(!rules.may_advertise("b", net("10.16.0.0/25")));
    assert!(rules.may_advertise("b", net("10.17.0.0/16")));
}
