//! Simulates whole clusters in one thread, with simulated time, networks and disks.
//!
//! A [`Scenario`](scenario::Scenario) lists the steps that happen to a cluster. A [`Mixture`](mixtures::Mixture)
//! generates it from a seed. The members run the real code, from the file to the database that clients write to. Each
//! run of a scenario has the same trace. `docs/dev/simulation.md` describes the use.

mod actions;
mod bootstrap;
mod checks;
mod clients;
mod cluster;
pub mod command_line;
mod database;
mod draws;
mod guarded;
pub mod legacy;
mod logs;
mod member;
pub mod mixtures;
mod network;
mod nodes;
pub mod run;
pub mod scenario;
pub mod seeds;
mod sessions;
pub mod shorten;
mod system;
mod trace;
