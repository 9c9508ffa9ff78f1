//! The view of the interconnection: which zones are connected, who learns what from whom, what is wrong and what
//! to do about it.
//!
//! A [`view::View`] is made from the contents of both databases, the clients that write them, and what the members of
//! the cluster report. The terminal, JSON, metrics and the page in the browser all show this view, and none of them
//! computes anything of its own. Nothing here does I/O or reads a clock.

pub mod acceptance;
pub mod clients;
pub mod clock_step;
pub mod contents;
#[cfg(any(test, feature = "examples"))]
pub mod examples;
pub mod finding;
pub mod format;
pub mod guard;
pub mod input;
pub mod learning;
pub mod listing;
pub mod observer;
pub mod page;
pub mod terminal;
pub mod text;
pub mod unseen;
pub mod view;
