//! A node of the interconnection: what `ovn-ic-db run` does.
//!
//! [`run`] serves both databases, as `ic-settings` configures it. In a cluster, [`member`] is the life
//! of each database's Raft member. [`view`] follows the databases and the other members, and [`http`] serves the page,
//! the API, metrics and probes.

mod blank_host;
pub mod guard;
pub mod hints;
pub mod hold;
pub mod http;
pub mod log_rotation;
pub mod member;
mod observed_server;
mod open_files;
mod pod_labels;
pub mod run;
pub mod schemas;
mod service_manager;
mod standalone;
mod start_screen;
pub mod tls_rows;
pub mod transit_switches;
pub mod view;
pub mod zombie_reaper;
