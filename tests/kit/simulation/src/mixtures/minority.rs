//! A plot in which most nodes run without a fault, while anything happens to the others and to their files.

use ovsdb_file::testing::Random;

use super::plots::{FORMED, Plot};
use crate::scenario::{Action, Scenario};

/// Number of mishaps of each node of the minority.
const ROUNDS: u64 = 3;
/// Time for a mishap and its effects, in milliseconds.
const ROUND: u64 = 28_000;
/// Time that a node is down while its file or its membership changes, in milliseconds.
const DOWN: u64 = 8_000;

/// Adds the mishaps of a minority to a scenario with an odd number of nodes.
pub(super) fn add_mishaps(scenario: &mut Scenario, random: &mut Random) {
    let mut plot = Plot { scenario, random };
    let (minority, side) = plot.sides();
    let by = side[0];
    plot.add(FORMED, Action::MustServe { side });
    for member in minority {
        plot.add(FORMED, Action::SaveFile { member });
        for round in 0..ROUNDS {
            let at = FORMED + round * ROUND + 1_000 + plot.random.below(4_000);
            plot.add_mishap(at, member, by);
        }
        // In the end, the administrator reinstalls the minority, so that all nodes have to form one cluster.
        let end = FORMED + ROUNDS * ROUND;
        plot.restore_settings(end, member);
        plot.add(end, Action::Wipe { member });
    }
    scenario.steps.sort_by_key(|step| step.at);
}

impl Plot<'_> {
    /// Stops a node, and lets it return in another state. `by` is a node of the majority.
    fn add_mishap(&mut self, at: u64, member: usize, by: usize) {
        self.restore_settings(at, member);
        self.add(at, Action::Restart { member, down: DOWN });
        let configure = |nodes: Vec<usize>| Action::Configure {
            member,
            nodes,
            leader: None,
        };
        let (wipe, kick) = (Action::Wipe { member }, Action::Kick { member, by });
        let standalone = Action::MakeStandalone { member };
        let actions = match self.random.below(9) {
            0 => vec![wipe],
            1 => vec![wipe, configure(vec![member])],
            2 => vec![Action::PutBackSavedFile { member }],
            3 => vec![standalone],
            4 => vec![standalone, configure(Vec::new())],
            5 => vec![kick],
            6 => vec![kick, Action::PutBackSavedFile { member }],
            _ => vec![kick, Action::Recover { member }],
        };
        for (delay, action) in [DOWN / 2, DOWN - 1_000].into_iter().zip(actions) {
            self.add(at + delay, action);
        }
    }

    fn restore_settings(&mut self, at: u64, member: usize) {
        let action = Action::Configure {
            member,
            nodes: (0..self.scenario.members).collect(),
            leader: self.scenario.bootstrap.and_then(|it| it.of(member)),
        };
        self.add(at, action);
    }
}
