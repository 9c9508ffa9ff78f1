//! The event log, and what is added to it.

pub mod finding_events;
mod gateway_changes;
pub mod history;
pub mod log;
pub mod member_events;
pub mod zone_changes;
