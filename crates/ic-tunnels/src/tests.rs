//! Runs the scripts in `testdata`. Their lines describe the rows and the network, and `show` lets all publishers send
//! what they would measure.
//!
//! Zone N has the gateways gwN and gwNb. A rule is `WORD FROM TO`, with zone numbers or `*`, and applies to the paths
//! from FROM to TO, or with `both` also back.

use std::time::Duration;

use ic_rows::row::Row;
use ic_view::finding::{Issue, MAX_SENTENCES};
use ic_view::view::{
    Answer, Figures, FindingKind, Leg, Link, LinkKind, PathCounts, PathState, Subject, Timestamp,
    Trace, Way,
};
use ic_zones::interconnection::Interconnection;
use ovsdb_testkit::{Line, check_directory};

use crate::causes::{Bypass, Cause};
use crate::layout::Layout;
use crate::publication::{Batch, INTERVAL, MAX_LISTED, PathResult, Publication};
use crate::store::Store;

#[derive(Default)]
struct Scene {
    zones: u64,
    switches: u64,
    /// Whether the second gateway has the ports of every other switch.
    is_rotated: bool,
    /// The zones whose second gateway has all ports.
    moved: Vec<u64>,
    stopped: Vec<u64>,
    rules: Vec<String>,
    others: Vec<Issue>,
    store: Store,
    now: Timestamp,
}

/// Returns the tunnel address of a zone's gateways in the first or the second network.
fn address(network: u64, zone: u64) -> std::net::IpAddr {
    [10, network as u8, (zone >> 8) as u8, zone as u8].into()
}

impl Scene {
    fn gateway(&self, zone: u64, switch: u64) -> String {
        let is_second = self.moved.contains(&zone) || (self.is_rotated && switch % 2 == 1);
        format!("gw{zone}{}", if is_second { "b" } else { "" })
    }

    fn layout(&self) -> Layout {
        let mut rows = Vec::new();
        for switch in 0..self.switches {
            rows.push(Row::Datapath {
                switch: format!("ts{switch}"),
                key: 1 + switch as i64,
                is_router: false,
                owner: None,
            });
        }
        for n in 1..=self.zones {
            let zone = Some(rows.len() as u128);
            rows.push(Row::Zone {
                name: format!("az{n}"),
            });
            let tunnels = vec![rows.len() as u128, rows.len() as u128 + 1];
            rows.extend([1, 2].map(|network| Row::Tunnel {
                kind: "geneve".to_owned(),
                address: address(network, n).to_string(),
                udp_port: None,
            }));
            rows.extend(
                [format!("gw{n}"), format!("gw{n}b")].map(|host| Row::Gateway {
                    zone,
                    chassis: host.clone(),
                    host,
                    tunnels: tunnels.clone(),
                }),
            );
            rows.extend((0..self.switches).map(|switch| Row::Port {
                zone,
                name: format!("ts{switch}-az{n}"),
                switch: format!("ts{switch}"),
                kind: None,
                gateway: Some(self.gateway(n, switch)),
                address: String::new(),
                key: 1,
                router: String::new(),
            }));
        }
        Layout::new(Interconnection::of_published_ports((0..).zip(rows)))
    }

    fn result(&self, from: u64, to: u64, switch: u64) -> PathResult {
        let is =
            |word: &str, zone: u64| word == "*" || word.split(',').any(|it| it.parse() == Ok(zone));
        let applies = |line: &Line| {
            let fits = |from, to| is(line.word(1), from) && is(line.word(2), to);
            (fits(from, to) || (line.has("both") && fits(to, from)))
                && line.value("switch").is_none_or(|it| it == switch)
        };
        let rule = self
            .rules
            .iter()
            .rev()
            .map(|it| Line(it))
            .find(applies)
            .unwrap_or(Line("up"));
        let udp_port = 6081;
        let (state, cause) = match rule.word(0) {
            "dead" => (PathState::Down, Some(Cause::SilentHost { udp_port })),
            "filtered" => (PathState::Down, Some(Cause::SilentTunnel { udp_port })),
            "wrong-port" => (
                PathState::Down,
                Some(Cause::ReplyPort {
                    seen: 7000,
                    expected: udp_port,
                }),
            ),
            "checksum" => (PathState::Down, Some(Cause::WrongChecksum)),
            "hidden" => (
                PathState::Inconclusive,
                Some(Cause::Hidden {
                    by: Bypass::Offload,
                }),
            ),
            "untested" => (PathState::NotTested, None),
            "lossy" => (PathState::Loss, None),
            "narrow" => (PathState::SmallPackets, None),
            _ => (PathState::Up, None),
        };
        PathResult {
            from: format!("ts{switch}-az{from}"),
            to: format!("ts{switch}-az{to}"),
            gateway: self.gateway(to, switch),
            state,
            figures: Figures {
                loss_percent: Some(if state == PathState::Loss { 20 } else { 0 }),
                time_ms: Some(1.0),
                largest_packet: Some(if state == PathState::SmallPackets {
                    1242
                } else {
                    1442
                }),
            },
            cause,
            has_answered: state.answers() || rule.has("answered"),
            is_host_silent: rule.word(0) == "dead",
            is_lossy: state == PathState::Loss || rule.has("lossy"),
            silent_addresses: Vec::from_iter(
                rule.list("silent")
                    .into_iter()
                    .flatten()
                    .map(|it| address(it, to)),
            ),
        }
    }

    fn publication(&self, zone: u64, gateway: &str) -> Publication {
        let switches = (0..self.switches).filter(|it| self.gateway(zone, *it) == gateway);
        let paths = switches.flat_map(|switch| {
            (1..=self.zones)
                .filter(move |it| *it != zone)
                .map(move |to| self.result(zone, to, switch))
        });
        Publication::new(
            format!("az{zone}"),
            gateway.to_owned(),
            paths.collect(),
            self.zones as usize,
        )
    }

    fn step(&mut self, layout: &Layout) {
        self.now += INTERVAL.as_millis() as u64;
        for zone in (1..=self.zones).filter(|it| !self.stopped.contains(it)) {
            let mut gateways: Vec<_> = (0..self.switches)
                .map(|it| self.gateway(zone, it))
                .collect();
            gateways.sort();
            gateways.dedup();
            for gateway in gateways {
                let publication = self.publication(zone, &gateway);
                self.store
                    .publish(self.now, layout, publication)
                    .expect("a gateway");
            }
        }
        self.store.expire(self.now);
        self.store.memory = self.store.survey(self.now, layout).judge(&[], |_| false).1;
    }

    /// Restarts the server. Returns the length of what it has saved.
    fn restart(&mut self) -> usize {
        let layout = self.layout();
        let json = serde_json::to_string(&self.store.saved(self.now, &layout)).expect("JSON");
        self.store = Store::default();
        let saved = serde_json::from_str(&json).expect("what was saved");
        self.store.restore(self.now, &layout, saved);
        self.store.resume(self.now);
        json.len()
    }

    fn show(&mut self, line: Line) -> Vec<String> {
        let layout = self.layout();
        self.store.keep_rows_of(self.now, &layout);
        for _ in 0..line.value("steps").unwrap_or(8) {
            self.step(&layout);
        }
        let survey = self.store.survey(self.now, &layout);
        let view = survey.view(None);
        assert!(view.paths.len() <= 1000);
        let mut lines = vec![view.text.to_string()];
        lines.extend(
            view.pairs()
                .iter()
                .filter(|_| line.has("pairs"))
                .map(|pair| {
                    format!(
                        "{} {}: {}",
                        pair.first.from.port,
                        pair.first.to.port,
                        pair.words()
                    )
                }),
        );
        let mut issues = self.others.clone();
        let (judgement, _) = survey.judge(&issues, |_| line.has("accepted"));
        judgement.add_to(&mut issues);
        for issue in issues {
            assert!(issue.remedy.sentences() <= MAX_SENTENCES, "{issue:?}");
            assert!(
                ["other", "publishers-silent"].contains(&&*issue.key)
                    || issue.grace == Duration::from_secs(20)
            );
            let age = issue
                .since
                .filter(|_| line.has("age"))
                .map(|it| format!(" ({} s)", (self.now - it) / 1000));
            lines.push(format!(
                "{} {}: {}{}",
                issue.severity.name(),
                issue.key,
                issue.what,
                age.unwrap_or_default()
            ));
            let texts = [issue.effect, issue.evidence, issue.remedy].into_iter();
            lines.extend(
                texts
                    .filter(|it| line.has("whole") && !it.is_empty())
                    .map(|it| format!("  {it}")),
            );
        }
        lines
    }

    /// Returns what becomes of a path that the rows show from az1 to az2, on the switch with the line's number.
    fn trace(&self, line: Line) -> Vec<String> {
        let layout = self.layout();
        let survey = self.store.survey(self.now, &layout);
        let mut issues = Vec::new();
        if line.has("accepted") {
            survey.judge(&[], |_| false).0.add_to(&mut issues);
        }
        let accepted = Vec::from_iter(issues.into_iter().map(|it| it.into_finding(0)));
        let leg = Leg {
            from: "az1".to_owned(),
            to: "az2".to_owned(),
            switch: format!("ts{}", line.number(1)),
            links: vec![Link {
                kind: LinkKind::Tunnel,
                is_missing: false,
                text: "tunnel".into(),
                since: None,
            }],
            ..Leg::default()
        };
        let mut trace = Trace {
            from: leg.from.clone(),
            to: leg.to.clone(),
            ways: vec![Way {
                legs: vec![leg],
                ..Way::default()
            }],
            ..Trace::default()
        };
        trace.conclude(Answer::Path, "There is a path.".into());
        survey.explain(&mut trace, &accepted);
        let link = &trace.ways[0].legs[0].links[0];
        let lines = [trace.text.to_string(), link.text.to_string()];
        lines.into_iter().chain(trace.finding).collect()
    }

    fn handle(&mut self, line: Line) -> Vec<String> {
        let zones = || line.list("zones").unwrap_or_default();
        match line.word(0) {
            "rows" => {
                *self = Scene {
                    zones: line.number(1),
                    switches: line.value("switches").unwrap_or(1),
                    is_rotated: line.has("rotated"),
                    ..Scene::default()
                }
            }
            "show" => return self.show(line),
            "trace" => return self.trace(line),
            "stop" => self.stopped = zones(),
            "move" => self.moved = zones(),
            "zones" => self.zones = line.number(1),
            "restart" => _ = self.restart(),
            "repair" => self.rules.clear(),
            "finding" => {
                let (zone, switch) = (line.word(2).to_owned(), "ts0".to_owned());
                let (kind, subject) = match line.word(1) {
                    "address_twice" => (FindingKind::AddressTwice, Subject::Port { zone, switch }),
                    "zone_twice" => (FindingKind::ZoneTwice, Subject::Zone(zone)),
                    _ => (FindingKind::ZoneGone, Subject::Zone(zone)),
                };
                let mut issue =
                    Issue::critical(kind, "other".to_owned(), kind.name().into(), "".into());
                issue.subjects = vec![subject];
                self.others = vec![issue];
            }
            _ => self.rules.push(line.0.to_owned()),
        }
        Vec::new()
    }
}

#[test]
fn scripts() {
    let mut scene = Scene::default();
    check_directory(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata"), |line| {
        scene.handle(line)
    });
}

fn scene(zones: u64) -> (Scene, Layout) {
    let scene = Scene {
        zones,
        switches: 1,
        ..Scene::default()
    };
    let layout = scene.layout();
    (scene, layout)
}

#[test]
fn only_names_of_the_rows_and_possible_numbers_are_taken() {
    let (mut scene, layout) = scene(3);
    let own = scene.publication(1, "gw1");
    for (zone, gateway) in [("az1", "gw2"), ("az9", "gw1"), ("az1", "<b>")] {
        let (zone, gateway) = (zone.to_owned(), gateway.to_owned());
        assert!(
            scene
                .store
                .publish(
                    1,
                    &layout,
                    Publication {
                        zone,
                        gateway,
                        ..own.clone()
                    }
                )
                .is_err()
        );
    }
    assert!(!scene.store.has_results(1));

    let figures = Figures {
        loss_percent: Some(101),
        time_ms: Some(-1.0),
        largest_packet: None,
    };
    let valid = PathResult {
        figures,
        ..scene.result(1, 2, 0)
    };
    let paths = vec![
        valid.clone(),
        valid.clone(),
        scene.result(2, 3, 0),
        scene.result(1, 1, 0),
        PathResult {
            to: "<b>".to_owned(),
            ..valid.clone()
        },
        PathResult {
            gateway: "gw3b".to_owned(),
            ..scene.result(1, 3, 0)
        },
    ];
    let unlisted = PathCounts {
        down: usize::MAX,
        up: usize::MAX,
        ..PathCounts::default()
    };
    scene
        .store
        .publish(
            1,
            &layout,
            Publication {
                paths,
                unlisted,
                ..own
            },
        )
        .expect("a gateway");
    let view = scene.store.survey(1, &layout).view(None);
    assert_eq!(
        view.counts,
        PathCounts {
            up: 1,
            not_tested: 5,
            ..PathCounts::default()
        }
    );
    assert_eq!(
        Vec::from_iter(view.paths.iter().map(|it| (&*it.to.zone, it.figures))),
        [("az2", Figures::default())]
    );
    assert_eq!(
        scene.store.batch(1, &layout, 0).publications[0]
            .1
            .paths
            .len(),
        1
    );
}

#[test]
fn list_is_bounded_and_begins_with_what_has_failed() {
    let (mut scene, _) = scene(300);
    assert_eq!(scene.publication(1, "gw1").paths.len(), 6);
    scene.rules = vec!["filtered 1 *".to_owned(), "lossy 1 299".to_owned()];
    let publication = scene.publication(1, "gw1");
    assert_eq!(
        (publication.paths.len(), publication.counts().down),
        (21, 298)
    );
    assert_eq!(publication.paths[0].to, "ts0-az299");
    scene.rules = vec!["filtered 1 * answered".to_owned()];
    assert_eq!(scene.publication(1, "gw1").paths.len(), MAX_LISTED);

    let long = PathResult {
        to: "x".repeat(5000),
        ..PathResult::default()
    };
    let publication = Publication::new(String::new(), String::new(), vec![long; 50], 2);
    assert!(serde_json::to_string(&publication).expect("JSON").len() < 64 << 10);
    assert_eq!(publication.counts().total(), 50);
}

#[test]
fn tenants_of_one_tunnel_do_not_push_another_off_the_list() {
    let (mut scene, _) = scene(3);
    scene.switches = 500;
    scene.rules = vec![
        "filtered 1 2 answered".to_owned(),
        "lossy 1 3 switch=400".to_owned(),
    ];
    let listed = scene.publication(1, "gw1").paths;
    assert!(listed.iter().any(|it| it.state == PathState::Loss));
}

#[test]
fn tenant_whose_path_is_only_counted_has_the_fault_of_its_tunnel() {
    let (mut scene, _) = scene(3);
    scene.switches = 150;
    scene.rules = vec!["filtered 1 2 both answered".to_owned()];
    let layout = scene.layout();
    scene.step(&layout);
    let survey = scene.store.survey(scene.now, &layout);
    let view = survey.view_of_switch("ts149");
    assert_eq!(view.counts.down, 2);
    assert_eq!(
        (&*view.paths[0].switch, view.paths[0].state),
        ("ts149", PathState::Down)
    );
    let failing = Vec::from_iter(survey.failing().copied());
    assert!(survey.switches_of(&failing).any(|it| it == "ts149"));
}

#[test]
fn members_get_each_publication_once_with_its_age_and_in_bounded_batches() {
    let (mut scene, layout) = scene(300);
    scene.rules = vec!["filtered * * answered".to_owned()];
    scene.step(&layout);
    let (mut other, mut after, mut batches) = (Store::default(), u64::MAX, 0);
    loop {
        let json = serde_json::to_string(&scene.store.batch(scene.now + 1000, &layout, after))
            .expect("JSON");
        assert!(json.len() < 5 << 20);
        let batch: Batch = serde_json::from_str(&json).expect("a batch");
        if batch.publications.is_empty() {
            break;
        }
        (after, batches) = (batch.last, batches + 1);
        other.take_batch(50_000, &layout, batch);
    }
    assert_eq!(batches, 4);
    assert_eq!(
        other.survey(50_000, &layout).view(None).counts.down,
        300 * 299
    );
    assert!(
        other.batch(50_000, &layout, 0).publications.is_empty(),
        "nothing is passed on twice"
    );
    assert!(other.has_results(63_999) && !other.has_results(64_000));

    // The gateways whose results do not fit are still known to publish.
    other.take_batch(70_000, &layout, scene.store.batch(scene.now, &layout, 0));
    let zones = other.survey(70_000, &layout).view(None).zones;
    assert!(zones.iter().all(|it| it.publishers.len() == 1));
}

#[test]
fn saved_state_is_bounded_and_keeps_each_finding() {
    let (mut scene, layout) = scene(150);
    let dead = Vec::from_iter((101..=150).map(|it| it.to_string())).join(",");
    scene.rules = vec![format!("dead * {dead} answered")];
    scene.stopped = Vec::from_iter(101..=150);
    let publications = (1..=100).map(|it| scene.publication(it, &format!("gw{it}")));
    let publications = Vec::from_iter(publications);
    for now in [1_000, 11_000, 21_000] {
        for publication in publications.clone() {
            let taken = scene.store.publish(now, &layout, publication);
            taken.expect("a gateway");
        }
        scene.now = now;
        scene.store.memory = scene.store.survey(now, &layout).judge(&[], |_| false).1;
    }
    assert!(scene.restart() < 1_300_000);
    let mut issues = Vec::new();
    let (judgement, _) = scene.store.survey(60_000, &layout).judge(&[], |_| false);
    judgement.add_to(&mut issues);
    assert_eq!(issues.len(), 50);
    assert!(issues.iter().all(|it| it.key.starts_with("gateway-down-")));
}
