use std::collections::BTreeMap;

use ic_rows::row::Row;
use ic_view::view::{Connection, FindingKind, Refusal, RefusalKind, Severity, View, Writer};

use super::*;
use crate::observer::Observer;
use crate::reports::guard::GuardReport;
use crate::reports::member::Commit;

const AZ1: (&str, &str) = (
    "guard.zone.az1",
    "from=10.0.1.0/24 prefixes=10.16.0.0/16 max-prefixes=2",
);
const AZ2: (&str, &str) = ("guard.zone.az2", "certificate=az2 prefixes=10.17.0.0/16");

pub(super) fn rules(mode: &str, pairs: &[(&str, &str)]) -> Arc<Rules> {
    Arc::new(Rules::parse(
        pairs.iter().copied().chain([("guard.mode", mode)]),
    ))
}

fn route(zone: u128, prefix: &str) -> Row {
    Row::Route {
        zone: Some(zone),
        switch: "ts".to_owned(),
        table: String::new(),
        prefix: prefix.to_owned(),
        next_hop: format!("169.254.100.{zone}"),
        origin: "connected".to_owned(),
        names_router: None,
        marks: Default::default(),
    }
}

fn withheld(zone: u128, prefix: &str) -> Row {
    Row::Withheld(Box::new(route(zone, prefix)))
}

fn commit(observer: &mut Observer, rows: Vec<RowChange>) {
    let (time, origin) = (0, None);
    observer.commit(Commit { time, origin, rows });
}

/// Returns an observer with zones 1 and 2. The other rows get IDs from 3 on.
fn observer(rules: &Arc<Rules>, rows: Vec<Row>) -> Observer {
    let mut observer = Observer::new("10.9.0.1".to_owned());
    observer.set_rules(0, [Arc::clone(rules), Arc::clone(rules)]);
    let zones = ["az1", "az2"].map(|name| Row::Zone { name: name.into() });
    let rows = zones.into_iter().chain(rows).map(Some);
    commit(&mut observer, (1..).zip(rows).collect());
    observer
}

fn view_at(observer: &mut Observer, now: Timestamp) -> View {
    observer.tick(now);
    observer.view(now)
}

fn screen(view: &View) -> String {
    let screen = ic_terminal::guard(view, view.guard.as_ref().unwrap());
    anstream::adapter::strip_str(&screen).to_string()
}

fn findings(view: &View, kind: FindingKind) -> Vec<(Severity, String)> {
    let findings = view.findings.iter().filter(|finding| finding.kind == kind);
    findings
        .map(|it| (it.severity, it.what.to_string()))
        .collect()
}

fn report(observer: &mut Observer, host: &str, now: Timestamp, guard: GuardReport) {
    let report = MemberReport {
        host: host.to_owned(),
        time: now,
        guard,
        ..MemberReport::default()
    };
    observer.report(now, report);
}

fn stranger(first: Timestamp, last: Timestamp) -> GuardReport {
    let refusal = Refusal {
        kind: RefusalKind::Connection,
        host: "10.0.7.3".to_owned(),
        enforced: true,
        count: 2,
        first,
        last,
        ..Refusal::default()
    };
    GuardReport {
        refusals: vec![refusal],
        ..GuardReport::default()
    }
}

#[test]
fn withheld_routes_are_a_finding_and_no_overlap() {
    let rows = vec![
        route(1, "10.16.0.1/16"),
        withheld(2, "10.16.0.1/16"),
        withheld(2, "10.16.0.2/16"),
        withheld(2, "0.0.0.0/1"),
    ];
    let operator = ("guard.operator.x", "from=10.9.0.5");
    let mut observer = observer(&rules("enforce", &[AZ1, AZ2, operator]), rows);
    observer.tick(0);
    report(&mut observer, "10.9.0.2", 240_000, stranger(1_000, 238_000));
    report(&mut observer, "10.9.0.3", 240_000, stranger(2_000, 3_000));
    let view = view_at(&mut observer, 240_000);
    let expected = "\
The guard is enforcing. It holds back 2 routes and 1 host.

ZONE      FROM             MAY ADVERTISE  ROUTES  WITHHELD
az1       10.0.1.0/24      10.16.0.0/16   1 of 2
az2       certificate az2  10.17.0.0/16   0       2
operator  10.9.0.5

Withheld  az2  0.0.0.0/1     not among its prefixes (4 min)
          az2  10.16.0.0/16  not among its prefixes; az1 owns it (4 min)
Refused   10.0.7.3           in no rule; 4 connections (2 s ago)
";
    assert_eq!(screen(&view), expected);
    let what = "The guard withholds 2 routes of az2: 0.0.0.0/1, 10.16.0.0/16".to_owned();
    assert_eq!(
        findings(&view, FindingKind::RoutesWithheld),
        [(Severity::Critical, what)]
    );
    assert_eq!(findings(&view, FindingKind::SubnetOverlap), []);
    assert_eq!(findings(&view, FindingKind::NoSubnet), []);
    assert!(ic_page::render(&view).contains("not among its prefixes; az1 owns it"));

    let trace = observer.trace(240_000, "az1", "11.0.0.1", None).unwrap();
    let text = "There is no path to 11.0.0.1: the guard withholds 0.0.0.0/1 of az2 (not among its prefixes).";
    assert_eq!(
        (trace.text.to_string().as_str(), trace.finding.as_deref()),
        (text, Some("withheld-az2"))
    );
    let trace = observer.trace(240_000, "az1", "az2", None).unwrap();
    assert!(
        trace
            .text
            .to_string()
            .ends_with("the guard withholds 2 routes of az2.")
    );

    let mended = vec![(4, Some(route(2, "10.17.0.1/16"))), (5, None), (6, None)];
    commit(&mut observer, mended);
    let view = view_at(&mut observer, 241_000);
    assert_eq!(findings(&view, FindingKind::RoutesWithheld), []);
    assert_eq!(view.guard.unwrap().zones[1].routes, 1);
}

#[test]
fn events_tell_withheld_routes_from_withdrawn_ones() {
    let rows = vec![route(1, "10.16.1.1/24"), route(1, "10.16.2.1/24")];
    let mut observer = observer(&rules("enforce", &[AZ1]), rows);
    observer.tick(0);
    commit(
        &mut observer,
        vec![(3, None), (4, Some(withheld(1, "10.16.2.1/24")))],
    );
    let mut events: Vec<_> = observer
        .tick(3_000)
        .iter()
        .map(|it| it.what.to_string())
        .collect();
    events.retain(|it| it.contains("10.16.") && !it.starts_with("finding "));
    assert_eq!(
        events,
        ["withdraws 10.16.1.0/24", "the guard withholds 10.16.2.0/24"]
    );
}

#[test]
fn report_shows_what_would_be_withheld() {
    let prefixes = [
        "10.16.1.0/24",
        "10.16.2.0/24",
        "10.16.3.0/24",
        "10.99.0.0/16",
    ];
    let mut rows = Vec::from(prefixes.map(|prefix| route(1, prefix)));
    rows.push(route(2, "10.17.0.0/16"));
    let mut observer = observer(&rules("report", &[AZ1]), rows);
    let screen = screen(&view_at(&mut observer, 0));
    for part in [
        "It would hold back 3 routes.",
        "az1  10.99.0.0/16  not among its prefixes",
        "1 more above its limit",
        "az2  10.17.0.0/16  the zone has no rule",
    ] {
        assert!(screen.contains(part), "{part}\n{screen}");
    }

    let off = rules("off", &[AZ1]);
    observer.set_rules(1, [Arc::clone(&off), off]);
    let view = view_at(&mut observer, 1);
    assert_eq!(findings(&view, FindingKind::RoutesWithheld), []);
    assert!(
        view.events
            .iter()
            .any(|it| it.subject == "guard" && it.what.to_string() == "is off")
    );
    assert!(
        ic_terminal::doctor(&view, &[], true)
            .contains("open to all. See ovn-ic-db guard suggest\n")
    );
}

#[test]
fn refusal_ends_with_time_or_with_a_rule_for_the_host() {
    let mut observer = observer(&rules("enforce", &[AZ1]), Vec::new());
    let count = |observer: &mut Observer, now| {
        report(observer, "10.9.0.2", now, stranger(0, 0));
        findings(&view_at(observer, now), FindingKind::HostRefused).len()
    };
    assert_eq!(count(&mut observer, 1_000), 1);
    let listed = rules("enforce", &[("guard.zone.az7", "from=10.0.7.3")]);
    observer.set_rules(2_000, [Arc::clone(&listed), listed]);
    assert_eq!(count(&mut observer, 2_000), 0);
    let unlisted = rules("enforce", &[]);
    observer.set_rules(3_000, [Arc::clone(&unlisted), unlisted]);
    assert_eq!(count(&mut observer, 300_000), 1);
    assert_eq!(count(&mut observer, 300_001), 0);
}

#[test]
fn wrong_rules_and_members_are_findings() {
    let broken = rules("enforce", &[("guard.zone.<az1>", "from=x")]);
    let mut observer = observer(&broken, Vec::new());
    observer.set_rules(0, [rules("off", &[]), broken]);
    for now in [0, 10_000] {
        let guard = GuardReport {
            unguarded_members: vec!["10.9.0.3".to_owned()],
            ..GuardReport::default()
        };
        report(&mut observer, "10.9.0.1", now, guard);
        observer.tick(now);
    }
    let view = observer.view(10_000);
    for (kind, severity) in [
        (FindingKind::RuleBroken, Severity::Critical),
        (FindingKind::MemberUnguarded, Severity::Critical),
        (FindingKind::RulesDiffer, Severity::Warning),
    ] {
        assert!(
            matches!(findings(&view, kind)[..], [(found, _)] if found == severity),
            "{kind:?}"
        );
    }
    assert!(screen(&view).contains("$ ovn-ic-db guard zone '<az1>' --from"));
}

/// Parses `HOST` or `HOST/CERTIFICATE`.
pub(super) fn client(text: &str) -> GuardClient {
    let mut parts = text.split('/').map(str::to_owned);
    GuardClient {
        host: parts.next().unwrap(),
        certificate: parts.next(),
    }
}

/// Builds the view and the clients from lines of the form `ZONE CLIENT...`. The zone `-` stands for clients without a
/// known zone.
pub(super) fn connected(lines: &[&str]) -> (View, Vec<GuardClient>) {
    let (mut view, mut clients) = (View::default(), Vec::new());
    for line in lines {
        let mut words = line.split(' ');
        let name = words.next().unwrap().to_owned();
        let own: Vec<GuardClient> = words.map(client).collect();
        let writer = |client: &GuardClient| Writer {
            host: client.host.clone(),
            connected: true,
            ..Writer::default()
        };
        view.zones.extend((name != "-").then(|| {
            Arc::new(Zone {
                name,
                connection: if own.is_empty() {
                    Connection::Unknown
                } else {
                    Connection::Connected { since: 0 }
                },
                writers: own.iter().map(writer).collect(),
                ..Zone::default()
            })
        }));
        clients.extend(own);
    }
    (view, clients)
}

#[test]
fn only_the_caller_and_zones_stand_in_the_way_of_enforcing() {
    let rules = rules("report", &[AZ1, AZ2]);
    let local = "local socket";
    for (caller, lines, obstacles, warnings) in [
        (local, &["az1 10.0.1.1", "az2 10.0.2.1/az2"][..], 0, 0),
        ("10.0.1.1", &["az1 10.0.1.1"], 1, 0),
        (local, &["az1 10.0.5.1"], 1, 0),
        (local, &["az2 10.0.2.1"], 1, 0),
        (local, &["az3 10.0.1.1"], 1, 0),
        (local, &["az1 10.0.1.1 10.0.5.1"], 0, 1),
        (local, &["az1 10.0.1.1", "- 10.0.5.1"], 0, 1),
        (local, &["az1", "- 10.0.5.1"], 1, 0),
        (local, &["az1", "- 10.0.5.1 10.0.1.1"], 0, 1),
        (local, &["az1 10.0.1.1", "az2", "- 10.0.1.2"], 1, 0),
        (local, &["az1"], 0, 0),
    ] {
        let (view, clients) = connected(lines);
        let names: Vec<String> = view.zones.iter().map(|it| it.name.clone()).collect();
        let found = cutoff(&rules, &names, &view, &client(caller), &clients);
        let counts = (found.obstacles.len(), found.warnings.len());
        assert_eq!(counts, (obstacles, warnings), "{lines:?}: {found:?}");
    }
}

/// Returns the suggested rules in their stored form, with `!` if they need force.
pub(super) fn suggested(
    present: &Rules,
    caller: &str,
    lines: &[&str],
    routes: &[&str],
) -> Vec<String> {
    let (view, clients) = connected(lines);
    let prefixes = routes
        .iter()
        .map(|list| list.split(' ').filter_map(|it| it.parse().ok()).collect());
    let names = view.zones.iter().map(|zone| zone.name.clone());
    let advertised: BTreeMap<_, _> = names.zip(prefixes).collect();
    let all = suggest(present, &advertised, &view, &client(caller), &clients);
    let text = |it: &Suggestion| it.rule.to_value() + if it.needs_force { "!" } else { "" };
    all.iter().map(text).collect()
}

#[test]
fn suggested_hosts_tell_the_zones_apart() {
    for (caller, lines, expected) in [
        ("", &["a 10.0.1.1"][..], &["from=10.0.1.1"][..]),
        (
            "10.9.0.5",
            &["a 10.0.1.1", "b 10.0.2.1"],
            &["from=10.0.1.0/24", "from=10.0.2.0/24", "from=10.9.0.5"],
        ),
        (
            "10.0.1.1",
            &["a 10.0.1.1", "b 10.0.1.2"],
            &["from=10.0.1.1", "from=10.0.1.2", ""],
        ),
        (
            "",
            &["a 10.0.1.1/one", "b 10.0.1.2/two"],
            &["certificate=one", "certificate=two"],
        ),
        (
            "",
            &["a 10.0.1.1/all", "b 10.0.1.2/all"],
            &["from=10.0.1.1", "from=10.0.1.2"],
        ),
        (
            "",
            &["a 10.0.1.1/a", "b 10.0.1.1/b"],
            &["certificate=a", "certificate=b"],
        ),
        ("", &["a 10.0.1.1 10.0.2.1", "b"], &["", ""]),
    ] {
        let found = suggested(&Rules::default(), caller, lines, &["", ""]);
        let found: Vec<_> = found
            .iter()
            .map(|it| it.trim_end_matches("max-prefixes=100").trim())
            .collect();
        assert_eq!(found, expected, "{lines:?}");
    }
}

#[test]
fn suggested_prefixes_withhold_nothing_of_today() {
    let lines = ["az1 10.0.1.1", "az2 10.0.1.2/az2", "az3 10.0.1.3"];
    let routes = [
        "10.16.1.0/24 10.16.2.0/24 10.17.5.0/24",
        "",
        "10.18.0.0/17 10.18.128.0/17",
    ];
    let expected = [
        "from=10.0.1.0/24 prefixes=10.16.0.0/16,10.17.5.0/24 max-prefixes=100!",
        "certificate=az2 prefixes=10.17.0.0/16!",
        "from=10.0.1.3 prefixes=10.18.0.0/16 max-prefixes=100",
    ];
    assert_eq!(
        suggested(&rules("off", &[AZ1, AZ2]), "", &lines, &routes),
        expected
    );
}

#[test]
fn suggested_default_route_owns_nothing() {
    let lines = ["az1 10.0.1.1/az1", "az2 10.0.1.2/az2", "az3 10.0.1.3/az3"];
    let routes = [
        "10.16.0.0/16 0.0.0.0/0 ::/0",
        "0.0.0.0/0 ::/0",
        "10.18.0.0/16",
    ];
    let expected = [
        "certificate=az1 prefixes=0.0.0.0/0,10.16.0.0/16,::/0,:: max-prefixes=100",
        "certificate=az2 prefixes=0.0.0.0/0,0.0.0.0,::/0,:: max-prefixes=100",
        "certificate=az3 prefixes=10.18.0.0/16 max-prefixes=100",
    ];
    assert_eq!(suggested(&Rules::default(), "", &lines, &routes), expected);

    // Until a lone /0 is narrowed, the rules of the other zones overlap it.
    let lone = (
        "guard.zone.az1",
        "certificate=az1 prefixes=0.0.0.0/0 max-prefixes=100",
    );
    let found = suggested(&rules("report", &[lone]), "", &lines, &routes);
    assert_eq!(
        found,
        [expected[0], expected[1], &format!("{}!", expected[2])]
    );
}

/// Returns the first command of each finding of a kind.
fn first_commands(view: &View, kind: FindingKind) -> Vec<&str> {
    let findings = view.findings.iter().filter(|it| it.kind == kind);
    findings.map(|it| it.commands[0].line.as_str()).collect()
}

#[test]
fn lone_default_is_a_finding_with_the_narrower_rule() {
    let lone = ("guard.zone.az1", "from=10.0.1.1 prefixes=0.0.0.0/0,::/0");
    let prefixes = ["0.0.0.0/0", "::/0", "10.16.0.1/16", "10.17.5.1/24"];
    let rows = Vec::from(prefixes.map(|it| route(1, it)));
    let mut observer = observer(&rules("enforce", &[lone, AZ2]), rows);
    let view = view_at(&mut observer, 0);
    assert_eq!(
        first_commands(&view, FindingKind::ZoneUnconfined),
        ["ovn-ic-db guard zone az1 --add-prefixes 10.16.0.0/16,::/128"]
    );
    assert!(screen(&view).contains("10.17.5.0/24"), "{}", screen(&view));

    let narrow = (
        lone.0,
        "from=10.0.1.1 prefixes=0.0.0.0/0,::/0,10.16.0.0/16,::/128",
    );
    for (now, rules) in [(1, rules("enforce", &[narrow])), (2, rules("off", &[lone]))] {
        observer.set_rules(now, [Arc::clone(&rules), rules]);
        assert_eq!(
            findings(&view_at(&mut observer, now), FindingKind::ZoneUnconfined),
            []
        );
    }
}

#[test]
fn advice_for_a_withheld_default_route_adds_no_lone_one() {
    let rows = vec![withheld(2, "0.0.0.0/0"), withheld(2, "::/0")];
    let mut observer = observer(&rules("enforce", &[AZ1, AZ2]), rows);
    assert_eq!(
        first_commands(&view_at(&mut observer, 0), FindingKind::RoutesWithheld),
        ["ovn-ic-db guard zone az2 --add-prefixes 0.0.0.0/0,::/0,::/128"]
    );
}

#[test]
fn loop_of_a_withheld_route_is_a_finding() {
    let mut observer = observer(&rules("enforce", &[AZ1]), Vec::new());
    for step in 0..300 {
        let (time, id) = (step * 100, u128::from(step) + 10);
        observer.tick(time);
        let rows = vec![(id - 1, None), (id, Some(withheld(1, "fd00:11::1/64")))];
        observer.commit(Commit {
            time,
            origin: None,
            rows,
        });
    }
    let what = "az1 rewrites its route fd00:11::1/64 in a loop".to_owned();
    assert_eq!(
        findings(&view_at(&mut observer, 30_000), FindingKind::WriteLoop),
        [(Severity::Critical, what)]
    );
}
