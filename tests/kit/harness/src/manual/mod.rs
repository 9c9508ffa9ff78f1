//! Runs the pages of docs/user as transcripts.
//!
//! `document` parses the pages. [`Site`] provides the hosts that they refer to, on which a test runs one section after
//! another. The test itself contains only the setup for a procedure and the checks after it.

mod document;
mod machine;
mod output;
mod site;

pub use document::{Section, Step, anchor, example, root, sections, steps};
pub use output::missing;
pub use site::{Old, Site};
