//! The verdict on transactions: the scripts in `testdata/judge`, and properties of the marks.

mod database;

use std::collections::BTreeSet;

use ic_guard::judge::{Author, CHECK_MARKS};
use ic_guard::mark::{MAX_ROUTES_PER_PREFIX, MAX_STORED_ROUTES};
use ic_schemas::IcDatabase;
use ovsdb_testkit::check_directory;
use proptest::prelude::*;

use self::database::Database;

fn host(address: &str) -> Option<Author<'static>> {
    Some(Author {
        address: address.parse().expect("an address"),
        certificate: None,
        owns_lock: false,
        northbound: None,
    })
}

#[test]
fn estimate_includes_all_routes_if_a_port_changes() {
    let mut database = Database::new(IcDatabase::Southbound);
    for (operations, expected) in [
        (
            "insert Availability_Zone @az1 name=az1; rule zone.az1 from=10.0.1.1 prefixes=10.1.0.0/16; rule mode enforce",
            0,
        ),
        ("route @a @az1 10.1.1.0/24; route @b @az1 10.1.2.0/24", 2),
        ("route @c @az1 10.1.3.0/24", 0),
        (
            "insert Port_Binding @p logical_port=p transit_switch=ts tunnel_key=1 availability_zone=@az1 address=a",
            4,
        ),
    ] {
        assert_eq!(database.transact(None, operations), "ok");
        assert_eq!(database.rows_to_read.get(), expected, "{operations}");
    }
}

/// A line is `start nb|sb`, or `AUTHOR: OPERATIONS`. The author is `local`, `unguarded`, or an address with `lock` or
/// `certificate=NAME` after it. The output is the outcome, and the withheld routes if they have changed. The author
/// `northbound` writes to the other database, which is missing until then.
#[test]
fn scripts() {
    let mut database = Database::new(IcDatabase::Southbound);
    let mut northbound = None;
    check_directory("testdata/judge", |line| {
        let Some((author, operations)) = line.0.split_once(": ") else {
            northbound = None;
            database = Database::new(match line.word(1) {
                "nb" => IcDatabase::Northbound,
                _ => IcDatabase::Southbound,
            });
            return Vec::new();
        };
        let withheld = |database: &Database| {
            let routes = database.routes().into_iter();
            let marked = routes
                .filter_map(|(id, (prefix, mark))| Some(format!("{id} {prefix} of {}", mark?)));
            marked.collect::<Vec<_>>().join(", ")
        };
        let before = withheld(&database);
        let words: Vec<&str> = author.split(' ').collect();
        let mut output = vec![match words[0] {
            "local" => database.transact(None, operations),
            "unguarded" => database.transact_unguarded(operations),
            "northbound" => northbound
                .get_or_insert_with(|| Database::new(IcDatabase::Northbound))
                .transact_unguarded(operations),
            address => {
                let author = host(address).map(|author| Author {
                    owns_lock: words.contains(&"lock"),
                    certificate: words.iter().find_map(|it| it.strip_prefix("certificate=")),
                    northbound: northbound.as_ref().map(|other| &other.version),
                    ..author
                });
                database.transact(author, operations)
            }
        }];
        match withheld(&database) {
            now if now == before => {}
            now if now.is_empty() => output.push("withheld: none".to_owned()),
            now => output.push(format!("withheld: {now}")),
        }
        output
    });
}

fn enforcing(rule: &str) -> Database {
    let mut database = Database::new(IcDatabase::Southbound);
    let start = format!(
        "rule zone.az1 from=10.0.1.1 {rule}; rule mode enforce; insert Availability_Zone @az1 name=az1"
    );
    assert_eq!(database.transact(None, &start), "ok");
    database
}

#[test]
fn zone_at_the_bound_of_stored_routes_can_only_replace_and_remove() {
    let mut database = enforcing("prefixes=10.1.0.0/16");
    let routes: Vec<String> = (0..MAX_STORED_ROUTES)
        .map(|n| format!("route @{n} @az1 10.1.0.0/24"))
        .collect();
    assert_eq!(database.transact_unguarded(&routes.join(";")), "ok");
    let mut transact = |text| database.transact(host("10.0.1.1"), text);
    assert_eq!(
        transact("route @more @az1 10.1.1.0/24"),
        "guard: host 10.0.1.1 (zone az1) may not store 100001 routes of zone az1, as the limit is 100000; advertise fewer routes"
    );
    assert_eq!(
        transact("delete Route @0; route @more @az1 10.1.1.0/24"),
        "ok"
    );
    assert_eq!(transact("delete Route @1"), "ok");
    assert_eq!(transact("route @again @az1 10.1.2.0/24"), "ok");
}

#[test]
fn routes_of_one_prefix_are_bounded_and_move_up() {
    let mut database = enforcing("max-prefixes=2");
    let published = |database: &Database| {
        let routes = database
            .routes()
            .into_iter()
            .filter(|(_, (_, mark))| mark.is_none());
        routes.map(|(id, _)| id).collect::<Vec<_>>()
    };
    let routes: Vec<_> = (0..40)
        .map(|n| format!("route @{n} @az1 10.1.0.{n}/16"))
        .collect();
    assert_eq!(database.transact(host("10.0.1.1"), &routes.join(";")), "ok");
    let first = published(&database);
    assert_eq!(first.len(), MAX_ROUTES_PER_PREFIX);
    let change = format!("delete Route {}; route @new @az1 10.2.0.0/16", first[0]);
    assert_eq!(database.transact(host("10.0.1.1"), &change), "ok");
    let second = published(&database);
    assert!(second.len() == first.len() + 1 && first[1..].iter().all(|it| second.contains(it)));
    assert_eq!(
        database.transact(None, &format!("comment {CHECK_MARKS}")),
        "unchanged"
    );
}

#[test]
fn large_row_is_refused() {
    let large = format!(
        "route @r @az1 10.1.0.0/16; update Route @r route_table={}",
        "x".repeat(5000)
    );
    let outcome = enforcing("").transact(host("10.0.1.1"), &large);
    assert!(
        outcome.contains("may not store a row of more than 4 KiB in Route"),
        "{outcome}"
    );
}

#[test]
fn zone_writes_its_own_rows_of_an_unknown_table() {
    let schema = IcDatabase::Southbound
        .schema()
        .replace("Address_Set", "Later");
    let mut database = Database::of_schema(&schema);
    let start = "rule zone.az1 from=10.0.1.1; rule mode enforce; \
        insert Availability_Zone @az1 name=az1; insert Availability_Zone @az2 name=az2";
    assert_eq!(database.transact(None, start), "ok");
    let mut transact = |text| database.transact(host("10.0.1.1"), text);
    assert_eq!(transact("insert Later @own availability_zone=@az1"), "ok");
    assert!(
        transact("insert Later @other availability_zone=@az2")
            .contains("may not insert Later of zone az2")
    );
}

/// An operation on one of a few routes. Prefixes from `10.1.6.0` on are not allowed.
fn operation() -> impl Strategy<Value = String> {
    (0..6, 0..10, 0..8, any::<bool>()).prop_map(|(kind, id, net, is_connected)| {
        let origin = if is_connected { "connected" } else { "static" };
        match kind {
            0..3 => format!("route @{id} @az1 10.1.{net}.{id}/24 {origin}"),
            3 => format!("delete Route @{id}"),
            4 => format!("update Route @{id} ip_prefix=10.1.{net}.0/24 external_ids={{}}"),
            _ => format!("update Route @{id} origin={origin} external_ids={{guard.withheld:az2}}"),
        }
    })
}

/// An operation on one of a few ports, which often share a switch and one of their addresses.
fn port_operation() -> impl Strategy<Value = String> {
    let address = (0..4, 0..4, 0..4)
        .prop_map(|(mac, a, b)| format!("0a:00:00:00:00:0{mac}~169.254.0.{a}~169.254.0.{b}"));
    let keys = prop::sample::select(&["{}", "{router-id:r}"][..]);
    let parts = (0..8, 0..8, 1..4, 0..2, address, keys);
    parts.prop_map(|(kind, id, zone, switch, address, keys)| match kind {
        0..4 => format!(
            "insert Port_Binding @{id} logical_port=p{id} tunnel_key=1{id} availability_zone=@az{zone} \
             transit_switch=ts{switch} address={address} external_ids={keys}"
        ),
        4 => format!("delete Port_Binding @{id}"),
        5 => format!("update Port_Binding @{id} transit_switch=ts{switch}"),
        6 => format!("update Port_Binding @{id} availability_zone=@az{zone}"),
        _ => format!("update Port_Binding @{id} address={address} external_ids={keys}"),
    })
}

fn with_three_zones() -> Database {
    let mut database = enforcing("");
    let zones = "insert Availability_Zone @az2 name=az2; insert Availability_Zone @az3 name=az3";
    assert_eq!(database.transact(None, zones), "ok");
    database
}

/// The unmarked duplicate shows which ports are read. Reading all of a switch would make the start of many zones quadratic.
#[test]
fn new_port_is_compared_only_with_the_rivals_for_its_addresses() {
    let port = |id: u8, host: u8| {
        format!(
            "insert Port_Binding @{id} logical_port=p{id} tunnel_key={id} availability_zone=@az{} \
             transit_switch=ts address=169.254.0.{host}",
            id.min(3)
        )
    };
    let mut database = with_three_zones();
    let duplicates = format!("{}; {}", port(1, 1), port(2, 1));
    assert_eq!(database.transact_unguarded(&duplicates), "ok");
    assert_eq!(database.transact(None, &port(3, 3)), "ok");
    assert_eq!(database.withheld_ports().len(), 0);
    assert_eq!(database.transact(None, &port(4, 1)), "ok");
    assert_eq!(database.withheld_ports().len(), 2);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn marks_of_the_changed_ports_and_their_rivals_are_those_of_a_full_check(
        steps in prop::collection::vec((prop::collection::vec(port_operation(), 1..3), 0..8), 1..60),
    ) {
        let (mut database, mut full) = (with_three_zones(), with_three_zones());
        for (operations, chance) in steps {
            let (text, before) = (operations.join(";"), database.version.clone());
            full.version = before.clone();
            database.transact(None, &text);
            full.transact(None, &format!("comment {CHECK_MARKS}; {text}"));
            prop_assert_eq!(database.withheld_ports(), full.withheld_ports());
            prop_assert_eq!(database.transact(None, &format!("comment {CHECK_MARKS}")), "unchanged");
            if chance == 0 {
                database.version = before;
            }
        }
    }

    #[test]
    fn marks_keep_the_rule_and_do_not_depend_on_the_index(
        limit in 1..4_usize,
        steps in prop::collection::vec((prop::collection::vec(operation(), 1..4), 0..8), 1..30),
    ) {
        let rule = format!("prefixes=10.1.0.0/22,10.1.4.0/23 max-prefixes={limit}");
        let (mut database, mut fresh) = (enforcing(&rule), enforcing(&rule));
        let prefixes = |database: &Database, is_withheld: bool| -> BTreeSet<String> {
            let routes = database.routes().into_values().filter(|it| it.1.is_some() == is_withheld);
            routes.map(|(prefix, _)| prefix[..6].to_owned()).collect()
        };
        for (operations, chance) in steps {
            let (text, before, old) = (operations.join(";"), database.version.clone(), prefixes(&database, false));
            let outcome = database.transact(host("10.0.1.1"), &text);
            fresh.version = before.clone();
            fresh.judge.borrow_mut().forget();
            prop_assert_eq!(fresh.transact(host("10.0.1.1"), &text), outcome);
            prop_assert_eq!(fresh.routes(), database.routes());
            prop_assert_eq!(fresh.transact(None, &format!("comment {CHECK_MARKS}")), "unchanged");

            let (published, withheld) = (prefixes(&database, false), prefixes(&database, true));
            let is_allowed = |prefix: &String| prefix.as_str() < "10.1.6";
            prop_assert!(published.len() <= limit && published.iter().all(is_allowed));
            prop_assert!(published.len() == limit || !withheld.iter().any(is_allowed));
            prop_assert!(withheld.is_disjoint(&published) && withheld.is_disjoint(&old));
            // Roll back, as when a proposal is lost in a leader change.
            if chance == 0 {
                database.version = before;
            }
        }
    }
}
