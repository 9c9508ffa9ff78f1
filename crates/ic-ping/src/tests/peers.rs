//! Runs the scripts in `testdata/peers`. `start` makes a publisher on az1a, or with `on=3` on the standby az1c. Each
//! `run SECONDS` lets the peers answer each marked packet with one of their own, and prints the changes of the report, which
//! has a letter each for az2a, az2b and az2c. Open vSwitch has no tunnel to the last one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ovsdb_testkit::{Line, check_directory};

use super::{rows, vswitch};
use crate::host::Host;
use crate::marked::{Marked, Sighting};
use crate::packet::ChecksumStatus;
use crate::peers::PeerTest;
use crate::plan::plan_own_ports;

#[derive(Default)]
struct Scene {
    test: PeerTest,
    now: Duration,
    shown: String,
}

impl Scene {
    fn follow(&mut self, line: Line) {
        let all = rows(line);
        let own = IpAddr::from([192, 168, 1, line.value("on").unwrap_or(1) as u8]);
        let host = Host {
            has_address: &|it| it == own,
            source_for: &|_| Some(own),
            vswitch: vswitch(line, own),
            output_ports: Default::default(),
        };
        let plan = plan_own_ports(&all, &host).expect("a gateway");
        self.test.follow(&plan, &host, self.now);
    }

    fn run(&mut self, line: Line) -> Vec<String> {
        let (mut lines, mut sent) = (Vec::new(), BTreeMap::<IpAddr, usize>::new());
        for second in 1..=line.number(1) {
            let mut answers = Vec::new();
            for (ends, packet) in self.test.begin_round(self.now) {
                *sent.entry(ends.far).or_default() += 1;
                let read = Marked::read(&packet[22..], ChecksumStatus::Unchecked);
                let (own, _) = read.expect("a marked packet");
                let answer = Marked {
                    from: own.to,
                    to: own.from + u64::from(line.has("for-another")),
                    number: own.number,
                };
                let card = Sighting::Card {
                    source: if line.has("nat") {
                        [203, 0, 113, 1].into()
                    } else {
                        ends.far
                    },
                    udp_port: line.value("port").map_or(ends.udp_port, |it| it as u16),
                    has_wrong_checksum: line.has("checksum"),
                };
                answers.push((answer, card));
            }
            // The kernel takes a whole batch from the card before it passes any packet to the tunnel device.
            if line.has("card") {
                for (answer, card) in &answers {
                    self.test.received(*answer, *card, self.now);
                }
            }
            if line.has("device") {
                for (answer, _) in &answers {
                    self.test
                        .received(*answer, Sighting::TunnelDevice, self.now);
                }
            }
            self.now += Duration::from_secs(1);
            let report = self.test.report(self.now);
            let shown = report.map_or("no report".to_owned(), |it| it.heard);
            if shown != self.shown {
                lines.push(format!("{second} s: {shown}"));
                self.shown = shown;
            }
        }
        lines.extend(
            sent.iter()
                .map(|(to, count)| format!("sent {count} to {to}")),
        );
        lines
    }
}

#[test]
fn scripts() {
    let mut scene = Scene::default();
    check_directory(
        concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/peers"),
        |line| {
            match line.word(0) {
                "run" => return scene.run(line),
                "stall" => scene.now += Duration::from_secs(line.number(1)),
                "start" => {
                    scene = Scene::default();
                    scene.follow(line);
                }
                word => {
                    assert_eq!(word, "replan");
                    scene.follow(line);
                }
            }
            Vec::new()
        },
    );
}
