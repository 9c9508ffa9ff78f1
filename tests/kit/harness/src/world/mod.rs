//! Two availability zones with their real programs, connected by one interconnection database.
//!
//! [`run`] performs a sequence of named checks with any [`Interconnect`] and returns a [`Report`]: the time of each
//! check, and the output of the `ovn-ic-*ctl` tools. A test runs it with `ovsdb-server` and with ovn-ic-db, and
//! compares the output.
//!
//! For another kind of server, such as a cluster, implement [`Interconnect`]. [`run_faults`] only performs the checks
//! that depend on the kind of server: its [`Fault`]s while two zones work.

pub mod central;
pub mod chassis;
pub mod checks;
pub mod ctl;
mod daemons;
pub mod database;
pub mod guarded;
pub mod home;
pub mod interconnect;
pub mod newer_ovn;
pub mod report;
pub mod sequence;
pub mod standalone;
pub mod zone;

pub use interconnect::{Fault, Interconnect, Side};
pub use report::Report;
pub use sequence::{TwoZones, run, run_faults};
