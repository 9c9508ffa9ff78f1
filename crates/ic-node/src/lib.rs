//! A node of the interconnection: what `ovn-ic-db run` does.
//!
//! [`run`] serves both databases, as configured by `ic-settings`. In a cluster, [`member`] manages the lifecycle of
//! each database's Raft member. [`view`] tracks the databases and the other members, and [`http`] serves the status
//! page, the API, metrics and probes.

pub mod backups;
mod blank_host;
mod clock;
pub mod guard;
pub mod hints;
pub mod hold;
pub mod http;
pub mod log_rotation;
pub mod member;
mod observed_server;
mod open_files;
mod pod_labels;
pub mod row_listeners;
pub mod run;
pub mod schemas;
mod server_addresses;
mod service_manager;
mod standalone;
mod start_screen;
pub mod tls_rows;
pub mod transit_switches;
pub mod view;
pub mod zombie_reaper;
pub mod zones_file;
