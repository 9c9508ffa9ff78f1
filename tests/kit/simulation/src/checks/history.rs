//! Checks that transactions take effect in the order in which clients saw them.
//!
//! From the client's point of view, a transaction ends when the reply arrives or the connection closes. It must not
//! take effect after a transaction that was sent later. For a transaction without a reply, a member can guarantee this
//! only in part: it cannot recall what it has forwarded, and cannot distinguish a client that gives up from one that
//! only closes its sending side. So it is required to drop a closed connection's transaction only if it had no leader,
//! or a different leader, in the meantime.
//!
//! A handed-over session has its own connection to the leader, so the leader sees when the client disconnects. Its
//! transaction must therefore also be dropped if an outage kept it from reaching the leader until after the
//! disconnection.

use std::collections::BTreeMap;

use ovsdb_raft::entry::{Index, Term};
use tokio::time::Instant;

/// The transactions of all clients, by the numbers of their rows.
#[derive(Debug, Default)]
pub struct History(BTreeMap<i64, Request>);

#[derive(Debug)]
struct Request {
    member: usize,
    sent: Instant,
    /// When the client had the reply or no connection any more, or `None` before that.
    ended: Option<Instant>,
    /// Whether the client has received the reply.
    is_acknowledged: bool,
    /// When the member could first see the end of the connection, which is later if it was paused.
    closed: Option<Instant>,
    /// When the member first had no leader, or another leader or term than at `sent`.
    leader_changed: Option<Instant>,
    /// When the member last forwarded or proposed the transaction.
    passed_on: Option<Instant>,
    /// When an outage ended that kept the transaction of a handed-over session from the leader.
    outage_ended: Option<Instant>,
    /// The last term in which the member proposed the transaction, or 0.
    proposed_in: Term,
}

/// A transaction that took effect after a later one.
#[derive(Debug, PartialEq, Eq)]
pub enum LateEffect {
    /// The member could not prevent it.
    Permitted,
    /// It violates a promise, as this text describes.
    Fault(String),
}

impl History {
    /// Records that a client sends a transaction to a member.
    pub fn sent(&mut self, row: i64, member: usize) {
        let request = Request {
            member,
            sent: Instant::now(),
            ended: None,
            is_acknowledged: false,
            closed: None,
            leader_changed: None,
            passed_on: None,
            outage_ended: None,
            proposed_in: 0,
        };
        self.0.insert(row, request);
    }

    /// Records that the client has received the results of a committed transaction.
    pub fn acknowledged(&mut self, row: i64) {
        self.update(row, |request| {
            request.ended = Some(Instant::now());
            request.is_acknowledged = true;
        });
    }

    /// Records that the client's connection has ended without a reply. The member can see that from `closed` on.
    pub fn abandoned(&mut self, row: i64, closed: Instant) {
        self.update(row, |request| {
            request.ended = Some(Instant::now());
            request.closed = Some(closed);
        });
    }

    /// Records that the transaction's member has no leader, or another leader or term.
    pub fn leader_changed(&mut self, row: i64) {
        self.update(row, |request| request.leader_changed = Some(Instant::now()));
    }

    /// Records that a member sends a transaction to its leader.
    pub fn forwarded(&mut self, row: i64, member: usize) {
        self.update(row, |request| {
            if request.member == member {
                request.passed_on = Some(Instant::now());
            }
        });
    }

    /// Records that the transaction of a handed-over session reaches the leader more than an election timer late.
    pub fn arrived_after_outage(&mut self, row: i64) {
        self.update(row, |request| request.outage_ended = Some(Instant::now()));
    }

    /// Records that a leader sends an entry of its own term. Only the first time counts: an entry cannot be dropped.
    pub fn proposed(&mut self, row: i64, member: usize, term: Term) {
        self.update(row, |request| {
            if request.member == member && request.proposed_in < term {
                request.proposed_in = term;
                request.passed_on = Some(Instant::now());
            }
        });
    }

    fn update(&mut self, row: i64, change: impl FnOnce(&mut Request)) {
        self.0.get_mut(&row).map(change);
    }

    /// Returns the transactions that took effect after one that was sent after their end. `log` has the committed rows.
    pub fn late_effects(&self, log: &BTreeMap<Index, i64>) -> Vec<LateEffect> {
        let mut late = Vec::new();
        // The row that was sent last, among those that precede in the log.
        let mut latest: Option<(Instant, i64)> = None;
        for (row, request) in log.values().filter_map(|row| self.0.get_key_value(row)) {
            if let Some((sent, other)) = latest
                && request.ended.is_some_and(|ended| ended <= sent)
            {
                late.push(request.judge_late_effect(*row, other));
            }
            latest = latest.max(Some((request.sent, *row)));
        }
        late
    }
}

impl Request {
    fn judge_late_effect(&self, row: i64, other: i64) -> LateEffect {
        let precedes_passing_on =
            |event: Option<Instant>| event.zip(self.passed_on).is_some_and(|(at, on)| at < on);
        let end = if self.is_acknowledged {
            "was acknowledged"
        } else if precedes_passing_on(self.closed) && precedes_passing_on(self.leader_changed) {
            "was given up by its client"
        } else if self
            .closed
            .zip(self.outage_ended)
            .is_some_and(|(closed, end)| closed < end)
        {
            "was given up during an outage"
        } else {
            return LateEffect::Permitted;
        };
        let member = self.member;
        LateEffect::Fault(format!(
            "row {row} {end} at member {member} before row {other} was sent, but was written after it"
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Plays events of row 1 at member 0, and judges a log in which row 2 precedes it.
    async fn judge(events: &str) -> &'static str {
        let mut history = History::default();
        history.sent(1, 0);
        for event in events.split(' ') {
            tokio::time::sleep(Duration::from_millis(1)).await;
            match event {
                "reply" => history.acknowledged(1),
                "close" => history.abandoned(1, Instant::now()),
                "election" => history.leader_changed(1),
                "forward" => history.forwarded(1, 0),
                "heal" => history.arrived_after_outage(1),
                "propose" => history.proposed(1, 0, 7),
                _ => history.sent(2, 1),
            }
        }
        match history.late_effects(&BTreeMap::from([(10, 2), (11, 1)]))[..] {
            [] => "in order",
            [LateEffect::Permitted] => "permitted",
            _ => "fault",
        }
    }

    #[tokio::test]
    async fn late_effect_is_a_fault_if_the_member_could_prevent_it() {
        for (events, expected) in [
            ("forward other reply", "in order"),
            ("forward reply other", "fault"),
            ("election other close forward", "in order"),
            ("election close other forward", "fault"),
            ("forward close election other propose", "fault"),
            ("forward close other heal", "fault"),
            ("forward heal close other", "permitted"),
            ("election forward close other", "permitted"),
            ("close other forward election", "permitted"),
        ] {
            assert_eq!(judge(events).await, expected, "{events}");
        }
    }
}
