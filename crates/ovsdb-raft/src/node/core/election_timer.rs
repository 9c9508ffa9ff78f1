//! Election timer of a member: how long it waits for its leader, and before its next election.
//!
//! The caller passes the current time and random numbers to all functions.

use std::time::{Duration, Instant};

use ovsdb_file::MAX_SLOW_SYNC;

use super::observed_timer::ObservedTimer;
use crate::raft::VoteSave;

/// Maximum random addition to the election timer, so that members do not start elections at the same time. It is scaled
/// down for timers below a second.
const MAX_JITTER: Duration = Duration::from_millis(300);
/// Expected duration of an election once the timer has expired: the jitter plus three round trips over a high-latency
/// link.
const ELECTION_TIME: Duration = Duration::from_millis(750);
/// Maximum time to handle a message from the leader, in election timers. After that, the leader's heartbeats count as
/// missing.
pub(in crate::node) const MAX_HANDLING_TIMERS: u32 = 8;
/// Delay between successive members' campaigns after the leader's process has exited.
const RANK_DELAY: Duration = Duration::from_millis(60);
/// Cap on the election timer when computing the retry delay after a failed pre-vote. Quick retries are harmless,
/// because a pre-vote disrupts no other server and needs no disk write.
const MAX_PRE_VOTE_TIMER: Duration = Duration::from_secs(1);
/// Number of syncs that a voter may need: the one in progress, and the one that saves its vote.
const SYNCS_PER_VOTE: u32 = 2;

/// A member's election deadline, and the state that determines it.
#[derive(Debug, Clone)]
pub(in crate::node) struct ElectionTimer {
    /// The election timer that is configured in the log.
    timer: Duration,
    /// Estimate of the leader's own election timer, or `None` if the leader is not an `ovsdb-server`.
    observed: Option<ObservedTimer>,
    /// Time of the leader's last message, or the server's startup time if there has been none.
    last_heard: Instant,
    /// Whether there is no leader: none has been heard from yet, its process has exited, or it has become a candidate.
    leader_gone: bool,
    /// Time at which the server last was connected to a quorum, as follower or leader. `None` if it never was, or
    /// has since lost its quorum as the leader.
    last_quorum: Option<Instant>,
    /// Whether the member waits for one extra election timer before each election. For tests.
    delayed: bool,
    /// Time of the next election.
    deadline: Instant,
    /// The most recent vote that `voted` has handled, so that each vote extends the deadline only once.
    last_vote: Option<VoteSave>,
    /// Number of elections that this server has voted in since it last had a leader.
    failed_elections: u32,
}

impl ElectionTimer {
    /// Starts an election timer. Here and below, `jitter` is a random number from 0 to 1.
    pub(in crate::node) fn new(timer: Duration, now: Instant, jitter: f64) -> ElectionTimer {
        ElectionTimer {
            timer,
            observed: None,
            last_heard: now,
            leader_gone: true,
            last_quorum: None,
            delayed: false,
            deadline: now + timer + random_delay(timer, jitter),
            last_vote: None,
            failed_elections: 0,
        }
    }

    /// Sets the election timer. It applies from the next heartbeat or election.
    pub(in crate::node) fn set_timer(&mut self, timer: Duration) {
        self.timer = timer;
    }

    /// Returns the election timer that is configured in the log.
    pub(in crate::node) fn timer(&self) -> Duration {
        self.timer
    }

    /// Returns the leader's election timer, or the configured one if that is longer. With a shorter timeout, this
    /// member would depose a healthy leader.
    pub(super) fn leader_timer(&self) -> Duration {
        let observed = self.observed.as_ref().map(ObservedTimer::timer);
        observed.map_or(self.timer, |observed| observed.max(self.timer))
    }

    /// Postpones the election because a message from the leader has arrived.
    pub(in crate::node) fn heard(&mut self, now: Instant, jitter: f64) {
        self.last_heard = now;
        self.leader_gone = false;
        self.quorum_confirmed(now);
        self.deadline = now + self.leader_timer() + random_delay(self.timer, jitter) + self.delay();
    }

    /// Postpones the election because a large message from the leader has made progress. Progress shows that the sender
    /// is running, but not that it is still the leader, so it is ignored once the leader is gone.
    pub(in crate::node) fn progressed(&mut self, at: Instant, jitter: f64) {
        if !self.leader_gone && at > self.last_heard {
            self.heard(at, jitter);
        }
    }

    /// Brings the election forward because the leader has stepped down and campaigns. It gets the first turn, but may
    /// be unable to win, and this server may have entries that all other candidates lack.
    pub(in crate::node) fn leader_resigned(&mut self, now: Instant, rank: u32) {
        self.leader_disconnected(now + self.pre_vote_time(), rank, 0.0);
    }

    /// Postpones the election because of an append request from the leader. `heartbeat` is whether the request is only
    /// a heartbeat, or `None` if the leader is not an `ovsdb-server`.
    pub(in crate::node) fn appended(&mut self, now: Instant, heartbeat: Option<bool>, jitter: f64) {
        match heartbeat {
            None => self.observed = None,
            Some(is_heartbeat) => {
                let observed = self.observed.get_or_insert_default();
                observed.received(now, is_heartbeat);
            }
        }
        self.heard(now, jitter);
    }

    /// Sets whether the member waits for one extra election timer before each election. For tests.
    pub(in crate::node) fn set_delayed(&mut self, delayed: bool, now: Instant, jitter: f64) {
        self.delayed = delayed;
        if delayed {
            self.deadline = now + self.timer + random_delay(self.timer, jitter) + self.delay();
        }
    }

    /// Returns the additional wait before an election.
    fn delay(&self) -> Duration {
        if self.delayed {
            self.timer
        } else {
            Duration::ZERO
        }
    }

    /// Brings the election forward because the leader's process has exited. `rank` is the number of remaining members
    /// that campaign before this one. Does nothing if there is no leader.
    pub(in crate::node) fn leader_disconnected(&mut self, now: Instant, rank: u32, jitter: f64) {
        if !self.leader_gone {
            self.leader_gone = true;
            let wait = RANK_DELAY * rank + (RANK_DELAY / 2).mul_f64(jitter) + self.delay();
            self.deadline = self.deadline.min(now + wait);
        }
    }

    /// Makes the election due now, because this server is the only member or has given up its leadership.
    pub(in crate::node) fn expire(&mut self, now: Instant) {
        self.deadline = self.deadline.min(now);
    }

    /// Schedules a retry, in case the pre-vote that starts now fails.
    pub(in crate::node) fn campaign_started(&mut self, now: Instant, jitter: f64) {
        let wait = retry_wait(self.timer.min(MAX_PRE_VOTE_TIMER), jitter);
        self.deadline = now + wait.max(RANK_DELAY * 2);
    }

    /// Returns how long a pre-vote is expected to take. This is shorter than a member's retry interval, so that a
    /// member whose pre-votes always fail cannot keep the others from campaigning.
    pub(in crate::node) fn pre_vote_time(&self) -> Duration {
        self.timer.min(MAX_PRE_VOTE_TIMER) / 5
    }

    /// Postpones the election so that the server that was just granted a pre-vote can start its election first.
    pub(in crate::node) fn pre_vote_granted(&mut self, now: Instant) {
        self.deadline = self.deadline.max(now + self.pre_vote_time());
    }

    /// Checks again soon, because no election can start while this server syncs a vote or a term.
    pub(in crate::node) fn wait_for_disk(&mut self, now: Instant) {
        self.deadline = now + RANK_DELAY;
    }

    /// Extends the deadline so that the election in which this server voted can finish. Does nothing if that election
    /// is over, or if this vote has already extended the deadline.
    ///
    /// A new election would invalidate the votes that are still being synced. The other members' disks are probably as
    /// slow as this one. In case they are slower, the wait doubles with each failed election, up to the time that the
    /// slowest tolerated disk needs.
    pub(in crate::node) fn voted(&mut self, vote: VoteSave, jitter: f64) {
        let has_ended = self.last_quorum.is_some_and(|at| at >= vote.ended);
        if self.last_vote.replace(vote) == Some(vote) || has_ended {
            return;
        }
        let backoff = (self.timer / 8).saturating_mul(1 << self.failed_elections.min(16));
        let syncs = backoff.max(vote.duration * SYNCS_PER_VOTE);
        let syncs = syncs.min(MAX_SLOW_SYNC * SYNCS_PER_VOTE);
        let wait = retry_wait(self.timer, jitter).max(syncs.mul_f64(1.0 + jitter / 2.0));
        self.deadline = self.deadline.max(vote.ended + wait);
        self.failed_elections = self.failed_elections.saturating_add(1);
    }

    /// Postpones the election to give another server time to win its own.
    pub(in crate::node) fn postpone(&mut self, now: Instant, jitter: f64) {
        let wait = self.timer / 2 + (self.timer / 2).mul_f64(jitter);
        self.deadline = self.deadline.max(now + wait);
    }

    /// Returns whether heartbeats from the leader may be waiting unread behind a large message.
    pub(in crate::node) fn may_have_unread_heartbeats(&self, now: Instant) -> bool {
        !self.leader_gone && self.silence(now) < self.leader_timer() * MAX_HANDLING_TIMERS
    }

    /// Postpones the election while heartbeats may be unread.
    pub(in crate::node) fn listen(&mut self, now: Instant) {
        if self.may_have_unread_heartbeats(now) {
            self.deadline = self.deadline.max(now + self.timer / 8);
        }
    }

    /// Returns the time of the next election.
    pub(in crate::node) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(in crate::node) fn is_leader_gone(&self) -> bool {
        self.leader_gone
    }

    /// Returns whether there is a live leader. While there is one, candidates are rejected.
    pub(in crate::node) fn has_leader(&self, now: Instant) -> bool {
        !self.leader_gone && self.silence(now) < self.leader_timer()
    }

    /// Returns the time of the leader's last message, or the server's startup time if there has been none.
    pub(in crate::node) fn last_heard(&self) -> Instant {
        self.last_heard
    }

    /// Records that this server leads a quorum, or follows a leader.
    pub(in crate::node) fn quorum_confirmed(&mut self, now: Instant) {
        self.failed_elections = 0;
        self.last_quorum = Some(now);
    }

    /// Records that this leader has lost its quorum, so that it does not seem to regain it by stepping down.
    pub(in crate::node) fn quorum_lost(&mut self) {
        self.last_quorum = None;
    }

    /// Returns when this server last followed a leader or led a quorum, or else its startup time.
    pub(super) fn leaderless_since(&self) -> Instant {
        self.last_quorum.unwrap_or(self.last_heard)
    }

    /// Returns whether the server was connected to a quorum within the [`quorum_timeout`]. This remains true
    /// for a leader that steps down, so that its clients stay until there is a new leader.
    pub(in crate::node) fn has_recent_quorum(&self, now: Instant) -> bool {
        let limit = quorum_timeout(self.leader_timer());
        self.last_quorum
            .is_some_and(|at| now.saturating_duration_since(at) < limit)
    }

    /// Returns the time since the leader's last message.
    fn silence(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.last_heard)
    }
}

/// Returns how long a member may go without hearing from a quorum before it counts as disconnected. By then the other
/// members have normally elected a leader, and its clients should switch to them.
pub(super) fn quorum_timeout(timer: Duration) -> Duration {
    timer + timer.min(ELECTION_TIME)
}

fn retry_wait(timer: Duration, jitter: f64) -> Duration {
    timer / 4 + (timer / 2).mul_f64(jitter)
}

fn random_delay(timer: Duration, jitter: f64) -> Duration {
    MAX_JITTER.mul_f64(timer.as_secs_f64().min(1.0) * jitter)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMER: Duration = Duration::from_millis(1000);

    #[test]
    fn heartbeat_postpones_election() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        assert!(!timer.has_leader(start));
        let later = start + Duration::from_millis(900);
        timer.heard(later, 0.5);
        assert_eq!(timer.deadline(), later + TIMER + MAX_JITTER / 2);
        assert!(timer.has_leader(later + Duration::from_millis(999)));
        assert!(!timer.has_leader(later + TIMER));
    }

    #[test]
    fn short_timer_has_short_jitter() {
        let start = Instant::now();
        let timer = ElectionTimer::new(TIMER / 2, start, 1.0);
        assert_eq!(timer.deadline(), start + TIMER / 2 + MAX_JITTER / 2);
    }

    #[test]
    fn quorum_is_lost_within_a_second_after_any_timer() {
        let timeouts =
            [300, 1000, 5000].map(|it| quorum_timeout(Duration::from_millis(it)).as_millis());
        assert_eq!(timeouts, [600, 1750, 5750]);
    }

    #[test]
    fn leader_that_steps_down_remains_connected() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        assert!(!timer.has_recent_quorum(start));
        timer.quorum_confirmed(start);
        assert!(timer.has_recent_quorum(start + TIMER));
        assert!(!timer.has_leader(start), "other candidates are accepted");
        assert!(!timer.has_recent_quorum(start + TIMER * 2));
    }

    #[test]
    fn timer_of_ovsdb_server_leader_is_observed() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        let mut now = start;
        for _ in 0..3 {
            timer.appended(now, Some(true), 0.0);
            now += Duration::from_millis(1667);
            assert!(timer.has_leader(now) && timer.deadline() > now);
        }
        timer.leader_disconnected(now, 0, 0.0);
        assert_eq!(timer.deadline(), now, "the leader's process has ended");
        timer.appended(now, None, 0.0);
        assert_eq!(
            timer.deadline(),
            now + TIMER,
            "the timer in the log applies again"
        );
    }

    #[test]
    fn end_of_leader_process_advances_election() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        timer.heard(start, 0.9);
        timer.leader_disconnected(start, 1, 0.0);
        assert_eq!(timer.deadline(), start + RANK_DELAY);
        assert!(!timer.has_leader(start));
        // Another closed connection of the same leader changes nothing.
        timer.campaign_started(start, 0.0);
        let deadline = timer.deadline();
        timer.leader_disconnected(start, 0, 0.0);
        assert_eq!(timer.deadline(), deadline);
    }

    #[test]
    fn delayed_member_waits_for_another_timer() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        timer.set_delayed(true, start, 0.0);
        assert_eq!(timer.deadline(), start + TIMER * 2);
        timer.heard(start, 0.0);
        timer.leader_disconnected(start, 0, 0.0);
        assert_eq!(timer.deadline(), start + TIMER);
        timer.set_delayed(false, start, 0.0);
        timer.heard(start, 0.0);
        assert_eq!(timer.deadline(), start + TIMER);
    }

    #[test]
    fn long_message_postpones_election_up_to_limit() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        assert!(
            !timer.may_have_unread_heartbeats(start),
            "there is no leader"
        );
        timer.heard(start, 0.0);
        timer.listen(start);
        assert_eq!(timer.deadline(), start + TIMER);
        let later = start + TIMER * 7;
        timer.listen(later);
        assert_eq!(timer.deadline(), later + TIMER / 8);
        assert!(!timer.may_have_unread_heartbeats(start + TIMER * 8));
        timer.leader_disconnected(later, 0, 0.0);
        assert!(
            !timer.may_have_unread_heartbeats(later),
            "the leader's process has ended"
        );
    }

    #[test]
    fn vote_postpones_election() {
        let start = Instant::now();
        let mut timer = ElectionTimer::new(TIMER, start, 0.0);
        timer.heard(start, 0.0);
        timer.leader_disconnected(start, 0, 0.0);
        timer.postpone(start, 0.0);
        assert_eq!(timer.deadline(), start + TIMER / 2);
    }
}
