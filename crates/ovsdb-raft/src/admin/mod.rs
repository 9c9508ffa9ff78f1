//! The `cluster/...` control socket commands, which manage a member.
//!
//! [`checks`] decides from the member's status whether a command is allowed, a [`MemberAdmin`] starts to execute it,
//! and [`commands`] combines both. The replies are the same as in `ovsdb-server`.

pub mod checks;
pub mod commands;

use crate::entry::ServerId;
use crate::failure_test::FailureTest;
use crate::status::MemberStatus;

/// Reason why a command failed, as a message for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AdminError(pub String);

impl AdminError {
    fn new(text: &str) -> AdminError {
        AdminError(text.to_owned())
    }
}

/// Administration of one member of a database's cluster.
///
/// No method blocks. Longer operations continue in the background, and the status shows their progress. The status may
/// have changed since a command was checked. In this case the function returns an error.
pub trait MemberAdmin: Send + Sync {
    fn status(&self) -> MemberStatus;

    /// Starts to remove another member. This server must be the leader.
    ///
    /// # Errors
    /// If the removal cannot be started.
    fn remove(&self, server: ServerId) -> Result<(), AdminError>;

    /// Asks the leader to remove another member. Returns false if the request cannot be sent.
    fn ask_to_remove(&self, server: ServerId) -> bool;

    /// Starts to leave the cluster. A leader transfers its leadership first.
    ///
    /// # Errors
    /// If leaving cannot be started.
    fn leave(&self) -> Result<(), AdminError>;

    /// Starts to change the election timer of all members. This server must be the leader.
    ///
    /// # Errors
    /// If the change cannot be started.
    fn change_election_timer(&self, milliseconds: u64) -> Result<(), AdminError>;

    /// Limits the messages and bytes that may be queued for each connection with another member. If `bytes` is 0, the
    /// initial limit applies.
    ///
    /// # Errors
    /// If the server has not joined yet.
    fn set_backlog_threshold(&self, messages: usize, bytes: usize) -> Result<(), AdminError>;

    /// Starts to transfer leadership to the member `to`, or by default to the most up-to-date member. Without `to`,
    /// this server must be the leader.
    ///
    /// # Errors
    /// If the transfer cannot be started. That is always the case until the server has joined its cluster.
    fn transfer_leadership(&self, to: Option<ServerId>) -> Result<(), AdminError> {
        let _ = to;
        Err(AdminError::new("not the leader"))
    }

    /// Arms a test failure, or clears it if `test` is `None`.
    ///
    /// # Errors
    /// If this failure is not supported.
    fn test_failure(&self, test: Option<FailureTest>) -> Result<(), AdminError>;
}
