//! A server as a process: settings, threads, logging, the control socket, TLS keys, exit status.
//!
//! A [`database_server::DatabaseServer`] is one service with its sockets and files. `ovn-ic-db run` opens one for each
//! of its two databases, `ovn-ic-db ovsdb-server` a single one for all of its databases.

mod cgroup;
pub mod control;
pub mod database_server;
mod file_renewal;
pub mod logging;
mod panic_hook;
pub mod pid_file;
pub mod program;
pub mod remote_reconciler;
mod reporter;
pub mod settings;
pub mod shutdown;
pub mod threads;
pub mod tls_sources;
