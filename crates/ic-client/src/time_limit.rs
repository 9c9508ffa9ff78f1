//! Limits the time for which a command waits, and words the failure.

use std::time::Duration;

use ovsdb_net::client::CallError;

/// Time to wait for a reply on a connection that has been idle, as it may have died silently. After it, all servers are
/// asked again.
pub const REUSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Work has not ended within this time.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("no answer within {} s", .0.as_secs())]
pub struct TimedOut(Duration);

impl TimedOut {
    /// Returns the words for a message that says "No answer" itself, or for work that expects no answer.
    pub fn reason(self) -> String {
        format!("timed out after {} s", self.0.as_secs())
    }
}

impl From<TimedOut> for CallError {
    fn from(late: TimedOut) -> CallError {
        CallError::Rejected(late.to_string())
    }
}

/// Runs `work` for at most `limit`.
///
/// # Errors
/// If it has not ended by then.
pub async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, TimedOut> {
    let result = tokio::time::timeout(limit, work).await;
    result.map_err(|_| TimedOut(limit))
}
