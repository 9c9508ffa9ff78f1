//! `ovn-ic-db health`: prints one line and returns an exit status, for container probes.

mod result;

use std::process::ExitCode;
use std::time::Duration;

use crate::client::ServerAddresses;
use crate::client::server_status::{Summary, query};
use crate::command_line::{HealthFlags, ServerFlags};
use ovsdb_daemon::program;
use result::{HealthRequirement, HealthResult};

/// Runs the command. Returns exit status 0 if the server is healthy, and 1 if not.
pub fn main(flags: &HealthFlags) -> ExitCode {
    let servers = ServerFlags {
        run_dir: flags.run_dir.clone(),
        ..ServerFlags::default()
    };
    let remotes = match ServerAddresses::from_flags(&servers) {
        Ok(remotes) => remotes,
        Err(status) => return status,
    };
    let limit = Duration::from_secs(flags.timeout);
    let replies = match program::block_on(query::query_all(&remotes, limit)) {
        Ok(replies) => replies,
        Err(error) => return program::fail(&error.to_string(), ExitCode::FAILURE),
    };
    let requirement = match (flags.alive, flags.may_wait) {
        (true, _) => HealthRequirement::Alive,
        (false, true) => HealthRequirement::ServesOrWaits,
        (false, false) => HealthRequirement::Serves,
    };
    let result = HealthResult::of(Summary::of_both(&replies).into(), requirement);
    program::print(&format!("{}\n", result.line));
    match result.healthy {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}
