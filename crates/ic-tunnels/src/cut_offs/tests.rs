//! Runs the scripts in `testdata`, in which publishers exchange marked packets through a model of the network.
//!
//! Zone N has the gateways Na, which is active, and Nb. A pattern is a list of beginnings of such names, or `*`.
//! `block FROM TO` drops what is sent between them, or with `standbys` only what no path measures. `run SECONDS` prints
//! how the findings change, and `show` the other gateways. In `rows`, the zones of `transit` have a transit router in place
//! of the switch, those of `both` beside it, and those of `vm` a VM in place of their router.

use std::collections::HashMap;

use ic_rows::row::Row;
use ic_rows::switches::ROUTER_PORT;
use ic_view::acceptance::StoredAcceptance;
use ic_view::finding::{Issue, MAX_SENTENCES, fingerprint};
use ic_view::view::{FindingKind, PathState, Reach, Severity, Timestamp};
use ic_zones::interconnection::Interconnection;
use ovsdb_testkit::{Line, check_directory};

use crate::causes::Bypass;
use crate::layout::Layout;
use crate::pairs::{Hearing, MAX_PEERS, PeerReport, UNHEARD_AFTER};
use crate::publication::{PathResult, Publication};
use crate::store::Store;

#[derive(Default)]
struct Scene {
    /// The line that describes the rows.
    rows: String,
    blocks: Vec<String>,
    /// The patterns of the gateways whose publisher is stopped, cannot read Open vSwitch, or sees offload.
    publishers: HashMap<String, String>,
    /// Since when each gateway has been sending to a peer, and when it has last heard it.
    sending: HashMap<(String, String), Timestamp>,
    heard: HashMap<(String, String), Timestamp>,
    store: Store,
    now: Timestamp,
    issues: Vec<Issue>,
    /// The saved states that a restart takes up: its own, and then that of a member that has kept running.
    files: Vec<String>,
    accepted: Vec<StoredAcceptance>,
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern
        .split(',')
        .any(|it| it == "*" || name.starts_with(it))
}

fn layout(line: Line) -> Layout {
    let has = |list: &str, zone| line.list(list).is_some_and(|it| it.contains(&zone));
    let switches = if line.has("rotated") { 2 } else { 1 };
    let mut rows = Vec::from_iter((0..=switches).map(|switch| Row::Datapath {
        switch: format!("ts{switch}"),
        key: 1 + switch,
        is_router: false,
        owner: None,
    }));
    for n in 1..=line.number(1) {
        let zone = Some(rows.len() as u128);
        rows.push(Row::Zone {
            name: format!("az{n}"),
        });
        for letter in ["a", "b"].iter().take(if has("single", n) { 1 } else { 2 }) {
            rows.push(Row::Gateway {
                zone,
                chassis: format!("{n}{letter}"),
                host: format!("{n}{letter}"),
                tunnels: Vec::new(),
            });
        }
        if has("transit", n) || has("both", n) {
            rows.push(Row::Port {
                zone,
                name: format!("tr-az{n}"),
                switch: "tr".to_owned(),
                kind: Some(ROUTER_PORT.to_owned()),
                gateway: None,
                address: "02:00:00:00:00:01".to_owned(),
                key: 1,
                router: String::new(),
            });
        }
        for switch in (0..switches).filter(|_| !has("transit", n)) {
            let letter = if has("moved", n) || switch == 1 {
                "b"
            } else {
                "a"
            };
            let switch = if has("apart", n) { switches } else { switch };
            rows.push(Row::Port {
                zone,
                name: format!("ts{switch}-az{n}"),
                switch: format!("ts{switch}"),
                kind: (has("vm", n) || has("everywhere", n))
                    .then(|| "transit-switch-port".to_owned()),
                gateway: (!has("everywhere", n)).then(|| format!("{n}{letter}")),
                address: "02:00:00:00:00:01 169.254.0.1/16".to_owned(),
                key: 1,
                router: String::new(),
            });
        }
    }
    Layout::new(Interconnection::of_published_ports((0..).zip(rows)))
}

impl Scene {
    fn is(&self, kind: &str, name: &str) -> bool {
        self.publishers
            .get(kind)
            .is_some_and(|it| matches(it, name))
    }

    fn is_blocked(&self, from: &str, to: &str, is_measured: bool) -> bool {
        self.blocks.iter().map(|it| Line(it)).any(|line| {
            let fits = |from, to| matches(line.word(1), from) && matches(line.word(2), to);
            (fits(from, to) || (line.has("both") && fits(to, from)))
                && !(is_measured && line.has("standbys"))
        })
    }

    fn exchange(&mut self, layout: &Layout) {
        for from in 0..layout.of_gateway.len() {
            for to in layout
                .pairs
                .peers(from)
                .places
                .iter()
                .map(|it| *it as usize)
            {
                let (near, far) = (&layout.gateway(from).chassis, &layout.gateway(to).chassis);
                let names = (near.clone(), far.clone());
                let is_quiet = ["stop", "old", "offload"]
                    .iter()
                    .any(|it| self.is(it, near));
                if is_quiet || layout.pairs.is_measured(from, to) {
                    self.sending.remove(&names);
                    self.heard.remove(&names);
                    continue;
                }
                self.sending.entry(names).or_insert(self.now);
                let has_turn =
                    (self.now / 1000 + 3 * from as u64 + 7 * to as u64).is_multiple_of(10);
                if has_turn && !self.is_blocked(near, far, false) {
                    self.heard.insert((far.clone(), near.clone()), self.now);
                }
            }
        }
    }

    fn publication(&self, layout: &Layout, gateway: usize) -> Publication {
        let (zone, name) = (
            &layout.gateway(gateway).zone,
            &layout.gateway(gateway).chassis,
        );
        let mut paths = Vec::new();
        for from in layout.of_gateway[gateway].iter().copied() {
            for to in (0..layout.ends.len()).filter(|it| layout.is_path(from, *it)) {
                let far = layout.host(to);
                let is_down = self.is_blocked(name, far, true) || self.is_blocked(far, name, true);
                paths.push(PathResult {
                    from: layout.port(from).name.clone(),
                    to: layout.port(to).name.clone(),
                    gateway: far.to_owned(),
                    state: if is_down {
                        PathState::Down
                    } else {
                        PathState::Up
                    },
                    ..PathResult::default()
                });
            }
        }
        let is_recent = |time: &Timestamp| self.now - time < UNHEARD_AFTER;
        let peers = layout.pairs.peers(gateway);
        let hearings = peers.places.iter().map(|peer| {
            let names = (name.clone(), layout.gateway(*peer as usize).chassis.clone());
            let is_heard = self.heard.get(&names).is_some_and(is_recent);
            match (self.sending.get(&names).map(is_recent), is_heard) {
                (None, _) => Hearing::Untested,
                (Some(true), false) => Hearing::Starting,
                (Some(true), true) => Hearing::HeardEarly,
                (Some(false), true) => Hearing::Heard,
                (Some(false), false) => Hearing::Unheard,
            }
        });
        let mut publication =
            Publication::new(zone.clone(), name.clone(), paths, layout.of_zone.len());
        if !self.is("old", name) {
            publication.port_mtu = Some(1400);
            if self.is("offload", name) {
                publication.bypass = Some(Bypass::Offload);
            } else {
                publication.peers = Some(PeerReport::new(peers.digest, hearings));
            }
        }
        publication
    }

    fn step(&mut self, layout: &Layout) {
        self.now += 1000;
        self.exchange(layout);
        for gateway in 0..layout.of_gateway.len() {
            let has_turn = (self.now / 1000 + gateway as u64).is_multiple_of(3);
            if has_turn && !self.is("stop", &layout.gateway(gateway).chassis) {
                let publication = self.publication(layout, gateway);
                self.store
                    .publish(self.now, layout, publication)
                    .expect("a gateway");
            }
        }
        self.store.expire(self.now);
        self.issues.clear();
        let survey = self.store.survey(self.now, layout);
        let (judgement, memory) = survey.judge(&[], |_| false);
        judgement.add_to(&mut self.issues);
        self.store.memory = memory;
        self.issues
            .retain(|it| it.kind == FindingKind::GatewayCutOff);
    }

    fn sentences(&self) -> Vec<String> {
        let sentences = self.issues.iter().map(|issue| {
            assert!(
                issue.severity == Severity::Warning && issue.remedy.sentences() <= MAX_SENTENCES
            );
            if self
                .accepted
                .iter()
                .any(|it| it.covers(&issue.clone().into_finding(0)))
            {
                return format!("{}: accepted", issue.key);
            }
            let what = issue.what.to_string();
            match what.split_once(" (last measured") {
                Some((what, _)) => format!("{}: {what} (not measured)", issue.key),
                None => format!("{}: {what}", issue.key),
            }
        });
        sentences.collect()
    }

    fn run(&mut self, line: Line) -> Vec<String> {
        let (layout, mut lines) = (layout(Line(&self.rows)), Vec::new());
        for second in 1..=line.number(1) {
            let before = self.sentences();
            self.step(&layout);
            let now = self.sentences();
            if now.is_empty() && !before.is_empty() {
                lines.push(format!("{second} s: no finding"));
            } else if now != before {
                lines.extend(now.iter().map(|it| format!("{second} s: {it}")));
            }
        }
        lines
    }

    fn show(&self, line: Line) -> Vec<String> {
        let layout = layout(Line(&self.rows));
        let view = self.store.survey(self.now, &layout).view(None);
        let gateways = view
            .other_gateways()
            .map(|(_, it)| format!("{} {}: {}", it.gateway, it.state.words(), it.note));
        let issues = self.issues.iter().filter(|_| line.has("whole"));
        let texts = issues.flat_map(|it| [&it.effect, &it.evidence]);
        let sentence = (!view.without_path.is_empty() || view.counts.total() == 0)
            .then(|| view.text.to_string());
        let texts = texts.map(ToString::to_string);
        sentence.into_iter().chain(gateways).chain(texts).collect()
    }

    fn handle(&mut self, line: Line) -> Vec<String> {
        match line.word(0) {
            "rows" => {
                *self = Scene::default();
                self.rows = line.0.to_owned();
                self.now = 1_000_000;
            }
            "change" => self.rows = line.0.to_owned(),
            "block" => self.blocks.push(line.0.to_owned()),
            "repair" => self.blocks.clear(),
            "start" => self.publishers.clear(),
            "save" => {
                let saved = self.store.saved(self.now, &layout(Line(&self.rows)));
                self.files
                    .push(serde_json::to_string(&saved).expect("JSON"));
            }
            "restart" => {
                self.store = Store::default();
                for file in self.files.drain(..) {
                    let saved = serde_json::from_str(&file).expect("a saved state");
                    self.store
                        .restore(self.now, &layout(Line(&self.rows)), saved);
                }
            }
            "accept" => {
                self.accepted = self
                    .issues
                    .iter()
                    .map(|it| StoredAcceptance {
                        fingerprint: fingerprint(it),
                        ..StoredAcceptance::default()
                    })
                    .collect()
            }
            "run" => return self.run(line),
            "show" => return self.show(line),
            kind => {
                assert!(["stop", "old", "offload"].contains(&kind), "{kind}");
                self.publishers
                    .insert(kind.to_owned(), line.word(1).to_owned());
            }
        }
        Vec::new()
    }
}

#[test]
fn scripts() {
    let mut scene = Scene::default();
    check_directory(
        concat!(env!("CARGO_MANIFEST_DIR"), "/src/cut_offs/testdata"),
        |line| scene.handle(line),
    );
}

#[test]
fn peers_are_bounded_and_mostly_choose_each_other() {
    let all = layout(Line("rows 101"));
    assert!(
        (0..202)
            .all(|it| all.pairs.peers(it).places.len() == MAX_PEERS
                && !all.pairs.peers(it).is_capped)
    );
    let pairs = layout(Line("rows 1000")).pairs;
    for gateway in (0..2000).step_by(37) {
        let peers = pairs.peers(gateway);
        assert!(peers.places.len() == MAX_PEERS && peers.is_capped);
        let mutual = peers
            .places
            .iter()
            .filter(|it| pairs.peers(**it as usize).find(gateway).is_some());
        assert!(mutual.count() >= MAX_PEERS - 2);
    }
}

#[test]
fn measured_pair_that_cannot_fail_over_takes_no_place_among_the_peers() {
    let peers = |rows| layout(Line(rows)).pairs.peers(0).places.clone();
    assert_eq!(peers("rows 3 single=1,2"), [2, 3]);
    assert_eq!(peers("rows 3 single=1,2 both=1,2"), [2, 3]);
    assert_eq!(peers("rows 3 single=1,2 vm=2"), [1, 2, 3]);
}

#[test]
fn spokes_with_more_dead_paths_than_they_list_give_no_warning() {
    let mut scene = Scene::default();
    for line in ["rows 48", "block 2,3,4,5,6,7,8,9 2,3,4,5,6,7,8,9"] {
        scene.handle(Line(line));
    }
    assert_eq!(scene.handle(Line("run 70")), [""; 0]);
}

#[test]
fn report_about_other_rows_or_too_many_peers_says_nothing() {
    let layout = layout(Line("rows 2"));
    let digest = |gateway| layout.pairs.peers(gateway).digest;
    for (shift, heard, expected) in [
        (0, "hh".to_owned(), Reach::Reachable),
        (1, "hh".to_owned(), Reach::NotTested),
        (0, "h".repeat(MAX_PEERS + 1), Reach::NotTested),
        (0, "é".to_owned(), Reach::NotTested),
        (0, String::new(), Reach::NotTested),
    ] {
        let mut store = Store::default();
        for gateway in 0..4 {
            let publication = Publication {
                zone: layout.gateway(gateway).zone.clone(),
                gateway: layout.gateway(gateway).chassis.clone(),
                peers: Some(PeerReport {
                    digest: digest(gateway) ^ shift,
                    heard: heard.clone(),
                }),
                ..Publication::default()
            };
            store.publish(1, &layout, publication).expect("a gateway");
        }
        let view = store.survey(1, &layout).view(None);
        assert_eq!(
            Vec::from_iter(view.other_gateways().map(|it| it.1.state)),
            [expected; 2]
        );
    }
}
