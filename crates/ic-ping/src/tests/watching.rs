//! Runs the scripts in `testdata/watching`. `start` makes a publisher on az1a. Each `run SECONDS` plays rounds with the
//! faults of its line, and prints the changes of the first path's state, and what was sent. `count SECONDS` prints
//! those of all paths instead. `only=N` limits the faults to `tsN`, and `queue=N` drops a round's packets after the Nth.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::time::Duration;

use ic_view::tunnel_wording::states;
use ic_view::view::PathState;
use ovsdb_testkit::{Line, check_directory};

use super::{far_mtus, is_routed, reply, rows, vswitch};
use crate::echoes::Round;
use crate::host::Host;
use crate::packet::MIN_SIZE;
use crate::plan::plan_own_ports;
use crate::watcher::{ROUND, Watcher};

const OWN: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 168, 1, 1));

#[derive(Default)]
struct Scene {
    watcher: Watcher,
    now: Duration,
    shown: String,
    /// The answers that come a round late, each with its number.
    late: Vec<usize>,
}

impl Scene {
    fn follow(&mut self, line: Line) {
        let all = rows(line);
        let own = if line.has("standby") {
            [192, 168, 1, 3].into()
        } else {
            OWN
        };
        let host = Host {
            has_address: &|it| it == own,
            source_for: &|_| Some(own),
            vswitch: if line.has("standby") {
                Err(String::new())
            } else {
                vswitch(line, own)
            },
            output_ports: Default::default(),
        };
        let plan = plan_own_ports(&all, &host).expect("a gateway");
        self.watcher.follow(&plan);
        self.watcher.learn(far_mtus(line));
    }

    /// Plays a round. Returns the numbers of small and of large echoes.
    fn round(&mut self, line: Line) -> (usize, usize) {
        let (numbers, timeout) = self.watcher.begin_round(self.now);
        let (mut small, mut large) = (0, 0);
        let delay = Duration::from_millis(line.value("delay").unwrap_or(1));
        for number in std::mem::take(&mut self.late) {
            self.watcher
                .received(number, None, self.now + delay.saturating_sub(ROUND));
        }
        for (place, number) in (0..).zip(numbers) {
            let (tunnel, probe) = self.watcher.request(number);
            let is_spared = line
                .value("only")
                .is_some_and(|it| 100 + it != u64::from(tunnel.switch_key));
            let line = if is_spared { Line("") } else { line };
            let flaps = line.value("flap").is_some_and(|down| {
                self.now.as_secs() % line.value("every").unwrap_or(2 * down) < down
            });
            small += usize::from(probe.is_some_and(|it| it.size == MIN_SIZE));
            large += usize::from(probe.is_some_and(|it| it.size > MIN_SIZE));
            let chance = BuildHasherDefault::<DefaultHasher>::default()
                .hash_one((number, line.value("seed")))
                % 100;
            let outer = probe.and_then(|it| reply(line, OWN, tunnel, it));
            let is_lost = line.has("down")
                || !is_routed(line, tunnel)
                || flaps
                || line.value("queue").is_some_and(|it| place >= it)
                || chance < line.value("loss").unwrap_or(0)
                || probe.is_some_and(|it| {
                    outer.is_none() || line.value("dead-flow") == Some(it.flow as u64)
                });
            self.watcher.sent(number, self.now, None);
            if !is_lost && delay > timeout {
                self.late.push(number);
            } else if !is_lost {
                self.watcher.received(number, outer, self.now + delay);
            }
        }
        self.now += ROUND;
        self.watcher.end_round(self.now);
        (small, large)
    }

    fn run(&mut self, line: Line) -> Vec<String> {
        let (mut lines, mut small, mut large) = (Vec::new(), 0, 0);
        for second in 1..=line.number(1) {
            let sent = self.round(line);
            (small, large) = (small + sent.0, large + sent.1);
            let publication = self.watcher.publication();
            let Some(path) = publication.paths.first() else {
                continue;
            };
            let flags = [
                (path.is_lossy && path.state != PathState::Loss, ", lossy"),
                (!path.has_answered, ", never answered"),
            ];
            let silent = path.silent_addresses.iter();
            let shown = format!(
                "{}{}{}{}{}",
                path.state.words(),
                path.figures
                    .largest_packet
                    .map(|it| format!(", {it} bytes"))
                    .unwrap_or_default(),
                String::from_iter(flags.iter().filter(|it| it.0).map(|it| it.1)),
                String::from_iter(silent.map(|it| format!(", not at {it}"))),
                path.cause
                    .map(|it| format!(": {}", it.note("az2a", &path.to)))
                    .unwrap_or_default(),
            );
            if shown != self.shown {
                lines.push(format!("{second} s: {shown}"));
                self.shown = shown;
            }
        }
        let loss = self
            .watcher
            .publication()
            .paths
            .first()
            .and_then(|it| it.figures.loss_percent);
        let loss = loss.map(|it| format!("; {it}% loss")).unwrap_or_default();
        lines.push(format!("sent {small} small and {large} large{loss}"));
        lines
    }

    fn count(&mut self, line: Line) -> Vec<String> {
        let (mut lines, mut most) = (Vec::new(), 0);
        for second in 1..=line.number(1) {
            let (small, large) = self.round(line);
            most = most.max(small + large);
            let shown = states(self.watcher.publication().counts());
            if shown != self.shown && (!line.has("briefly") || second == line.number(1)) {
                lines.push(format!("{second} s: {shown}"));
                self.shown = shown;
            }
        }
        lines.push(format!("at most {most} echoes in a round"));
        lines
    }

    fn handle(&mut self, line: Line) -> Vec<String> {
        match line.word(0) {
            "run" => return self.run(line),
            "count" => return self.count(line),
            "start" => *self = Scene::default(),
            _ => assert_eq!(line.word(0), "replan"),
        }
        self.follow(line);
        Vec::from_iter((!self.watcher.is_active()).then(|| "needs no socket".to_owned()))
    }
}

#[test]
fn scripts() {
    let mut scene = Scene::default();
    check_directory(
        concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/watching"),
        |line| scene.handle(line),
    );
}

/// Returns the longest time in each state, in seconds, of an hour with some loss.
fn longest(loss: u64, seed: u64, state: PathState) -> usize {
    let mut scene = Scene::default();
    scene.handle(Line("start"));
    scene.handle(Line("run 20"));
    let line = format!("loss={loss} seed={seed}");
    let states = (0..3600).map(|_| {
        scene.round(Line(&line));
        scene.watcher.publication().paths[0].state == state
    });
    let states: Vec<bool> = states.collect();
    states.split(|it| !it).map(<[bool]>::len).max().unwrap_or(0)
}

#[test]
fn random_loss_is_never_an_outage_or_an_mtu_and_lasts_only_if_it_is_heavy() {
    for seed in 0..5 {
        assert!(longest(1, seed, PathState::Loss) < 20, "seed {seed}");
        assert!(longest(20, seed, PathState::Loss) > 1800, "seed {seed}");
        for loss in [1, 3, 20, 50] {
            assert_eq!(
                longest(loss, seed, PathState::Down),
                0,
                "{loss}%, seed {seed}"
            );
            assert!(
                longest(loss, seed, PathState::SmallPackets) < 20,
                "{loss}%, seed {seed}"
            );
        }
    }
}

#[test]
fn many_tenants_do_not_turn_stray_losses_into_a_fault() {
    let mut scene = Scene::default();
    scene.handle(Line("start tenants=100"));
    scene.handle(Line("run 20"));
    let failing = (0..80).map(|_| {
        for _ in 0..5 {
            scene.round(Line("loss=1"));
        }
        let counts = scene.watcher.publication().counts();
        counts.up < counts.tested()
    });
    let failing = Vec::from_iter(failing);
    let longest = failing.split(|it| !it).map(<[bool]>::len).max();
    // Four of these steps would be a finding.
    assert!(longest < Some(4), "{longest:?}");
}

#[test]
fn many_targets_take_turns_and_still_retry_at_once() {
    let mut scene = Scene::default();
    scene.handle(Line("start switches=10"));
    let all = rows(Line("switches=10"));
    let host = Host {
        has_address: &|it| it == OWN,
        source_for: &|_| Some(OWN),
        vswitch: vswitch(Line(""), OWN),
        output_ports: Default::default(),
    };
    let mut plan = plan_own_ports(&all, &host).expect("a gateway");
    plan.targets = plan.targets.iter().cycle().take(1000).cloned().collect();
    // Each has a tunnel of its own.
    for (target, number) in plan.targets.iter_mut().zip(0_u16..) {
        let [high, low] = number.to_be_bytes();
        target.path.as_mut().expect("a path").tunnel.outer.1 = [198, 18, high, low].into();
    }
    scene.watcher = Watcher::default();
    scene.watcher.follow(&plan);
    let rounds: Vec<_> = (0..290)
        .map(|_| scene.round(Line("reply-from=1")))
        .collect();
    assert!(rounds.iter().all(|(small, large)| small + large < 1000));
    assert_eq!(scene.watcher.publication().counts().up, 1000);
    let down = (0..6).map(|_| {
        scene.round(Line("down"));
        scene.watcher.publication().counts().down
    });
    assert_eq!(Vec::from_iter(down), [0, 200, 400, 600, 800, 1000]);
}
