//! Generates the plan of a run from a seed. The plan does not depend on the time or on any process.

use std::fmt;

use fastrand::Rng;

use super::action::{Action, Scope};
use super::setup::{Setup, pick};

/// Number of steps before which a single node does not grow, so that it gets its share of faults.
const MIN_STANDALONE_STEPS: usize = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    pub action: Action,
    /// A zone, or a node. Nodes count from the one that leads the southbound database when the round begins.
    pub target: usize,
}

/// One step, or two that overlap. All is well before and after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    /// The steps in the order in which they begin.
    pub steps: Vec<Step>,
    /// Whether the second step ends before the first one.
    pub is_nested: bool,
    /// Whether the steps end without waiting for the zones, and so while members and clients still react.
    pub is_brief: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub seed: u64,
    pub setup: Setup,
    pub rounds: Vec<Round>,
}

impl Plan {
    /// Draws at least `steps` steps. A longer plan of the same seed begins with the shorter one.
    pub fn draw(seed: u64, steps: usize) -> Self {
        Self::draw_without(seed, steps, &[])
    }

    /// Draws a plan as if the actions `omitted` did not exist.
    pub fn draw_without(seed: u64, steps: usize, omitted: &[Action]) -> Self {
        let mut random = Rng::with_seed(seed);
        let mut setup = Setup::draw(&mut random);
        let rounds = Vec::new();
        let mut plan = Self {
            seed,
            setup,
            rounds,
        };
        while plan.step_count() < steps {
            let round = Round::draw(&mut random, setup, omitted);
            let grows = round.has_any(&[Action::Grow]);
            if !grows || plan.step_count() >= MIN_STANDALONE_STEPS {
                setup.clustered |= grows;
                plan.rounds.push(round);
            }
        }
        plan
    }

    pub fn step_count(&self) -> usize {
        self.rounds.iter().map(|round| round.steps.len()).sum()
    }

    /// Keeps only the selected rounds, and the growth to three nodes if a selected round follows it.
    pub fn retain(&mut self, is_selected: impl Fn(&Round) -> bool) {
        let last = self.rounds.iter().rposition(&is_selected);
        self.rounds.truncate(last.map_or(0, |last| last + 1));
        self.rounds
            .retain(|round| is_selected(round) || round.has_any(&[Action::Grow]));
    }
}

impl Round {
    fn draw(random: &mut Rng, setup: Setup, omitted: &[Action]) -> Self {
        let mut actions = Action::ALL.to_vec();
        actions.retain(|action| action.is_possible_in(setup) && !omitted.contains(action));
        let first = Step {
            action: pick(random, &actions),
            target: pick(random, &[0, 0, 1, 2]),
        };
        let mut round = Self {
            steps: vec![first],
            is_nested: random.bool(),
            is_brief: false,
        };
        let length = random.u8(..3);
        actions.retain(|second| first.action.may_overlap(*second, setup));
        if !actions.is_empty() && random.u8(..3) > 0 {
            round.steps.push(Step {
                action: pick(random, &actions),
                target: (first.target + pick(random, &[1, 2])) % 3,
            });
        }
        // A stuck zone takes 30 s to become a finding, so fewer of those rounds wait for it.
        let stops_zone = round
            .steps
            .iter()
            .any(|it| it.action.scope() == Scope::Zone);
        round.is_brief = length <= u8::from(stops_zone);
        round.is_nested |= first.action.needs_service() && !round.keeps_quorum(setup);
        round
    }

    pub fn has_any(&self, actions: &[Action]) -> bool {
        self.steps.iter().any(|step| actions.contains(&step.action))
    }

    /// Returns whether a majority is certain to have the data and to work while all steps are under way.
    pub fn keeps_quorum(&self, setup: Setup) -> bool {
        let impaired = self
            .steps
            .iter()
            .filter(|step| step.action.scope() == Scope::Node);
        let holds_zones =
            self.has_any(&[Action::StartEmpty, Action::LateZone, Action::OutdatedBackup]);
        impaired.count() * 2 < setup.node_count() && !holds_zones
    }

    /// Returns whether each zone that is not a target itself must keep working.
    pub fn keeps_service(&self, setup: Setup) -> bool {
        // A follower cannot hand the zones over to a leader with closed Raft ports, and they know no other address.
        let is_leader_hidden = setup.virtual_address && self.has_any(&[Action::CloseRaftPorts]);
        self.keeps_quorum(setup) && !is_leader_hidden
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.action, self.action.scope(), self.target) {
            (action, Scope::Zone, zone) => write!(f, "{action:?} az{}", zone + 1),
            (action, _, 0) => write!(f, "{action:?} at leader"),
            (action, _, offset) => write!(f, "{action:?} at leader+{offset}"),
        }
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<String> = self.steps.iter().map(Step::to_string).collect();
        let joint = if self.is_nested {
            " around "
        } else {
            " overlapping "
        };
        let length = if self.is_brief { ", briefly" } else { "" };
        write!(f, "{}{length}", steps.join(joint))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seed, steps) = (self.seed, self.step_count());
        writeln!(f, "seed {seed}, {steps} steps: {:?}", self.setup)?;
        self.rounds
            .iter()
            .try_for_each(|round| writeln!(f, "  {round}"))
    }
}

#[test]
fn longer_plan_begins_with_the_shorter_one() {
    for seed in 0..100 {
        let (short, long) = (Plan::draw(seed, 20), Plan::draw(seed, 40));
        assert_eq!(short.setup, long.setup);
        assert!(long.rounds.starts_with(&short.rounds));
    }
}

#[test]
fn default_seeds_draw_each_action_and_each_option() {
    let plans: String = (1..=30)
        .map(|seed| Plan::draw(seed, 34).to_string())
        .collect();
    let actions = Action::ALL.map(|action| format!(" {action:?} "));
    let flags = ["clustered", "host_names", "virtual_address"]
        .map(|name| [format!("{name}: true"), format!("{name}: false")]);
    let others = "tls: Off,tls: Settings,tls: Rows,guard: Off,guard: Addresses,guard: Certificates,\
                  timer: 1000,timer: 5000,Installed,Newer,around,overlapping,briefly";
    let names = actions
        .iter()
        .chain(flags.as_flattened())
        .map(String::as_str);
    for name in names.chain(others.split(',')) {
        assert!(plans.contains(name), "{name}");
    }
}
