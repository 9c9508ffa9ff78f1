//! Checks that a majority whose members all reach each other accepts writes while other links stay down, and that a
//! leader that still reaches a quorum is not deposed.

use std::time::Duration;

use ovsdb_raft::entry::Term;
use tokio::time::Instant;

use crate::clients::TransactionKind;
use crate::cluster::Cluster;
use crate::member::Member;
use crate::scenario::LastingPartition;

/// Time without a write that is permitted beyond two election timers: one until the leader has lost its quorum, and one
/// until it steps down.
const ELECTION_TIME: Duration = Duration::from_secs(4);
/// Time between two writes at a member of the majority.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);

impl Cluster {
    /// Plays a partition between two rests. Its transactions get the rows from `row` on.
    pub(crate) async fn check_lasting_partition(&mut self, partition: &LastingPartition, row: i64) {
        // A leadership transfer may have just begun, which a rest does not wait for.
        self.maintain_until(Instant::now() + ELECTION_TIME).await;
        self.rest().await;
        let Some((leader, term)) = self.leader() else {
            return self.trace.note("skipped");
        };
        let count = self.members.len() + self.legacy.len();
        let mut numbers: Vec<usize> = (0..count).collect();
        numbers[..=leader].rotate_right(1);
        self.trace
            .note(format_args!("the partition begins among {numbers:?}"));
        let limit = self.election_timer * 2 + ELECTION_TIME;
        let time = limit * 2;
        self.faults_end = Instant::now() + time;
        for (from, to) in &partition.blocked {
            self.network.block(numbers[*from], numbers[*to], time);
        }
        // Clients only use ovn-ic-db members.
        let has_clients = |number: &usize| *number < self.members.len();
        if partition.has_write && has_clients(&leader) {
            self.write(leader, TransactionKind::Insert, row, 1);
        }
        let majority = partition.majority.iter().map(|it| numbers[*it]);
        let majority: Vec<usize> = majority.filter(has_clients).collect();
        if !majority.is_empty() {
            self.check_writes(&majority, row + 1, limit).await;
        }
        self.rest().await;
        let works = |from, to| !partition.blocked.contains(&(from, to));
        let followers = (1..count).filter(|it| works(0, *it) && works(*it, 0));
        if followers.count() >= count / 2 {
            self.trace
                .count("partitions in which the leader has a quorum");
            if self.leader() != Some((leader, term)) {
                self.trace
                    .fault(format!("leader {leader} was deposed despite its quorum"));
            }
        } else if partition.majority.iter().any(|it| works(0, *it)) {
            self.trace
                .count("partitions in which the leader has to step down");
        }
    }

    /// Writes at each member until the faults end. Reports a fault if no write succeeds for longer than `limit`. One
    /// member is enough, because the leader may be outside the majority and reach only some of it.
    async fn check_writes(&mut self, members: &[usize], first_row: i64, limit: Duration) {
        let (mut next_row, mut successes, mut last_success) = (first_row, 0, Instant::now());
        while Instant::now() < self.faults_end {
            for member in members {
                self.write(*member, TransactionKind::Insert, next_row, 1);
                next_row += 1;
            }
            self.maintain_until(Instant::now() + WRITE_INTERVAL).await;
            let rows = first_row..next_row;
            let acknowledged = self.clients.known.lock().acknowledged.range(rows).count();
            if acknowledged > successes {
                (successes, last_success) = (acknowledged, Instant::now());
            } else if last_success.elapsed() > limit {
                let text = format!("the majority {members:?} has accepted no write for {limit:?}");
                return self.trace.fault(text);
            }
        }
    }

    /// Returns the number of the leader of the latest term, and that term. `None` if it has no known leader.
    fn leader(&self) -> Option<(usize, Term)> {
        let statuses = self.members.iter().filter_map(Member::status);
        let latest = statuses.max_by_key(|status| status.term)?;
        let legacy = self
            .legacy
            .iter()
            .map(|it| Some(it.raft().lock().disk.server));
        let mut servers = self.members.iter().map(Member::server).chain(legacy);
        let leader = latest.leader?;
        Some((servers.position(|it| it == Some(leader))?, latest.term))
    }
}
