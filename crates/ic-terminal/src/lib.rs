//! Shows the view in a terminal: each function returns what a command prints.
//!
//! The texts contain colour codes, which the program removes if the output is not a terminal. No line is wider than
//! [`width()`], except for commands to be copied. Colour is never the only way in which information is shown. Only the
//! first line of a finding starts with "! ".

mod acceptances;
mod doctor;
mod events;
pub mod excerpts;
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
mod tunnels;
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
