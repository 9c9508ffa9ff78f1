//! Checks that a leader whose disk hangs lets another member lead.

use std::time::Duration;

use ovsdb_file::STALL_TIME;
use tokio::time::Instant;

use crate::clients::TransactionKind;
use crate::cluster::Cluster;
use crate::member::Member;

/// Maximum time from noticing that the leader's disk hangs until another member leads.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(4);

impl Cluster {
    /// Lets the leader's disk hang in the write of a row. The cluster must be at rest, and have three members or more.
    pub(crate) async fn check_hanging_leader(&mut self, row: i64) {
        for member in &self.members {
            member.disk_delay.cancel_failure();
        }
        let leads = |member: &&Member| {
            let leadership = member.leadership();
            leadership.is_some_and(|it| it.leading.is_some() && it.connected)
        };
        let Some(leader) = self.members.iter().find(leads) else {
            return self.trace.note("skipped");
        };
        let (number, time) = (leader.number, STALL_TIME + HANDOVER_TIMEOUT);
        leader.disk_delay.stall(time);
        self.write(number, TransactionKind::Insert, row, 1);
        self.maintain_until(Instant::now() + time).await;
        if self
            .members
            .iter()
            .filter(leads)
            .any(|member| member.number != number)
        {
            self.trace.count("leaders replaced while their disk hangs");
        } else {
            let text = format!("the disk of leader {number} hangs, but no other member leads");
            self.trace.fault(text);
        }
    }
}
