//! Watches the interconnection over time, and produces the view with its findings and events.
//!
//! Start at [`observer::Observer`], which owns and calls all other parts. Nothing here does I/O or reads a clock.
//!
//! | Term | Meaning |
//! |---|---|
//! | sighting | what one server has seen of a session that has written a zone's rows |
//! | census | a snapshot of all zones and sessions, which determines which zones are connected |
//! | shortage | several zones have fewer sessions than they need, and it is unknown which of them lack one |
//! | contest | several clients write one zone's rows, as two clusters with the same name do |
//! | hold | a northbound database that was created empty closes the sessions of an earlier database's zones |
//! | visit | a session that has ended after its client has read the server's role in `_Server` |

pub mod clock_step;
pub mod events;
mod findings;
pub mod guard;
pub mod hold;
mod load;
mod members;
pub mod messages;
pub mod observer;
mod peers;
pub mod remembered;
mod renaming;
pub mod reports;
pub mod row_commands;
pub mod selection;
mod sessions;
#[cfg(test)]
mod tests;
mod time;
mod verdict;
mod wording;

pub use sessions::location::MIN_QUIET_SESSION;
pub use verdict::{acceptances::AcceptanceChange, lapses::Absence};
