//! The view of the interconnection: which zones are connected, which routes each zone learns, what is wrong, and how to
//! fix it.
//!
//! `ic-observer` produces a [`view::View`]. The terminal, JSON, metrics and the status page all show this view, and
//! none of them computes anything of its own. An *issue* is a current problem. It becomes a *finding* once it has
//! outlasted its grace period.

pub mod acceptance;
#[cfg(any(test, feature = "examples"))]
pub mod examples;
pub mod extent;
pub mod finding;
pub mod format;
pub mod guard_wording;
pub mod hashes;
pub mod kube_ovn;
pub mod learning;
pub mod lookup;
pub mod name_order;
pub mod ovn_bugs;
pub mod protection;
pub mod short_list;
pub mod text;
pub mod tunnel_wording;
pub mod unseen;
pub mod view;
