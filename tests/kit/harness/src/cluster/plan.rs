//! The clients that a workload starts, and their pace.

use std::time::Duration;

use super::Aim;
use crate::wait::DEADLINE;

/// The clients of a workload.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Raw writers of the southbound database, by the members that they connect to.
    pub writers: Vec<Aim>,
    /// Number of clients that run one `ovn-ic-nbctl` after the other.
    pub ctl_writers: usize,
    /// Monitors of all tables, for each of the two databases.
    pub watchers: Vec<Aim>,
    /// Pause of each raw writer after a transaction.
    pub rest: Duration,
    /// Pause after each `ovn-ic-nbctl`, which costs far more CPU time than a raw transaction.
    pub ctl_rest: Duration,
    /// Timeout of a raw writer for a reply. The writer then connects to another member.
    pub patience: Duration,
}

impl Default for Plan {
    /// Returns writers at each of three members, at the leader and at any member, one `ovn-ic-nbctl` client, and
    /// watchers at each member and at any member. They make about a hundred transactions per second, which leaves
    /// the CPUs to other tests.
    fn default() -> Self {
        Self {
            writers: vec![
                Aim::Member(0),
                Aim::Member(1),
                Aim::Member(2),
                Aim::Leader,
                Aim::Any,
            ],
            ctl_writers: 1,
            watchers: vec![Aim::Member(0), Aim::Member(1), Aim::Member(2), Aim::Any],
            rest: Duration::from_millis(50),
            ctl_rest: Duration::from_millis(250),
            patience: Duration::from_secs(6),
        }
    }
}

impl Plan {
    /// Returns the default clients at a slower pace, for long tests. Each restart reads all that they have written.
    #[must_use]
    pub fn light() -> Self {
        Self {
            rest: Duration::from_millis(250),
            ctl_rest: Duration::from_millis(500),
            ..Self::default()
        }
    }

    /// Returns the default clients, whose raw writers wait for each reply however long it takes.
    #[must_use]
    pub fn patient() -> Self {
        Self {
            patience: DEADLINE,
            ..Self::default()
        }
    }
}
