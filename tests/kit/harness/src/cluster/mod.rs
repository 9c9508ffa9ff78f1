//! A cluster of real servers for tests with faults. Clients write and monitor during the faults, and a checker verifies
//! their history afterwards.
//!
//! [`run`] starts a [`Cluster`] of Debian's `ovsdb-server`, of ovn-ic-db, or of both, and keeps its files when the test
//! fails. A [`workload`] of raw clients and `ovn-ic-nbctl` runs during the faults. [`check`] compares its [`history`]
//! with the data of all members.

pub mod check;
mod cli;
pub mod contents;
pub mod ctl_writer;
pub mod far_sites;
pub mod harness;
pub mod history;
pub mod large_rows;
pub mod network;
mod options;
mod plan;
mod programs;
pub mod recorder;
pub mod rows;
pub mod session;
mod site;
mod states;
pub mod status;
pub mod storm;
pub mod stranger;
pub mod watcher;
pub mod workload;
pub mod writer;

pub use harness::{Cluster, run};
pub use network::Wiring;
pub use options::{DEFAULT_TIMER, Options, STEADY_TIMER};
pub use plan::Plan;
pub use session::Aim;
pub use site::{Manner, Site, Variables};
pub use workload::{Workload, under_workload};

pub use crate::node::{Kind, Node};
