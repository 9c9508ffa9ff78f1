//! The view of the interconnection: which zones are connected, who learns what from whom, what is wrong and what
//! to do about it.
//!
//! `ic-observer` produces a [`view::View`]. The terminal, JSON, metrics and the status page all show this view, and none
//! of them computes anything of its own. An *issue* is something that is wrong now. It becomes a *finding* when it has
//! lasted for its delay.

pub mod acceptance;
#[cfg(any(test, feature = "examples"))]
pub mod examples;
pub mod finding;
pub mod format;
pub mod guard_wording;
pub mod hashes;
pub mod kube_ovn;
pub mod learning;
pub mod name_order;
pub mod ovn_bugs;
pub mod text;
pub mod unseen;
pub mod view;
