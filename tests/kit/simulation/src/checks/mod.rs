//! The checks of a story: promises at the moment when a member sends them, and the data at the end.

mod end;
mod hanging_leader;
pub mod history;
pub mod progress;
pub mod promises;
mod repeats;
pub mod steady_leader;
mod synced_log;
