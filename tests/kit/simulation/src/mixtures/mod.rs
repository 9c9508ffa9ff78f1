//! Mixtures: kinds of actions and their frequencies, with the cluster settings that make their faults effective.

mod lasting_partitions;
mod minority;
mod plots;
mod slowness;
mod table;

use ovsdb_file::testing::Random;

pub use self::table::MIXTURES;
use crate::bootstrap::LeaderIp;
use crate::clients::TransactionKind;
use crate::draws::draws;
use crate::guarded::GuardStep;
use crate::legacy::PreVotes;
use crate::scenario::{Action, Scenario, Step};
use crate::sessions::{LockTime, ToolOptions};

/// Number of clients with monitors and locks in a scenario.
const SESSION_CLIENTS: usize = 3;
/// Maximum size of a large transaction, in bytes.
const MAX_LARGE_BYTES: usize = 160_000;
/// The lowest row of tools and pipelines.
const FIRST_SESSION_ROW: u64 = 1_000_000;
/// Number of rows that each step has for a tool or a pipeline.
const ROWS_PER_STEP: u64 = 1_000;
/// Minimum number of transactions of a flood. They have to fill a leader's queue more than once.
const MIN_FLOOD: u64 = 120;

/// The ranges from which a seed selects a scenario.
#[derive(Debug)]
pub struct Mixture {
    /// The name for command lines.
    pub name: &'static str,
    members: &'static [usize],
    /// Additional members that run `ovsdb-server`.
    legacy: &'static [&'static [PreVotes]],
    /// Members with the hand-over of 0.12.0. The seeds take turns, so that even a few cover each choice.
    plain_hand_over: &'static [&'static [usize]],
    /// Which nodes have a `LEADER_IP`, if the nodes decide which one creates the cluster. `None` if the cluster exists.
    bootstrap: &'static [Option<LeaderIp>],
    /// Election timers in milliseconds.
    election_timers: &'static [u64],
    /// Usual maximum delays of messages, in microseconds.
    networks: &'static [u64],
    /// Bytes per second of each link, or `None` for no limit.
    bandwidths: &'static [Option<u64>],
    /// Usual maximum delays of disk writes, in microseconds.
    disks: &'static [u64],
    /// The duration of all steps, in milliseconds.
    length: u64,
    /// The average time between two steps, in milliseconds.
    pause: u64,
    /// The maximum duration of a fault, in milliseconds. A block of one direction can be twice as long.
    max_fault: u64,
    /// The kinds of actions, and their shares.
    kinds: &'static [(Kind, u64)],
    /// Adds steps that depend on each other. A scenario with a plot is played with whole nodes.
    plot: Option<fn(&mut Scenario, &mut Random)>,
    /// Whether disks are slow and messages late for the whole scenario.
    is_slow: bool,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Write,
    WriteLarge,
    Pipeline,
    /// A pipeline that is faster than the leader.
    Flood,
    AddAndDelete,
    Rest,
    Read,
    Connect,
    Monitor,
    WriteAsOwner,
    Convert,
    Guard,
    Crash,
    Restart,
    Block,
    Isolate,
    LastingPartition,
    Reset,
    Cut,
    Stall,
    HangingDisk,
    HangingLeader,
    FailOnce,
    FailingDisk,
    FullDisk,
    Compact,
    Transfer,
    Join,
    Leave,
    Kick,
    Wipe,
    Date,
}

impl Mixture {
    /// Returns the mixture with a name, or `None` if there is none.
    pub fn find(name: &str) -> Option<&'static Mixture> {
        MIXTURES.iter().find(|mixture| mixture.name == name)
    }

    /// Generates the scenario of a seed.
    pub fn scenario(&self, seed: u64) -> Scenario {
        let mut random = draws(seed, &[]);
        let mut one_of = |choices: &[u64]| choices[random.index(choices.len())];
        let (election_timer, network) = (one_of(self.election_timers), one_of(self.networks));
        let disk = one_of(self.disks);
        let members = self.members[random.index(self.members.len())];
        let legacy = self.legacy[random.index(self.legacy.len())];
        let bootstrap = self.bootstrap[random.index(self.bootstrap.len())];
        let bandwidth = self.bandwidths[random.index(self.bandwidths.len())];
        let turn = usize::try_from(seed).unwrap_or(0) % self.plain_hand_over.len();
        let steps = (0..self.length / self.pause).map(|number| {
            // Each step has its own random numbers, so that a shorter scenario has the same first steps.
            let mut random = draws(seed, &[1, number]);
            Step {
                at: number * self.pause + random.below(self.pause),
                action: self.action(&mut random, number, members, legacy.len()),
            }
        });
        let mut scenario = Scenario {
            seed,
            members,
            legacy: legacy.to_vec(),
            plain_hand_over: self.plain_hand_over[turn].to_vec(),
            bootstrap,
            whole_nodes: self.plot.is_some(),
            election_timer,
            network,
            bandwidth,
            disk,
            slow_syncs: Vec::new(),
            steps: steps.collect(),
        };
        if let Some(plot) = self.plot {
            plot(&mut scenario, &mut draws(seed, &[2]));
        }
        if self.is_slow {
            slowness::make_slow(&mut scenario, &mut draws(seed, &[3]));
        }
        scenario
    }

    fn action(&self, random: &mut Random, number: u64, members: usize, legacy: usize) -> Action {
        let all: u64 = self.kinds.iter().map(|(_, share)| share).sum();
        let mut drawn = random.below(all);
        let mut kind = Kind::Write;
        for (candidate, share) in self.kinds {
            if drawn < *share {
                kind = *candidate;
                break;
            }
            drawn -= share;
        }
        let client = random.index(SESSION_CLIENTS);
        // Clients only use ovn-ic-db members.
        let is_for_client = matches!(
            kind,
            Kind::Write
                | Kind::WriteLarge
                | Kind::Pipeline
                | Kind::Flood
                | Kind::AddAndDelete
                | Kind::Read
                | Kind::Connect
                | Kind::Convert
        );
        let members = if is_for_client {
            members
        } else {
            members + legacy
        };
        let member = random.index(members);
        // The first member is never removed, so that a cluster remains to join.
        let removable = 1 + random.index(members.max(2) - 1);
        let time = 20 + random.below(self.max_fault);
        let session_row = i64::try_from(FIRST_SESSION_ROW + number * ROWS_PER_STEP).unwrap_or(0);
        let other = |random: &mut Random| (member + 1 + random.index(members.max(2) - 1)) % members;
        match kind {
            Kind::Write => Action::Write {
                member,
                work: [
                    TransactionKind::Insert,
                    TransactionKind::Increment,
                    TransactionKind::Move,
                    TransactionKind::Wait,
                ][random.index(4)],
                number: i64::try_from(10 + number * 10).unwrap_or(0),
                count: 1 + i64::try_from(random.below(4)).unwrap_or(0),
            },
            Kind::WriteLarge => Action::Write {
                member,
                work: TransactionKind::Large(random.index(MAX_LARGE_BYTES)),
                number: i64::try_from(10 + number * 10).unwrap_or(0),
                count: 1,
            },
            Kind::Pipeline => Action::Pipeline {
                member,
                number: session_row,
                count: 1 + i64::try_from(random.below(4)).unwrap_or(0),
                execution: 0,
            },
            Kind::Flood => Action::Pipeline {
                member,
                number: session_row,
                count: i64::try_from(MIN_FLOOD + random.below(MIN_FLOOD)).unwrap_or(0),
                execution: 2 + random.below(4),
            },
            Kind::AddAndDelete => Action::AddAndDelete {
                member,
                number: session_row,
                options: ToolOptions {
                    leader_only: random.below(3) > 0,
                    is_library: random.below(2) == 0,
                    reads_ahead: random.below(3) == 0,
                    delay: random.below(300),
                    timeout: 200 + random.below(1_000),
                    lock: [
                        None,
                        None,
                        Some(LockTime::BeforeRole),
                        Some(LockTime::BehindRole),
                    ][random.index(4)],
                },
            },
            Kind::Rest => Action::Rest,
            Kind::Read => Action::Read { member },
            Kind::Connect => Action::Connect { client, member },
            Kind::Monitor => Action::Monitor {
                client,
                below: i64::try_from(random.below(number * 10 + 100)).unwrap_or(0),
            },
            Kind::WriteAsOwner => Action::WriteAsOwner {
                client,
                number: i64::try_from(10 + number * 10).unwrap_or(0),
            },
            Kind::Convert => Action::Convert {
                member,
                columns: random.index(4),
            },
            Kind::Guard => Action::Guard {
                member,
                step: GuardStep::draw(random),
            },
            Kind::Crash => Action::Crash {
                member,
                power: random.coin(),
                after: random.below(8),
                down: time,
            },
            Kind::Restart => Action::Restart { member, down: time },
            Kind::Block => Action::Block {
                from: member,
                to: other(random),
                time: time * 2,
            },
            Kind::Cut => Action::Cut {
                from: member,
                to: other(random),
                at_opener: random.coin(),
                time,
            },
            Kind::Isolate => Action::Isolate { member, time },
            Kind::LastingPartition => Action::LastingPartition {
                number: session_row,
                partition: lasting_partitions::draw(random, members),
            },
            Kind::Reset => Action::Reset { member },
            Kind::Stall => Action::Stall { member, time },
            Kind::HangingDisk => Action::HangingDisk { member, time },
            Kind::HangingLeader => Action::HangingLeader {
                number: session_row,
            },
            Kind::FailOnce => Action::FailOnce {
                member,
                sync: random.coin(),
            },
            Kind::FailingDisk => Action::FailingDisk {
                member,
                percent: [5, 20, 100][random.index(3)],
                time,
            },
            Kind::FullDisk => Action::FullDisk { member, time },
            Kind::Compact => Action::Compact { member },
            Kind::Transfer => Action::Transfer { member },
            Kind::Join => Action::Join,
            Kind::Leave => Action::Leave { member: removable },
            Kind::Kick => Action::Kick {
                member: removable,
                by: 0,
            },
            Kind::Wipe => Action::Wipe { member },
            Kind::Date => Action::Date {
                seconds: i64::try_from(random.below(20_000)).unwrap_or(0) - 10_000,
            },
        }
    }
}
