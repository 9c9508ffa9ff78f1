//! Scripted sequences of steps that create a second cluster. Random faults alone rarely produce one.

use ovsdb_file::testing::Random;

use crate::clients::TransactionKind;
use crate::scenario::{Action, Scenario, Step};

/// When the first cluster has usually formed, in milliseconds.
pub(super) const FORMED: u64 = 18_000;

/// Adds the steps of one plot to a scenario.
pub(super) fn add_second_cluster(scenario: &mut Scenario, random: &mut Random) {
    let mut plot = Plot { scenario, random };
    match plot.random.below(14) {
        0..3 => plot.reinstall_majority(),
        3..5 => plot.isolate_new_nodes(),
        5..8 if plot.scenario.members == 3 => plot.replace_node(),
        8..10 => plot.recover_minority(),
        10..12 if plot.scenario.members >= 3 => plot.put_back_first_file(),
        _ => plot.start_apart(),
    }
    if plot.random.coin() {
        for member in 0..plot.scenario.members {
            let (power, after) = (plot.random.coin(), plot.random.below(10));
            plot.add(
                0,
                Action::CrashAtBackup {
                    member,
                    power,
                    after,
                },
            );
        }
    }
    scenario.steps.sort_by_key(|step| step.at);
}

pub(super) struct Plot<'a> {
    pub(super) scenario: &'a mut Scenario,
    pub(super) random: &'a mut Random,
}

impl Plot<'_> {
    /// Most nodes are installed again, and the others return with their old files.
    fn reinstall_majority(&mut self) {
        let (minority, majority) = self.sides();
        for member in &minority {
            let (member, down) = (*member, 8_000 + self.random.below(25_000));
            self.add(FORMED, Action::Restart { member, down });
        }
        for member in &majority {
            let (member, down) = (*member, 100 + self.random.below(5_000));
            self.add(FORMED, Action::Restart { member, down });
            self.add(FORMED, Action::Wipe { member });
        }
        self.name_leader(FORMED, &majority);
    }

    /// A minority loses its disks and its connection with the others, and gets a `LEADER_IP` of its own.
    fn isolate_new_nodes(&mut self) {
        let (side, _) = self.sides();
        let time = 8_000 + self.random.below(25_000);
        self.name_leader(FORMED, &side);
        for member in &side {
            self.add(FORMED, Action::Wipe { member: *member });
        }
        self.maybe_write(FORMED + 5_000, time + 5_000, side[0]);
        self.add(FORMED, Action::Partition { side, time });
    }

    /// The nodes first start on two sides of a partition, each with its own `LEADER_IP`.
    fn start_apart(&mut self) {
        let (side, others) = self.sides();
        let time = 15_000 + self.random.below(25_000);
        self.name_leader(0, &side);
        self.name_leader(0, &others);
        self.maybe_write(12_000, time - 2_000, side[0]);
        self.add(0, Action::Partition { side, time });
    }

    /// Node 3 replaces node 2, which may return with its old variables. `NODE_IPS` differs between the nodes meanwhile.
    fn replace_node(&mut self) {
        self.scenario.members = 4;
        let configure = |member, nodes: [usize; 3]| Action::Configure {
            member,
            nodes: nodes.to_vec(),
            leader: None,
        };
        let (before, after) = ([0, 1, 2], [0, 1, 3]);
        for member in before {
            self.add(0, configure(member, before));
        }
        self.add(0, configure(3, after));
        let down = FORMED + self.random.below(15_000);
        self.add(0, Action::Restart { member: 3, down });
        // The members list the node for at most 35 s, so it may return before or after that.
        let (member, down) = (2, 30_000 + self.random.below(20_000));
        let leave = match self.random.below(4) {
            0 => Action::Retire { member },
            _ => Action::Restart { member, down },
        };
        self.add(FORMED, leave);
        let at = FORMED + 1_000 + self.random.below(10_000);
        self.add(at, Action::Kick { member, by: 0 });
        for member in [0, 1] {
            let at = FORMED + 10_000 + self.random.below(25_000);
            let down = self.random.below(5_000);
            self.add(at, configure(member, after));
            self.add(at, Action::Restart { member, down });
        }
    }

    /// One node recovers the cluster while the others are down. They return with their old files.
    fn recover_minority(&mut self) {
        // The loss of the recovered node's disk would leave no cluster that may serve.
        self.scenario
            .steps
            .retain(|step| !matches!(step.action, Action::Wipe { .. }));
        let survivor = self.random.index(self.scenario.members);
        for member in (0..self.scenario.members).filter(|member| *member != survivor) {
            let down = 2_000 + self.random.below(30_000);
            self.add(FORMED, Action::Restart { member, down });
        }
        self.add(FORMED + 1_000, Action::Recover { member: survivor });
        self.maybe_write(FORMED + 3_000, 20_000, survivor);
    }

    /// The first node starts alone, and later returns with its file from that time.
    fn put_back_first_file(&mut self) {
        // A node that reaches no leader cannot know that its file is old.
        self.scenario
            .steps
            .retain(|step| matches!(step.action, Action::Write { .. }));
        for member in 1..self.scenario.members {
            self.add(
                0,
                Action::Restart {
                    member,
                    down: FORMED,
                },
            );
        }
        let side = (1..self.scenario.members).collect();
        self.add(2 * FORMED, Action::MustServe { side });
        let (member, down) = (0, 5_000 + self.random.below(5_000));
        self.add(2 * FORMED, Action::Restart { member, down });
        self.add(2 * FORMED + 2_000, Action::PutBackFirstFile { member });
    }

    /// Divides the nodes. The first side has at least one node, and at most half of them.
    pub(super) fn sides(&mut self) -> (Vec<usize>, Vec<usize>) {
        let count = self.scenario.members;
        let first = self.random.index(count);
        let mut side: Vec<usize> = (0..count).map(|node| (first + node) % count).collect();
        let others = side.split_off(1 + self.random.index(count / 2));
        (side, others)
    }

    /// Sets the `LEADER_IP` of some nodes to the first of them.
    fn name_leader(&mut self, at: u64, side: &[usize]) {
        for member in side {
            let action = Action::Configure {
                member: *member,
                nodes: (0..self.scenario.members).collect(),
                leader: Some(side[0]),
            };
            self.add(at, action);
        }
    }

    /// Gives one scenario in three a row that may arrive just before or after the node decides to give way.
    fn maybe_write(&mut self, from: u64, time: u64, member: usize) {
        if self.random.below(3) == 0 {
            let action = Action::Write {
                member,
                work: TransactionKind::Insert,
                number: 1,
                count: 1,
            };
            let at = from + self.random.below(time);
            self.add(at, action);
        }
    }

    pub(super) fn add(&mut self, at: u64, action: Action) {
        self.scenario.steps.push(Step { at, action });
    }
}
