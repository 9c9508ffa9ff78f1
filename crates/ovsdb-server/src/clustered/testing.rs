//! Exposes the forwarding messages and state machines to tests and fuzzers that run without a cluster, and lets
//! simulations slow down a leader.

use std::cell::Cell;
use std::time::Duration;

pub use super::conversion_protocol::{
    read_conversion_reply, read_conversion_request, write_conversion_request,
};
pub use super::core::forwarding::{ForwardQueue, ForwardResolution, LoggedExecution};
pub use super::core::requests::FollowerRequests;
pub use super::protocol::{
    ClientPermissions, ForwardOutcome, ForwardReply, ForwardRequest, ForwardResult,
    ForwardedTransaction,
};

thread_local! {
    static EXECUTION_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Sets the time that leaders on this thread take for each request of a follower. Work takes no simulated time, so their
/// queues would never fill otherwise.
pub fn set_execution_time(time: Duration) {
    EXECUTION_TIME.set(time);
}

pub(super) async fn pass_execution_time() {
    let time = EXECUTION_TIME.get();
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}
