//! Serving OVSDB databases to clients.
//!
//! A [`database::Database`] executes transactions one by one on its newest version. It proposes their changes
//! to a [`commit_log::CommitLog`], which makes them durable. Readers use the committed version. This crate does
//! not depend on OVN-IC.

pub mod abandonment;
mod accept;
pub mod admission;
pub mod clustered;
pub mod commit_log;
pub mod counters;
pub mod database;
pub mod database_handles;
pub mod dial;
pub mod file_form;
pub mod hand_over;
mod host_check;
pub mod job;
pub mod listener;
pub mod local_members;
pub mod locks;
mod mailbox;
pub mod memory;
pub mod memory_stats;
pub mod message_log;
mod monitors;
pub mod outbox;
pub mod own_transaction;
mod per_host_log_limit;
pub mod policy;
pub mod program_methods;
pub mod rejected_clients;
pub mod remote;
pub mod remote_context;
pub mod remotes;
pub mod report;
pub mod resume_check;
pub mod server_database;
pub mod service;
mod session;
pub mod standalone;
pub mod table_log;
