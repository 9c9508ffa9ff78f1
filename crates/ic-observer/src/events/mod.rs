//! The event log and the sources of events.

pub mod finding_events;
mod gateway_changes;
pub mod history;
pub mod log;
pub mod member_events;
mod starts;
pub mod zone_changes;
