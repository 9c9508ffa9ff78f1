//! Compares whole screens with files. With `UPDATE_EXPECT=1`, the files are written instead.

use std::path::Path;
use std::sync::Arc;

use ic_view::examples;
use ic_view::text::{Text, text};
use ic_view::view::{Acceptance, Database, Finding, Member, Role, Subject, Subnet, View};
use proptest::prelude::*;
use unicode_width::UnicodeWidthStr;

use super::*;

fn plain(screen: &str) -> String {
    anstream::adapter::strip_str(screen).to_string()
}

/// While a fourth member joins a healthy cluster.
fn joining() -> View {
    let mut view = examples::healthy();
    let new = Member {
        host: "192.168.65.6".to_owned(),
        northbound: Some(Role::Joining),
        votes: false,
        lag: Some(1204),
        disk_free: Some(55 << 30),
        note: "no vote yet".to_owned(),
        ..view.members[1].clone()
    };
    view.members.push(new);
    view
}

/// An interconnection with long addresses, several clusters under one name, and zones with many subnets.
fn large() -> View {
    let mut view = examples::findings();
    for (number, zone) in (1..).zip(&mut view.zones) {
        let zone = Arc::make_mut(zone);
        let both = ["ts", "ts1"].map(str::to_owned);
        zone.subnets = (0..20)
            .map(|subnet| Subnet {
                network: format!("fd00:{number:x}:{subnet:x}:aaaa::/64"),
                switches: both.to_vec(),
            })
            .collect();
        zone.subnet_count = 200;
        for gateway in &mut zone.gateways {
            gateway.host += ".rack-17.datacentre-west.example.com";
            gateway.addresses = vec![format!("fd00:1234:5678:9abc:def0:1234:5678:{number}")];
        }
        for port in &mut zone.ports {
            port.addresses
                .insert(0, format!("fe80:a9fe:64::{number:x}"));
        }
        if number == 2 {
            let third = zone.writers[1].clone();
            zone.writers.push(third);
        }
    }
    for member in &mut view.members {
        member.host = member
            .host
            .replace("192.168.65.", "fd00:1234:5678:9abc:def0:1234:5678:111");
    }
    for database in &mut view.databases {
        database.leader = Some(view.members[0].host.clone());
    }
    view
}

/// With an accepted finding, an acceptance whose finding has changed, and one without any.
fn accepted() -> View {
    let mut view = examples::findings();
    view.findings.truncate(4);
    let finding = view.findings.pop();
    let acceptance = |key: &str, reason: &str, finding| Acceptance {
        key: key.to_owned(),
        reason: reason.to_owned(),
        user: "ann".to_owned(),
        time: Some(view.time - 180_000),
        finding,
        ..Acceptance::default()
    };
    view.accepted = vec![
        acceptance(
            "gone-az3",
            "moves to another room until Monday\u{1b}[0m",
            finding,
        ),
        acceptance(&view.findings[0].key, "", None),
        acceptance("no-port-az9", "a lab", None),
    ];
    view
}

/// With findings that have not lasted for their delay, after `count` that have.
fn pending(count: usize) -> View {
    let mut view = examples::findings();
    view.findings.truncate(2);
    view.pending = view.findings.split_off(count);
    for finding in &mut view.pending {
        (finding.number, finding.since) = (0, view.time - 4000);
    }
    view
}

fn screens() -> Vec<(&'static str, String)> {
    let [healthy, findings] = [examples::healthy(), examples::findings()];
    let [many, no_quorum] = [examples::many(), examples::no_quorum()];
    let mut names = many.clone();
    names.findings.clear();
    names.zones.retain(|zone| zone.name != "az17");
    let large = large();
    vec![
        ("status-healthy", status(&healthy)),
        ("status-findings", status(&findings)),
        ("status-pending", status(&pending(1))),
        ("doctor-pending", doctor(&pending(0))),
        ("zone-show-pending", zone_show(&pending(0), "az4")),
        ("status-many", status(&many)),
        ("status-no-quorum", status(&no_quorum)),
        ("zone-list", zone_list(&findings)),
        ("zone-list-many", zone_list(&many)),
        ("zone-list-names", zone_list(&names)),
        ("zone-show", zone_show(&healthy, "az1")),
        ("zone-show-two-clusters", zone_show(&findings, "az2")),
        (
            "zone-remove-dry-run",
            zone_removal(&findings, "az3", &OtherRows::default(), false),
        ),
        (
            "zone-remove",
            zone_removal(&many, "az17", &OtherRows::default(), true),
        ),
        (
            "zone-remove-refused",
            zone_removal_refusal(&findings, "az5"),
        ),
        ("members-disk-full", members(&findings)),
        ("members-joining", members(&joining())),
        ("members-no-quorum", members(&no_quorum)),
        ("members-certificate", members(&many)),
        ("events", events(&findings.events)),
        ("events-many", events(&many.events)),
        ("doctor-findings", doctor(&findings)),
        ("doctor-healthy", doctor(&healthy)),
        ("doctor-many", doctor(&many)),
        ("status-large", status(&large)),
        ("zone-show-large", zone_show(&large, "az1")),
        ("zone-show-three-clusters", zone_show(&large, "az2")),
        (
            "zone-remove-large",
            zone_removal(&large, "az5", &OtherRows::default(), false),
        ),
        ("members-large", members(&large)),
        ("status-accepted", status(&accepted())),
        ("doctor-accepted", doctor(&accepted())),
        ("status-tunnels-up", status(&examples::tunnels_up())),
        (
            "status-tunnels-pending",
            status(&examples::tunnels_pending()),
        ),
        (
            "status-tunnels-unmeasured",
            status(&examples::tunnels_unmeasured()),
        ),
        (
            "doctor-tunnels-accepted",
            doctor(&examples::tunnels_accepted()),
        ),
        (
            "doctor-tunnels-one-sided",
            doctor(&examples::tunnels_one_sided()),
        ),
        ("status-standbys", status(&examples::standbys())),
        (
            "zone-show-standbys",
            zone_show(&examples::standbys(), &examples::standbys().zones[0].name),
        ),
        ("status-tunnels-names", status(&examples::tunnels_names())),
        (
            "status-tunnels-large",
            status(&examples::tunnels_five_hundred()),
        ),
        (
            "zone-show-tunnels",
            zone_show(&examples::tunnels_impaired(), "prod-eu-central-1"),
        ),
        (
            "zone-show-tunnels-down",
            zone_show(&examples::tunnels_down(), "az3"),
        ),
        (
            "zone-show-tunnels-many",
            zone_show(&examples::tunnels_names(), "אזור-12"),
        ),
    ]
}

/// Returns all screens for a terminal with fewer columns.
fn narrow_screens(columns: usize) -> Vec<(&'static str, String)> {
    set_width(columns);
    let screens = screens();
    set_width(WIDTH);
    screens
}

#[test]
fn screens_fit_narrow_terminals() {
    for columns in [40, 50, 64, 79] {
        for (name, screen) in narrow_screens(columns) {
            // Commands are not wrapped, so that they can be copied.
            for line in plain(&screen).lines().filter(|line| !line.contains("$ ")) {
                assert!(line.width() <= columns, "{name} at {columns}: {line}");
                assert_eq!(line, line.trim_end());
            }
        }
    }
}

#[test]
fn accepted_findings_are_dimmed() {
    let screen = status(&accepted());
    assert!(screen.contains("\n\u{1b}[2m-    az3 has"), "{screen:?}");
}

#[test]
fn screens_are_as_expected() {
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let narrow = [
        "status-accepted",
        "status-many",
        "events",
        "members-disk-full",
        "status-tunnels-pending",
    ];
    let narrow = narrow_screens(50)
        .into_iter()
        .filter(|(name, _)| narrow.contains(name));
    let narrow = narrow.map(|(name, screen)| (format!("{name}-narrow"), screen));
    let wide = screens()
        .into_iter()
        .map(|(name, screen)| (name.to_owned(), screen));
    for (name, screen) in wide.chain(narrow) {
        let file = files.join(format!("{name}.txt"));
        println!("{}", file.display());
        expect_test::expect_file![file].assert_eq(&plain(&screen));
    }
}

/// Commands get the view as JSON, in which texts have no parts.
#[test]
fn screens_of_a_received_view_are_the_same() {
    for view in [
        examples::healthy(),
        examples::findings(),
        examples::many(),
        large(),
        examples::tunnels_one_sided(),
        examples::tunnels_down(),
        examples::tunnels_names(),
        examples::standbys(),
        examples::standbys_many(),
    ] {
        let json = serde_json::to_string(&view).expect("JSON");
        let received: View = serde_json::from_str(&json).expect("a view");
        assert_eq!(doctor(&received), doctor(&view));
        assert_eq!(status(&received), status(&view));
        assert_eq!(events(&received.events), events(&view.events));
        let zone = &view.zones[0].name;
        assert_eq!(zone_show(&received, zone), zone_show(&view, zone));
    }
}

#[test]
fn no_line_is_too_wide() {
    let views = [
        examples::healthy(),
        examples::findings(),
        examples::many(),
        examples::no_quorum(),
    ];
    let zones = views
        .iter()
        .flat_map(|view| view.zones.iter().map(move |zone| (view, zone)));
    let shown = zones.flat_map(|(view, zone)| {
        [
            zone_show(view, &zone.name),
            zone_removal(view, &zone.name, &OtherRows::default(), false),
            zone_removal_refusal(view, &zone.name),
        ]
    });
    let screens = screens().into_iter().map(|(_, screen)| screen);
    for screen in screens.chain(shown) {
        for line in plain(&screen).lines() {
            assert!(line.width() <= WIDTH, "{line}");
            assert_eq!(line, line.trim_end());
        }
    }
}

#[test]
fn colours_mark_what_is_wrong() {
    let view = examples::findings();
    let screen = status(&view);
    let has = |text: &str| assert!(screen.contains(text), "{text:?}: {screen:?}");
    has("\u{1b}[1m5 of 6 zones have problems");
    has("\u{1b}[31m!\u{1b}[0m 1  Subnets");
    has("\u{1b}[31mcritical\u{1b}[0m, \u{1b}[2m29 min\u{1b}[0m\n");
    has("\u{1b}[33mwarning\u{1b}[0m");
    has("\u{1b}[31mnot for 11 min\u{1b}[0m");
    has("\u{1b}[31m0\u{1b}[0m  ");
    has("\u{1b}[2mZONE\u{1b}[0m  ");
    assert!(doctor(&view).contains("\u{1b}[2maz4$ \u{1b}[0mkubectl"));
}

#[test]
fn events_that_follow_stay_in_their_columns() {
    let events = examples::findings().events;
    let mut log = EventLog::default();
    let first = plain(&log.lines(&events[6..]));
    let next = plain(&log.lines(&events[..1]));
    assert_eq!(first.lines().count(), 2, "{first}");
    assert_eq!(
        next,
        "13:38:32  az4           connected from 192.168.74.10\n"
    );
    assert_eq!(crate::events(&[]), "No events.\n");
}

#[test]
fn long_lists_are_shortened() {
    let mut view = examples::many();
    let finding = view.findings[0].clone();
    view.findings = (1..=25)
        .map(|number| Finding {
            number,
            ..finding.clone()
        })
        .collect();
    let screen = plain(&status(&view));
    assert!(screen.contains("\n5 more: ovn-ic-db doctor\n"), "{screen}");
    assert!(screen.contains("  1, 2, 3 +22  "), "{screen}");
    view.findings.clear();
    let screen = plain(&status(&view));
    assert!(
        screen.contains("\n40 zones: ovn-ic-db zone list\n"),
        "{screen}"
    );
}

#[test]
fn databases_without_a_cluster_or_a_leader() {
    let healthy = examples::healthy();
    let lines = |change: fn(&mut Database)| {
        let mut view = healthy.clone();
        view.databases.iter_mut().for_each(change);
        let status = plain(&status(&view));
        let last = status.lines().last().unwrap_or_default().to_owned();
        [
            last,
            plain(&members(&view))
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned(),
        ]
    };
    let standalone = lines(|database| database.clustered = false);
    let cluster = "Standalone: this server is not a member of a cluster.";
    assert_eq!(
        standalone,
        ["Southbound  standalone, 0.1 changes/s", cluster]
    );
    let joining = lines(|database| (database.voters, database.connected) = (0, 0));
    let cluster = "This server is waiting to join its cluster.";
    assert_eq!(joining, ["Southbound  joining its cluster", cluster]);
    let [line, cluster] = lines(|it| (it.is_size_unknown, it.leader) = (true, None));
    assert_eq!(line, "Southbound  cluster of unknown size, leader unknown");
    assert!(
        cluster.starts_with("The cluster has a quorum. Only the queried"),
        "{cluster}"
    );
    let election = lines(|database| database.leader = None);
    let cluster = "No leader: 3 of 3 members answering, but no changes are possible.";
    assert_eq!(
        election,
        ["Southbound  no leader, 3 of 3 members answering", cluster]
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_text_stays_in_its_place(text in "\\PC{0,200}|[a-z ]{0,200}|[א-ת ]{0,200}", control: String) {
        let mut view = large();
        let text = text + &control;
        for zone in &mut view.zones {
            let zone = Arc::make_mut(zone);
            zone.name += &text;
            zone.gateways.iter_mut().for_each(|gateway| gateway.host.clone_from(&text));
            zone.ports.iter_mut().for_each(|port| port.switch += &text);
            zone.subnets.iter_mut().for_each(|subnet| subnet.network += &text);
            zone.writers.iter_mut().for_each(|writer| writer.host.clone_from(&text));
        }
        for finding in &mut view.findings {
            finding.what = Text::from(text.as_str());
            finding.remedy = text!("{:name}{:code}", text, text);
            finding.evidence = Text::from(text.as_str());
            finding.effect = text!("{:name}", text);
            finding.subjects = view.zones.iter().map(|zone| Subject::Zone(zone.name.clone())).collect();
            finding.commands.clear();
        }
        view.events.iter_mut().for_each(|event| event.subject.clone_from(&text));
        view.members.iter_mut().for_each(|member| member.note.clone_from(&text));
        let name = view.zones[1].name.clone();
        view.tunnels = examples::tunnels_impaired().tunnels;
        let tunnels = Arc::make_mut(view.tunnels.as_mut().expect("tunnels"));
        tunnels.text = Text::from(text.as_str());
        for path in &mut tunnels.paths {
            (path.from.zone, path.to.zone, path.switch) = (name.clone(), text.clone(), text.clone());
            path.note = Text::from(text.as_str());
        }
        (tunnels.zones[0].zone, tunnels.zones[0].silent_publishers) = (name.clone(), vec![text.clone()]);
        let screens = [
            status(&view),
            zone_list(&view),
            zone_show(&view, &name),
            zone_removal(&view, &name, &OtherRows::default(), true),
            members(&view),
            events(&view.events),
            doctor(&view),
        ];
        for screen in screens {
            for line in plain(&screen).lines() {
                prop_assert!(line.width() <= WIDTH, "{line:?}");
                let is_mark = |c| matches!(c, '\u{2068}' | '\u{2069}');
                let escaped = line.chars().all(|c| is_mark(c) || !ovsdb_util::text::is_invisible(c));
                prop_assert!(escaped, "{line:?}");
                let marks: String = line.chars().filter(|c| is_mark(*c)).collect();
                prop_assert!(marks.replace("\u{2068}\u{2069}", "").is_empty(), "{line:?}");
            }
        }
    }
}

fn doctor(view: &ic_view::view::View) -> String {
    crate::doctor(view, &ic_view::unseen::checks(view), true)
}
