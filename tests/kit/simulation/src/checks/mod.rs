//! The checks of a scenario: each vote and acknowledgment is checked when a member sends it, and the data is checked at
//! the end.

mod end;
mod hanging_leader;
pub mod history;
mod lasting_partition;
mod openings;
pub mod progress;
pub mod promises;
mod repeats;
pub mod steady_leader;
mod synced_log;
