//! The ranges and the shares of actions in each mixture.

use super::{Kind, Mixture, minority, plots};
use crate::bootstrap::LeaderIp;
use crate::legacy::PreVotes;

/// An existing cluster of three ovn-ic-db members. Each mixture sets its own name, times and actions.
const DEFAULTS: Mixture = Mixture {
    name: "",
    members: &[3],
    legacy: &[&[]],
    plain_hand_over: &[&[]],
    bootstrap: &[None],
    election_timers: &[300, 1000],
    networks: &[500, 2_000, 20_000],
    bandwidths: &[None],
    disks: &[1_000, 10_000],
    length: 0,
    pause: 0,
    max_fault: 0,
    kinds: &[],
    plot: None,
    is_slow: false,
};

/// The stages of a rolling upgrade from 0.12.0. The first member creates the cluster, and so leads at first.
const ROLLING_UPGRADE: &[&[usize]] = &[&[], &[1], &[], &[0]];

/// All mixtures.
pub const MIXTURES: &[Mixture] = &[
    // Many elections, with disks that are slower than the election timer.
    Mixture {
        name: "elections",
        members: &[3, 3, 5],
        election_timers: &[100],
        disks: &[100_000, 400_000],
        length: 20_000,
        pause: 25,
        max_fault: 150,
        kinds: &[
            (Kind::Write, 100),
            (Kind::Read, 5),
            (Kind::Connect, 2),
            (Kind::WriteAsOwner, 5),
            (Kind::Crash, 3),
            (Kind::Restart, 1),
            (Kind::Isolate, 30),
            (Kind::Transfer, 3),
        ],
        ..DEFAULTS
    },
    Mixture {
        name: "disks",
        members: &[1, 3, 3],
        networks: &[500, 2_000],
        disks: &[1_000, 4_000, 50_000],
        length: 20_000,
        pause: 40,
        max_fault: 2_000,
        kinds: &[
            (Kind::Write, 180),
            (Kind::Read, 5),
            (Kind::Connect, 4),
            (Kind::Monitor, 5),
            (Kind::WriteAsOwner, 10),
            (Kind::Convert, 1),
            (Kind::Crash, 10),
            (Kind::Restart, 3),
            (Kind::FailingDisk, 6),
            (Kind::FullDisk, 4),
            (Kind::FailOnce, 4),
            (Kind::HangingDisk, 3),
            (Kind::Compact, 10),
        ],
        ..DEFAULTS
    },
    Mixture {
        name: "partitions",
        members: &[3, 3, 5],
        networks: &[500, 20_000, 200_000],
        length: 20_000,
        pause: 40,
        max_fault: 2_000,
        kinds: &[
            (Kind::Write, 180),
            (Kind::Read, 10),
            (Kind::Connect, 4),
            (Kind::Monitor, 5),
            (Kind::WriteAsOwner, 10),
            (Kind::Convert, 1),
            (Kind::Crash, 2),
            (Kind::AddAndDelete, 10),
            (Kind::Block, 15),
            (Kind::Cut, 5),
            (Kind::Isolate, 5),
            (Kind::Reset, 10),
            (Kind::Stall, 5),
            (Kind::Transfer, 5),
            (Kind::Date, 1),
        ],
        ..DEFAULTS
    },
    // Partial and one-way partitions that last, so that only the members can end the outage.
    Mixture {
        name: "lasting-partitions",
        members: &[3, 5, 5],
        election_timers: &[1000, 1000, 5000],
        length: 400,
        pause: 100,
        max_fault: 1_000,
        kinds: &[
            (Kind::LastingPartition, 12),
            (Kind::Connect, 2),
            (Kind::Restart, 1),
            (Kind::Transfer, 1),
        ],
        ..DEFAULTS
    },
    // Connections that are replaced while messages are in flight, also by those of the member's next process.
    Mixture {
        name: "connections",
        election_timers: &[1000, 2000],
        networks: &[20_000, 100_000],
        disks: &[1_000],
        length: 15_000,
        pause: 25,
        max_fault: 100,
        kinds: &[
            (Kind::Write, 200),
            (Kind::Connect, 2),
            (Kind::Monitor, 2),
            (Kind::Crash, 10),
            (Kind::Restart, 2),
            (Kind::Block, 10),
            (Kind::Reset, 30),
            (Kind::Cut, 10),
            (Kind::Transfer, 2),
        ],
        ..DEFAULTS
    },
    // Clients with sessions, at members that are isolated or paused for longer than the clients wait.
    Mixture {
        name: "clients",
        plain_hand_over: ROLLING_UPGRADE,
        members: &[3, 3, 5],
        election_timers: &[300],
        length: 12_000,
        pause: 80,
        max_fault: 3_000,
        kinds: &[
            (Kind::AddAndDelete, 100),
            (Kind::Pipeline, 30),
            (Kind::Flood, 1),
            (Kind::Isolate, 5),
            (Kind::Stall, 5),
            (Kind::Block, 2),
            (Kind::Cut, 3),
            (Kind::HangingDisk, 1),
            (Kind::Crash, 1),
            (Kind::Restart, 1),
            (Kind::Transfer, 2),
            (Kind::Rest, 4),
        ],
        ..DEFAULTS
    },
    // Tools at followers whose links fail, mostly in one direction, and return before the members give each other up.
    Mixture {
        name: "hand-over",
        plain_hand_over: ROLLING_UPGRADE,
        networks: &[500, 2_000],
        disks: &[1_000],
        length: 5_000,
        pause: 60,
        max_fault: 1_500,
        kinds: &[
            (Kind::AddAndDelete, 200),
            (Kind::Block, 10),
            (Kind::Isolate, 1),
            (Kind::Crash, 1),
        ],
        ..DEFAULTS
    },
    // Faults that seldom cause an election, and many rests, so that the next fault does not repair what one has left
    // stuck. With an election timer of 1 s, a leader repeats its request just when the follower has reopened its file.
    Mixture {
        name: "quiet",
        election_timers: &[1000, 2000, 2000],
        length: 6_000,
        pause: 40,
        max_fault: 3_000,
        kinds: &[
            (Kind::Write, 100),
            (Kind::Pipeline, 100),
            (Kind::Cut, 20),
            (Kind::FailOnce, 15),
            (Kind::FullDisk, 25),
            (Kind::HangingDisk, 5),
            (Kind::HangingLeader, 2),
            (Kind::Compact, 5),
            (Kind::Rest, 30),
        ],
        ..DEFAULTS
    },
    // Pipelines that fill the leader's queue, without faults.
    Mixture {
        name: "floods",
        election_timers: &[1000],
        disks: &[1_000],
        length: 450,
        pause: 150,
        max_fault: 1,
        kinds: &[(Kind::Flood, 1)],
        ..DEFAULTS
    },
    // Schema conversions during changes of the leader.
    Mixture {
        name: "conversions",
        election_timers: &[300],
        length: 15_000,
        pause: 40,
        max_fault: 800,
        kinds: &[
            (Kind::Write, 180),
            (Kind::Connect, 4),
            (Kind::Monitor, 4),
            (Kind::WriteAsOwner, 5),
            (Kind::Convert, 20),
            (Kind::AddAndDelete, 5),
            (Kind::Crash, 5),
            (Kind::Isolate, 10),
            (Kind::Reset, 5),
            (Kind::Transfer, 10),
        ],
        ..DEFAULTS
    },
    // Changes of the guard's rules and of routes during changes of the leader.
    Mixture {
        name: "guard",
        election_timers: &[300],
        length: 15_000,
        pause: 25,
        max_fault: 800,
        kinds: &[
            (Kind::Guard, 240),
            (Kind::Write, 20),
            (Kind::Crash, 6),
            (Kind::Restart, 2),
            (Kind::Isolate, 6),
            (Kind::Reset, 5),
            (Kind::Compact, 3),
            (Kind::Transfer, 8),
        ],
        ..DEFAULTS
    },
    Mixture {
        name: "members",
        members: &[1, 3, 3],
        length: 30_000,
        pause: 60,
        max_fault: 2_000,
        kinds: &[
            (Kind::Write, 180),
            (Kind::Read, 5),
            (Kind::Connect, 4),
            (Kind::Monitor, 5),
            (Kind::WriteAsOwner, 10),
            (Kind::Convert, 1),
            (Kind::Crash, 5),
            (Kind::Restart, 5),
            (Kind::Isolate, 2),
            (Kind::Compact, 5),
            (Kind::Transfer, 5),
            (Kind::AddAndDelete, 5),
            (Kind::Join, 6),
            (Kind::Leave, 2),
            (Kind::Kick, 2),
            (Kind::Wipe, 4),
        ],
        ..DEFAULTS
    },
    // Nodes that decide which one creates the cluster. All faults are shorter than the time after which an unreachable
    // node counts as having no cluster: after that time, a second cluster is correct behavior.
    Mixture {
        name: "bootstrap",
        members: &[3, 3, 5],
        bootstrap: &[
            Some(LeaderIp::Unset),
            Some(LeaderIp::First),
            Some(LeaderIp::FirstOnOthers),
        ],
        length: 20_000,
        pause: 50,
        max_fault: 800,
        kinds: &[
            (Kind::Write, 150),
            (Kind::Read, 5),
            (Kind::Connect, 2),
            (Kind::WriteAsOwner, 5),
            (Kind::Crash, 15),
            (Kind::Restart, 5),
            (Kind::Isolate, 10),
            (Kind::Reset, 5),
            (Kind::Compact, 2),
            (Kind::Transfer, 10),
            (Kind::Wipe, 15),
        ],
        ..DEFAULTS
    },
    // Whole nodes, among which a second cluster arises. Writes are rare, as only a cluster without data gives way by
    // itself.
    Mixture {
        name: "two-clusters",
        members: &[2, 3, 3, 3, 3, 5, 5],
        bootstrap: &[
            Some(LeaderIp::Unset),
            Some(LeaderIp::First),
            Some(LeaderIp::FirstOnOthers),
        ],
        election_timers: &[1000],
        length: 60_000,
        pause: 5_000,
        max_fault: 6_000,
        kinds: &[
            (Kind::Write, 10),
            (Kind::Crash, 8),
            (Kind::Restart, 6),
            (Kind::Isolate, 5),
            (Kind::Block, 4),
            (Kind::Reset, 6),
            (Kind::Compact, 5),
            (Kind::Wipe, 1),
        ],
        plot: Some(plots::add_second_cluster),
        ..DEFAULTS
    },
    // Whole nodes, most of which have no fault and must keep serving.
    Mixture {
        name: "minority",
        members: &[3, 3, 5],
        bootstrap: &[Some(LeaderIp::Unset), Some(LeaderIp::First)],
        election_timers: &[1000],
        length: 100_000,
        pause: 10_000,
        max_fault: 1,
        kinds: &[(Kind::Write, 1), (Kind::Compact, 1)],
        plot: Some(minority::add_mishaps),
        ..DEFAULTS
    },
    // Links on which a transaction or a snapshot takes many election timers. Faults are rare, so that the leader mostly
    // has to stay.
    Mixture {
        name: "far",
        election_timers: &[1000],
        networks: &[2_000, 20_000],
        bandwidths: &[Some(20_000), Some(50_000)],
        length: 40_000,
        pause: 250,
        max_fault: 3_000,
        kinds: &[
            (Kind::Write, 150),
            (Kind::WriteLarge, 12),
            (Kind::Read, 5),
            (Kind::Connect, 4),
            (Kind::Monitor, 4),
            (Kind::WriteAsOwner, 5),
            (Kind::Compact, 4),
            (Kind::Wipe, 6),
            (Kind::Crash, 1),
            (Kind::Restart, 1),
        ],
        ..DEFAULTS
    },
    // Slow syncs, short pauses and long delays from the first start on. Faults are rare, so that the leader mostly has to
    // stay.
    Mixture {
        name: "slow",
        members: &[1, 3, 3, 3, 3, 5],
        bootstrap: &[None, None, Some(LeaderIp::Unset), Some(LeaderIp::First)],
        election_timers: &[1000, 1000, 2500, 5000],
        length: 40_000,
        pause: 500,
        max_fault: 30_000,
        kinds: &[
            (Kind::Write, 100),
            (Kind::Pipeline, 20),
            (Kind::Connect, 4),
            (Kind::WriteAsOwner, 5),
            (Kind::Convert, 2),
            (Kind::Stall, 20),
            (Kind::Compact, 4),
            (Kind::Join, 1),
            (Kind::Wipe, 1),
            (Kind::Crash, 2),
            (Kind::Restart, 1),
            (Kind::Transfer, 1),
        ],
        is_slow: true,
        ..DEFAULTS
    },
    // Members that run ovsdb-server. Each cluster has at most one with confused pre-votes: two of them can elect two
    // leaders for one term.
    Mixture {
        name: "legacy",
        members: &[2],
        legacy: &[
            &[PreVotes::None],
            &[PreVotes::Confused],
            &[PreVotes::Correct],
            &[PreVotes::None, PreVotes::Correct, PreVotes::Correct],
            &[PreVotes::None, PreVotes::None, PreVotes::Confused],
        ],
        length: 20_000,
        pause: 40,
        max_fault: 1_000,
        kinds: &[
            (Kind::Write, 100),
            (Kind::Read, 5),
            (Kind::Connect, 2),
            (Kind::WriteAsOwner, 5),
            (Kind::AddAndDelete, 10),
            (Kind::Crash, 5),
            (Kind::Restart, 3),
            (Kind::Isolate, 5),
            (Kind::Reset, 5),
            (Kind::Cut, 3),
            (Kind::Transfer, 5),
        ],
        ..DEFAULTS
    },
];
