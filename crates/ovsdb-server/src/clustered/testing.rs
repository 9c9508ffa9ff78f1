//! Messages and state machines of transaction forwarding between ovn-ic-db members, for tests and fuzzers that need no
//! cluster.

pub use super::conversion_protocol::{
    read_conversion_reply, read_conversion_request, write_conversion_request,
};
pub use super::core::forwarding::{ForwardQueue, ForwardResolution, LoggedExecution};
pub use super::core::requests::FollowerRequests;
pub use super::protocol::{
    ClientPermissions, ForwardOutcome, ForwardReply, ForwardRequest, ForwardResult,
    ForwardedTransaction,
};
