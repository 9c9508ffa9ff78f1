//! Tests the pages rendered from the example views, and from views that contain arbitrary user-supplied text.

use std::collections::HashSet;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ic_view::examples::{self, findings, healthy, many, no_quorum};
use ic_view::text::text;
use ic_view::view::{
    Acceptance, Connection, Event, Evidence, FindingKind, Gateway, LinkKind, PathState, Port,
    Severity, Subject, Subnet, Switch, Zone,
};
use sha2::{Digest, Sha256};

use super::*;

/// Returns the texts between a start and the next end after it.
fn between<'a>(html: &'a str, start: &'a str, end: &'a str) -> Vec<&'a str> {
    let parts = html.split(start).skip(1);
    parts
        .map(|part| part.split(end).next().unwrap_or_default())
        .collect()
}

/// Returns the values of an attribute.
fn attribute<'a>(html: &'a str, name: &str) -> Vec<&'a str> {
    let start = format!(" {name}=\"");
    let parts = html.split(start.as_str()).skip(1);
    parts
        .map(|part| part.split('"').next().unwrap_or_default())
        .collect()
}

/// Returns what a reader sees of a part of the page: one line for each block.
fn seen(html: &str) -> String {
    let mut text = String::new();
    for part in html.split('<').skip(1) {
        let (tag, words) = part.split_once('>').unwrap_or_default();
        let name = tag.split(' ').next().unwrap_or_default();
        if ["li", "p", "h2", "h3", "tr", "tbody"].contains(&name) {
            text.push('\n');
        }
        if ["td", "dd"].contains(&name) {
            text.push_str(" | ");
        }
        text.push_str(words);
    }
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| format!("{line}\n")).collect()
}

/// Checks what holds for every page.
fn check(view: &View) -> String {
    let html = render(view);
    let body = between(&html, "<body>", "<script>").concat();
    let ids = attribute(&body, "id");
    let targets: HashSet<&str> = ids.iter().copied().collect();
    assert_eq!(targets.len(), ids.len(), "an id is there twice: {ids:?}");
    let links = attribute(&body, "href").into_iter();
    for target in links.filter(|target| *target != "?" && !target.starts_with("?switch=")) {
        let target = target.strip_prefix('#').expect("links stay on the page");
        assert!(targets.contains(target), "{target} is nowhere");
    }
    for tag in between(&body, "<", ">") {
        let attributes = tag.split('"').step_by(2);
        let mut names = attributes.flat_map(|part| part.split(' '));
        let forbidden = |name: &str| name.starts_with("style=") || name.starts_with("on");
        assert!(!names.any(forbidden), "the policy forbids this: {tag}");
    }
    for (tag, count) in [("<style", 1), ("<script", 1), ("<img", 0), ("<main", 1)] {
        assert_eq!(html.matches(tag).count(), count, "{tag}");
    }
    html
}

#[test]
fn trace_takes_the_place_of_the_form_and_stays_text() {
    let typed = "\"><script>x";
    let mut analysis = ic_paths::analysis::Analysis::default();
    let query = crate::TraceQuery {
        from: typed.to_owned(),
        to: "az2".to_owned(),
        switch: None,
        result: analysis.trace(0, typed, "az2"),
    };
    for view in [ic_view::examples::healthy(), View::default()] {
        let page = crate::with_trace(&crate::render(&view), &query);
        assert_eq!(page.matches("id=\"trace\"").count(), 1);
        assert!(page.contains("value=\"az2\"") && page.contains("is not an address"));
        assert!(!page.contains(typed));
    }
}

#[test]
fn each_of_many_switches_leads_to_its_view_and_back() {
    let mut view = examples::crowded(3, 40);
    let html = check(&view);
    for switch in &view.switches {
        assert!(
            html.contains(&format!("href=\"?switch={}\"", switch.name)),
            "{}",
            switch.name
        );
    }
    assert!(!html.contains("Show all"));

    let switch = "a&b \"><script>".to_owned();
    let link = selection::link(&switch).into_string();
    assert_eq!(
        attribute(&link, "href"),
        ["?switch=a%26b+%22%3E%3Cscript%3E"]
    );
    view.selection = Some(ic_view::view::Selection {
        switch,
        unknown: None,
        other_findings: 2,
    });
    let shown = seen(&check(&view));
    assert!(
        shown.contains("2 findings are about others. Show all"),
        "{shown}"
    );
}

#[test]
fn what_is_pending_or_unknown_is_neither_green_nor_red() {
    let mut view = healthy();
    view.pending = findings().findings;
    let html = check(&view);
    let listed = seen(&between(&html, "id=\"pending\"", "</section>").concat());
    assert!(
        listed.contains(&view.pending[0].what.to_string()),
        "{listed}"
    );
    assert!(!html.contains("<svg class=\"ok\"") && check(&healthy()).contains("<svg class=\"ok\""));

    let query = TraceQuery {
        from: "az1".to_owned(),
        to: "az2".to_owned(),
        switch: None,
        result: Ok(ic_view::view::Trace::default()),
    };
    assert!(with_trace(&html, &query).contains("warn\"></h3>"));
}

#[test]
fn title_is_the_verdict_and_findings_are_in_order() {
    let views = examples::all().into_iter().map(|(_, view)| view);
    for view in views.chain([View::default()]) {
        let html = check(&view);
        let verdict = view.verdict.text.to_string().replace('\'', "&#39;");
        let title = between(&html, "<title>", "</title>")
            .concat()
            .replace('\'', "&#39;");
        assert_eq!(title, verdict);
        let keys: Vec<&str> = view
            .findings
            .iter()
            .take(marks::MAX_LISTED)
            .map(|finding| finding.key.as_str())
            .collect();
        let listed = between(&html, "<ol><li id=", "</ol>").concat();
        let listed = format!(" id={listed}");
        assert_eq!(attribute(&listed, "id"), keys);
    }
}

#[test]
fn numbers_stand_at_what_findings_are_about() {
    let html = check(&findings());
    let picture = between(&html, "<figure", "</figure>").concat();
    assert_lines(
        &seen(&picture),
        "
        Who learns from whom
        Each zone is offered the subnets of all others.
        ts 169.254.100.0/24
        ts1 169.254.101.0/24
        az1
        10.16.0.0/16 on ts +1 1
        10.20.0.0/24 on ts +1
        az1-worker1 +1
        2ts .41
        ts1 .41
        az2 3
        10.17.0.0/16 on ts +1
        10.21.0.0/24 on ts +1
        two clusters
        ts .42
        ts1 .42
        az3 4
        10.18.0.0/16
        not connected for 11 min
        ts .43
        az4
        10.16.128.0/17 1
        10.24.0.0/24
        az4-worker1
        2ts .41
        az5
        10.19.0.0/16 on ts +1
        az5-worker1
        ts .45
        ts1 .45
        az6 5
        10.26.0.0/16
        no gateway
        ts .46
        1
        Traffic to 10.16.128.0/17 is sent to az4, even from az1's own subnets.
        2
        az1 and az4 cannot reach each other; other zones can reach only one of them over ts.
        3
        Traffic to az2 alternates between two clusters.
        4
        az3 neither advertises nor learns changes. The others keep its routes, so traffic may still flow.
        5
        No zone can reach az6, although all zones learn its subnet.
        Transit switch ts is protected from deletion. Transit switch ts1 is not protected from deletion.
        ",
    );
    let members = between(&html, "<table class=\"members\">", "</table>").concat();
    assert!(seen(&members).contains("192.168.65.5 6 disk full | follower | follower | 53,200"));
}

/// Compares texts without the indentation of the expected one.
fn assert_lines(found: &str, expected: &str) {
    let lines = expected
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty());
    let expected: String = lines.map(|line| format!("{line}\n")).collect();
    assert_eq!(found, expected);
}

#[test]
fn zones_of_a_large_interconnection_share_boxes() {
    let html = check(&many());
    let picture = seen(&between(&html, "<figure", "</figure>").concat());
    for line in [
        "12 zones on ts and ts1",
        "28 zones on ts",
        "az8 1 same subnet as az31",
        "az17 2 not connected for 3 h",
        "ts: 12 ports",
    ] {
        assert!(
            picture.lines().any(|other| other == line),
            "{line}\n{picture}"
        );
    }
    let details = between(&html, "id=\"zone-az8\"", "</tbody>").concat();
    let details = seen(&format!("<tr>{details}"));
    assert!(
        details.contains("70 subnets from 39 zones, among them\naz17 2\naz31 1\n"),
        "{details}"
    );
}

#[test]
fn policy_has_the_hashes_of_style_and_script() {
    let html = render(&healthy());
    for (tag, directive) in [("style", "style-src"), ("script", "script-src")] {
        let text = between(&html, &format!("<{tag}>"), &format!("</{tag}>")).concat();
        let hash = STANDARD.encode(Sha256::digest(&text));
        let rule = format!("{directive} 'sha256-{hash}';");
        assert!(
            text.len() > 1000 && content_policy().contains(&rule),
            "{rule}"
        );
    }
    assert!(content_policy().is_ascii() && !content_policy().contains("unsafe"));
}

/// Returns a view in which a text is the name of all that users can name.
fn named(name: &str) -> View {
    let owned = name.to_owned();
    let mut view = findings();
    let port = Port {
        switch: owned.clone(),
        name: owned.clone(),
        addresses: vec![owned.clone()],
        gateway: Some(owned.clone()),
    };
    let gateway = Gateway {
        tunnel_types: vec![owned.clone()],
        host: owned.clone(),
        chassis: owned.clone(),
        addresses: vec![owned.clone()],
    };
    view.zones.push(Arc::new(Zone {
        id: "5e3c91d7-5ae1-4c0f-9a57-3f0d6a1c2b44".to_owned(),
        name: owned.clone(),
        gateways: vec![gateway],
        ports: vec![port],
        subnets: vec![Subnet {
            network: owned.clone(),
            switches: vec![owned.clone()],
        }],
        subnet_count: 1,
        ..Zone::default()
    }));
    view.switches.push(Switch {
        name: owned.clone(),
        kind: owned.clone(),
        subnets: vec![owned.clone()],
        protected: None,
    });
    view.events.push(Event {
        number: 99,
        time: 0,
        subject: owned.clone(),
        what: text!("{}{:name}", name, name),
        author: Default::default(),
    });
    let mut finding = view.findings[0].clone();
    finding.key = format!("gone-{name}");
    finding.number = view.findings.len() + 1;
    finding.what = text!("{}{:name}{:code}{:address}", name, name, name, name);
    finding.subjects = vec![Subject::Zone(owned.clone()), Subject::Member(owned.clone())];
    for command in &mut finding.commands {
        (command.at, command.line) = (owned.clone(), owned.clone());
    }
    view.findings.push(finding);
    view.members[0].host = owned.clone();
    view.members[0].note = owned.clone();
    view.load[0].name = owned.clone();
    view.tunnels = examples::tunnels_down().tunnels;
    let tunnels = Arc::make_mut(view.tunnels.as_mut().expect("tunnels"));
    let path = &mut tunnels.paths[0];
    (path.from.zone, path.from.port) = (owned.clone(), owned.clone());
    (path.to.gateway, path.switch) = (owned.clone(), owned.clone());
    path.note = text!("{}{:name}", name, name);
    tunnels.zones[0].zone = owned.clone();
    tunnels.zones[0].silent_publishers = vec![owned.clone()];
    view.load[0].unit = owned;
    view
}

#[test]
fn texts_of_users_stay_text() {
    let long = "x".repeat(5000);
    for name in [
        "<script>alert(1)</script>",
        "\"><img src=x onerror=alert(1)>",
        "' onclick='alert(1)",
        "</style></title></script><main>",
        "&lt;main&gt;&#0;",
        "a\u{202e}b\u{2066}c\u{0}d\r\ne",
        "אזור-12",
        "",
        " ",
        long.as_str(),
    ] {
        let html = check(&named(name));
        assert!(
            !html.contains(['\u{202e}', '\u{2066}', '\u{0}', '\r']),
            "{name:?}"
        );
        assert!(
            !html.contains(&"x".repeat(301)) || name.len() == 5000,
            "{name:?}"
        );
    }
    let html = render(&named("a\u{202e}b"));
    assert!(html.contains("a\\u{202e}b"), "the character is visible");
    assert!(render(&named("אזור-12")).contains("<bdi>אזור-12</bdi>"));
}

#[test]
fn odd_views_are_shown() {
    let mut view = findings();
    view.time = u64::MAX;
    view.load[0].values = vec![f64::NAN, f64::INFINITY, -1.0, f64::NAN];
    view.load[1].values = vec![];
    view.databases.clear();
    assert!(check(&view).contains("standalone"));
    // Many switches: no lines, and no wrong class.
    for number in 0..200 {
        view.switches.push(Switch {
            name: format!("ts{number}"),
            ..Switch::default()
        });
    }
    let html = check(&view);
    assert!(html.contains("<ul class=\"plain\"") && !html.contains("class=\"wires"));
}

/// Returns a large interconnection: each zone advertises 200 subnets, of which the view has 20.
fn large(zones: usize) -> View {
    let template = many();
    let mut view = View {
        zones: Vec::new(),
        ..template.clone()
    };
    for number in 0..zones {
        let mut zone = Zone::clone(&template.zones[number % template.zones.len()]);
        zone.name = format!("zone-{number}");
        zone.subnets = (0..20)
            .map(|subnet| Subnet {
                network: format!("10.{}.{subnet}.0/24", number % 256),
                switches: vec!["ts".to_owned()],
            })
            .collect();
        zone.subnet_count = 200;
        view.zones.push(Arc::new(zone));
    }
    for number in 0..500 {
        let mut finding = template.findings[1].clone();
        finding.key = format!("gone-zone-{number}");
        finding.number = 4 + number;
        finding.kind = FindingKind::ZoneGone;
        finding.severity = Severity::Critical;
        finding.subjects = vec![Subject::Zone(format!("zone-{number}"))];
        view.findings.push(finding);
    }
    view
}

#[test]
fn page_of_a_large_interconnection_is_bounded() {
    let html = check(&large(1000));
    assert!(html.contains("403 more: "), "findings are bounded");
    assert!(html.len() < 2 << 20, "{} bytes", html.len());
}

#[test]
fn names_are_whole_unless_they_are_very_long() {
    let name = "staging-eu-central-cluster-07";
    let html = check(&named(name));
    assert!(html.contains(&format!(">{name}</a>")));
    let bars = between(&html, "<ul class=\"switches\"", "</ul>").concat();
    assert!(bars.contains(">staging-eu-cent…uster-07<"), "{bars}");
    assert_eq!(html.matches("…uster-07").count(), 1, "only a bar is short");

    let mut view = healthy();
    view.verdict.text = text!("{:name}", "x".repeat(300));
    assert_eq!(
        between(&render(&view), "<title>", "</title>"),
        ["x".repeat(42) + "…" + &"x".repeat(21)]
    );
}

#[test]
fn durations_and_peaks_are_shown_once() {
    let mut view = findings();
    view.pending = view.findings.clone();
    for finding in &mut view.pending {
        finding.key += "-pending";
    }
    view.load[0].values = vec![10.0];
    view.load[1].values = vec![12.0, 10.0];
    let shown = seen(&render(&view));
    assert_eq!(
        shown.matches("not been connected for 11 min\n").count(),
        2,
        "{shown}"
    );
    assert!(shown.contains("| disconnected for 11 min |"), "{shown}");
    let peak = |index: usize, value| format!("{value} {0} (peak", view.load[index].unit);
    assert!(shown.contains(&format!("{} 12 ", peak(1, 10))), "{shown}");
    assert!(!shown.contains("(peak 10 "), "{shown}");
}

#[test]
fn page_without_zones_shows_the_next_step() {
    let mut view = healthy();
    assert!(!render(&view).contains("Next, connect"));
    view.zones.clear();
    let shown = seen(&render(&view));
    assert!(shown.contains("NB_Global . name=NAME") && shown.contains("ts1 is not protected"));
}

#[test]
fn first_step_is_omitted_while_zones_are_held_or_missed() {
    let has_step = |view: &View| render(view).contains("Next, connect");
    assert!(has_step(&examples::cloud_members()), "another warning");
    let mut view = examples::held();
    let held = std::mem::take(&mut view.findings);
    assert!(!has_step(&view), "no finding yet");
    // An earlier server has only these signs.
    view.awaits_zones = false;
    assert!(has_step(&view));
    for kind in [FindingKind::EmptyDatabase, FindingKind::StaleData] {
        let mut finding = held[0].clone();
        finding.kind = kind;
        let mut views = [(); 4].map(|()| view.clone());
        views[0].findings.push(finding.clone());
        views[1].pending.push(finding.clone());
        views[2].accepted.push(Acceptance {
            finding: Some(finding),
            ..Acceptance::default()
        });
        views[3].missing_switches.push("ts".to_owned());
        assert_eq!(views.each_ref().map(has_step), [false; 4], "{kind:?}");
    }
}

#[test]
fn what_would_mislead_is_omitted() {
    let shown = |view: View| seen(&between(&check(&view), "<body>", "<script>").concat());
    let joining = shown(examples::joining());
    assert!(
        !joining.contains("uorum") && !joining.contains("standalone"),
        "{joining}"
    );
    assert!(shown(no_quorum()).contains("lost, 1 of 3 members"));
    assert!(!shown(no_quorum()).contains("doctor accept"));
    assert!(shown(findings()).contains("doctor accept gone-az3"));
    let large = shown(examples::five_hundred());
    assert!(large.contains("500 zones on ts1") && !large.contains("500 more"));
    assert!(
        shown(self::large(1000)).contains(" more\nts: "),
        "tiles are counted"
    );
}

#[test]
fn card_says_what_its_zone_learns_unless_that_is_everything() {
    let learns = |view: View| -> Vec<String> {
        let html = render(&view);
        let lists = between(&html, "<ul class=\"learns\">", "</ul>");
        lists.into_iter().map(seen).collect()
    };
    assert!(learns(healthy()).is_empty() && learns(examples::four_zones()).is_empty());
    assert_lines(
        &learns(examples::partly_ipv4())[0],
        "learns from
        prod-eu-west-2
        prod-us-east-1
        staging: only 10.19.0.0/16",
    );
}

/// Returns what a reader sees of the section about tunnels.
fn tunnels_seen(view: &View) -> String {
    seen(&between(&check(view), "id=\"tunnels\"", "</section>").concat())
}

#[test]
fn pairs_are_listed_with_the_worst_first() {
    assert_lines(
        &tunnels_seen(&examples::tunnels_down()),
        "
        Tunnels
        6 of 8 paths were tested: 2 are down. An echo ends at the far router, so the way on to the pods is not tested.
        BetweenAndSwitchStateLossRound tripLargest packetAge
        az1 az1-worker1 | az3 az3-worker1 | ts | down from az1 | 100% |  |  | 1 s
        | no answer, and az3-worker1 does not answer a plain ping
        az2 az2-worker1 | az3 az3-worker1 | ts | down from az2 | 100% |  |  | 2 s
        | no answer, and az3-worker1 does not answer a plain ping
        az1 az1-worker1 | az2 az2-worker1 | ts | up | 0% | 6.4 ms | 1442 | 2 s
        az1 az1-worker1 | az2 az2-worker1 | ts1 | up | 0% | 6.4 ms | 1442 | 2 s
        2 paths not shown: 2 not tested.
        Stopped publishing: az3-worker1 in az3.
        Publishing: az1-worker1 in az1, az1-worker2 in az1, az2-worker1 in az2.
        ",
    );
    let large = tunnels_seen(&examples::tunnels_five_hundred());
    assert_eq!(large.matches("| down from ").count(), 28);
    let rest = "249,472 paths not shown: 471 down, 499 not tested and 248,502 up.";
    assert!(
        large.contains(rest) && large.contains(" +487.\n"),
        "{large}"
    );
}

#[test]
fn other_gateways_are_listed_with_the_worst_first_and_never_called_ready() {
    let seen = tunnels_seen(&examples::standbys());
    let places = ["| cut off |", "| not tested |", "| reachable |"].map(|it| seen.find(it));
    assert!(places[0].is_some() && places.is_sorted(), "{seen}");
    assert!(!seen.contains("ready"), "{seen}");
    let many = tunnels_seen(&examples::standbys_many());
    assert!(
        many.contains("24 gateways not shown: 24 reachable."),
        "{many}"
    );
    assert!(!tunnels_seen(&examples::tunnels_up()).contains("Other gateways"));
    let page = render(&examples::standbys());
    assert!(page.contains("12 up; a gateway is cut off"));
    assert_eq!(page.matches("(a gateway is cut off)").count(), 1);
}

#[test]
fn path_without_a_result_is_neither_up_nor_down() {
    let html = check(&examples::tunnels_impaired());
    for state in ["inconclusive", "not tested"] {
        let cell = format!("<span class=\"soft\">{state}</span>");
        assert!(html.contains(&cell), "{state}");
    }
    let one_sided = tunnels_seen(&examples::tunnels_one_sided());
    assert!(one_sided.contains("| up from az1 |") && !one_sided.contains("| up |"));
    assert!(one_sided.contains("No publisher: az2, az3."), "{one_sided}");
}

#[test]
fn dead_path_is_marked_while_its_finding_is_pending() {
    let part = |view: &View, start, end| between(&check(view), start, end).concat();
    let mut view = examples::tunnels_pending();
    let card = part(&view, "id=\"card-zone-az3\"", "</figure>");
    assert!(seen(&card).starts_with("az3 ?\n10.18.0.0/16\ntunnel down\n"));
    assert!(card.contains("class=\"port i0 off crit\""), "{card}");
    assert!(seen(&part(&view, "id=\"zone-az3\"", "</tr>")).contains("az3-worker1 tunnel down"));
    let fact = "<a class=\"crit\" href=\"#tunnels\">2 down, 2 not tested and 4 up</a>";
    assert!(check(&view).contains(fact));
    let tiles = part(&examples::tunnels_five_hundred(), "<figure", "</figure>");
    assert!(seen(&tiles).contains("cluster-3 ? tunnel down\n499 more"));

    // An accepted fault is still in the table, but marks nothing.
    view.pending.clear();
    let top = part(&view, "<main", "id=\"tunnels\"");
    assert!(!top.contains("tunnel down") && !top.contains(fact) && !top.contains("off crit"));
    assert!(tunnels_seen(&view).contains("down from az1"));
}

#[test]
fn page_says_how_to_publish_only_if_there_is_a_tunnel_and_no_publisher() {
    let says = |view: &View| check(view).contains("--publish");
    let mut view = healthy();
    assert!(says(&view) && !check(&view).contains("#tunnels"));
    assert!(!says(&examples::tunnels_one_sided()));
    for zone in &mut view.zones[1..] {
        // As with a transit router.
        let ports = &mut Arc::make_mut(zone).ports;
        ports.iter_mut().for_each(|port| port.gateway = None);
    }
    assert!(says(&view));
    for zone in &mut view.zones[1..] {
        Arc::make_mut(zone).gateways.clear();
    }
    assert!(!says(&view));
}

#[test]
fn tick_needs_each_zone_to_be_known_as_connected() {
    let has_tick = |view: &View| check(view).contains("<svg class=\"ok\"");
    let mut view = healthy();
    assert!(has_tick(&view));
    for connection in [Connection::Unknown, Connection::Gone { since: view.time }] {
        Arc::make_mut(&mut view.zones[1]).connection = connection;
        assert!(!has_tick(&view) && check(&view).contains("<svg class=\"soft\""));
    }
}

#[test]
fn zone_that_is_only_counted_says_so() {
    let mut view = healthy();
    assert!(!check(&view).contains("(by count)"));
    Arc::make_mut(&mut view.zones[1]).evidence = Some(Evidence::Count);
    assert_eq!(check(&view).matches("(by count)").count(), 1);
}

#[test]
fn effect_is_given_once_whatever_the_finding_is_about() {
    let mut view = findings();
    view.findings[0].effect = "It hurts.".into();
    let zone = Subject::Zone(view.zones[0].name.clone());
    for subjects in [vec![zone], vec![Subject::Member("a".into())], Vec::new()] {
        view.findings[0].subjects = subjects;
        assert_eq!(check(&view).matches("It hurts.").count(), 1);
    }
}

#[test]
fn tunnel_that_is_down_is_marked_in_a_trace() {
    let marks = |state| {
        let mut trace = examples::trace();
        let leg = &mut trace.ways[0].legs[0];
        leg.links[0].kind = LinkKind::Tunnel;
        leg.links.truncate(1);
        leg.tunnel_state = Some(state);
        let query = TraceQuery {
            from: String::new(),
            to: String::new(),
            switch: Default::default(),
            result: Ok(trace),
        };
        let page = with_trace(&render(&healthy()), &query);
        page.matches("dead\"><dt>").count()
    };
    assert_eq!([PathState::Up, PathState::Down].map(marks), [0, 1]);
}
