//! The pages of docs/user as transcripts that can be typed again.
//!
//! `document` reads them, and [`Site`] is the hosts that they speak of, on which a test follows one section after the
//! other. A test has only what comes before a procedure, and what is to be seen afterwards.

mod document;
mod machine;
mod output;
mod site;

pub use document::{Section, Step, anchor, example, root, sections, steps};
pub use output::missing;
pub use site::{Old, Site};
