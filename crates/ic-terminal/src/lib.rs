//! Shows the view in a terminal: each function returns what a command prints.
//!
//! The texts have colours; where there is no terminal, the program removes them. No line is wider than [`width()`], except
//! for commands to be copied. Nothing is said by colour alone, and "! " at the start of
//! a line begins a finding and nothing else.

mod acceptances;
mod doctor;
mod events;
mod findings;
mod guard;
mod members;
pub mod names;
mod removal;
mod status;
mod status_all;
pub mod style;
pub mod table;
mod trace;
mod width;
mod wrap;
mod zone;
mod zones;

#[cfg(test)]
mod tests;

pub use doctor::doctor;
pub use events::{EventLog, events};
pub use guard::{guard, guard_summary};
pub use members::members;
pub use removal::{OtherRows, zone_removal, zone_removal_refusal};
pub use status::status;
pub use status_all::status_all;
pub use trace::trace;
pub use width::{WIDTH, set_width, width};
pub use wrap::{paragraph, wrap, write_styled_item};
pub use zone::zone_show;
pub use zones::zone_list;

/// Returns a text without its colours.
pub fn plain(text: &str) -> String {
    anstream::adapter::strip_str(text).to_string()
}
