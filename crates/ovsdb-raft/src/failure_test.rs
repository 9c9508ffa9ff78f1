//! Failures that tests trigger with the `cluster/failure-test` control socket command. Their names and effects are the
//! same as in Open vSwitch.

use std::sync::OnceLock;

use parking_lot::Mutex;

/// A failure that can be triggered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureTest {
    /// The process exits when a leader has entries for a follower, before it sends them.
    CrashBeforeSendingAppendRequest,
    /// The process exits when a leader has sent a new entry to all followers that can receive it.
    CrashAfterSendingAppendRequest,
    /// The process exits when a leader has executed a follower's command, before it replies.
    CrashBeforeSendingExecuteCommandReply,
    /// The process exits when a leader has replied to a follower's command.
    CrashAfterSendingExecuteCommandReply,
    /// The process exits when a follower has a command for the leader, before it sends it.
    CrashBeforeSendingExecuteCommandRequest,
    /// The process exits when a follower has sent a command to the leader.
    CrashAfterSendingExecuteCommandRequest,
    /// The process exits when a follower has received new entries, before it writes them.
    CrashAfterReceivingAppendRequestUpdate,
    /// The process exits when a follower has received a snapshot, before it replies.
    CrashBeforeSendingInstallSnapshotReply,
    /// A follower waits for one extra election timer before it starts an election.
    DelayElection,
    /// A candidate sends no vote requests.
    DontSendVoteRequest,
    /// Nothing is sent to other members, and their messages are not read. Connections stay open.
    StopRaftRpc,
    /// A leader transfers its leadership after it has sent the next new entry to its followers.
    TransferLeadershipAfterSendingAppendRequest,
    /// A leader transfers its leadership after it has started to add a server.
    TransferLeadershipAfterStartingToAdd,
    /// A leader transfers its leadership once.
    TransferLeadership,
    /// A follower starts an election once.
    ForceElection,
}

impl FailureTest {
    pub const ALL: [FailureTest; 15] = [
        FailureTest::CrashBeforeSendingAppendRequest,
        FailureTest::CrashAfterSendingAppendRequest,
        FailureTest::CrashBeforeSendingExecuteCommandReply,
        FailureTest::CrashAfterSendingExecuteCommandReply,
        FailureTest::CrashBeforeSendingExecuteCommandRequest,
        FailureTest::CrashAfterSendingExecuteCommandRequest,
        FailureTest::CrashAfterReceivingAppendRequestUpdate,
        FailureTest::CrashBeforeSendingInstallSnapshotReply,
        FailureTest::DelayElection,
        FailureTest::DontSendVoteRequest,
        FailureTest::StopRaftRpc,
        FailureTest::TransferLeadershipAfterSendingAppendRequest,
        FailureTest::TransferLeadershipAfterStartingToAdd,
        FailureTest::TransferLeadership,
        FailureTest::ForceElection,
    ];

    /// Returns the name that the command accepts.
    pub fn name(self) -> &'static str {
        match self {
            FailureTest::CrashBeforeSendingAppendRequest => "crash-before-sending-append-request",
            FailureTest::CrashAfterSendingAppendRequest => "crash-after-sending-append-request",
            FailureTest::CrashBeforeSendingExecuteCommandReply => {
                "crash-before-sending-execute-command-reply"
            }
            FailureTest::CrashAfterSendingExecuteCommandReply => {
                "crash-after-sending-execute-command-reply"
            }
            FailureTest::CrashBeforeSendingExecuteCommandRequest => {
                "crash-before-sending-execute-command-request"
            }
            FailureTest::CrashAfterSendingExecuteCommandRequest => {
                "crash-after-sending-execute-command-request"
            }
            FailureTest::CrashAfterReceivingAppendRequestUpdate => {
                "crash-after-receiving-append-request-update"
            }
            FailureTest::CrashBeforeSendingInstallSnapshotReply => {
                "crash-before-sending-install-snapshot-reply"
            }
            FailureTest::DelayElection => "delay-election",
            FailureTest::DontSendVoteRequest => "dont-send-vote-request",
            FailureTest::StopRaftRpc => "stop-raft-rpc",
            FailureTest::TransferLeadershipAfterSendingAppendRequest => {
                "transfer-leadership-after-sending-append-request"
            }
            FailureTest::TransferLeadershipAfterStartingToAdd => {
                "transfer-leadership-after-starting-to-add"
            }
            FailureTest::TransferLeadership => "transfer-leadership",
            FailureTest::ForceElection => "force-election",
        }
    }

    /// Returns the failure called `name`, or `None` if there is none.
    pub fn from_name(name: &str) -> Option<FailureTest> {
        let mut all = FailureTest::ALL.into_iter();
        all.find(|test| test.name() == name)
    }
}

/// The test failure that is currently armed for a member, if any.
#[derive(Debug, Default)]
pub struct ActiveFailureTest(Mutex<Option<FailureTest>>);

impl ActiveFailureTest {
    /// Sets or clears the failure.
    pub fn set(&self, test: Option<FailureTest>) {
        *self.0.lock() = test;
    }

    pub fn is(&self, test: FailureTest) -> bool {
        *self.0.lock() == Some(test)
    }

    /// Returns whether this failure is set, and clears it.
    pub fn take(&self, test: FailureTest) -> bool {
        let mut active = self.0.lock();
        let is_set = *active == Some(test);
        if is_set {
            *active = None;
        }
        is_set
    }

    /// If `test` is the armed failure, replaces it with `next`.
    pub fn replace(&self, test: FailureTest, next: FailureTest) {
        if self.take(test) {
            self.set(Some(next));
        }
    }

    /// Exits the process if this failure is set.
    pub fn crash_if(&self, test: FailureTest) {
        if self.is(test) {
            crash(test);
        }
    }
}

static CRASH_HOOK: OnceLock<fn()> = OnceLock::new();

/// Sets a function to call before the process exits for a test. `ovsdb-server` removes its socket files even then, and
/// Open vSwitch's tests wait for that.
pub fn set_crash_hook(hook: fn()) {
    // Later calls pass the same function.
    let _ = CRASH_HOOK.set(hook);
}

/// Exits the process abruptly, to simulate a crash.
pub fn crash(test: FailureTest) -> ! {
    tracing::error!("failure test {}: exiting", test.name());
    if let Some(hook) = CRASH_HOOK.get() {
        hook();
    }
    std::process::exit(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_test_has_unique_name() {
        for test in FailureTest::ALL {
            assert_eq!(FailureTest::from_name(test.name()), Some(test));
        }
        assert_eq!(FailureTest::from_name("clear"), None);
    }

    #[test]
    fn taken_failure_test_is_cleared() {
        use FailureTest::{DelayElection, StopRaftRpc, TransferLeadership};
        let active = ActiveFailureTest::default();
        active.set(Some(StopRaftRpc));
        active.replace(DelayElection, TransferLeadership);
        assert!(active.is(StopRaftRpc) && active.is(StopRaftRpc));
        active.replace(StopRaftRpc, TransferLeadership);
        assert!(!active.take(StopRaftRpc));
        assert!(active.take(TransferLeadership) && !active.take(TransferLeadership));
    }
}
