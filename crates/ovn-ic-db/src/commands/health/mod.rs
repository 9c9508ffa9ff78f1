//! `ovn-ic-db health`: prints one line and returns an exit status, for container probes.

mod member;
mod result;

use std::process::ExitCode;
use std::time::Duration;

use ic_client::flags::ServerFlags;
use ic_client::server_status::{Summary, query};
use ic_client::{ServerAddresses, exit};
use ic_schemas::IcDatabase;
use ovsdb_daemon::program;

use crate::command_line::HealthFlags;
use member::MemberView;
use result::{HealthRequirement, HealthResult};

/// Runs the command. Returns exit status 0 if the server is healthy, and 1 if not.
pub fn main(flags: &HealthFlags) -> Result<ExitCode, ExitCode> {
    let servers = ServerFlags {
        run_dir: flags.run_dir.clone(),
        ..ServerFlags::default()
    };
    let remotes = ServerAddresses::from_flags(&servers)?;
    let limit = Duration::from_secs(flags.timeout);
    let requirement = match (flags.alive, flags.may_wait) {
        (true, _) => HealthRequirement::Alive,
        (false, true) => HealthRequirement::ServesOrWaits,
        (false, false) => HealthRequirement::Serves,
    };
    let fault = async {
        // The other requirements are those of liveness probes, and a restart only sets a slow member back.
        let server = remotes.of(IcDatabase::Southbound).first();
        let server = server.filter(|_| requirement == HealthRequirement::Serves)?;
        MemberView::query(server, limit).await?.fault()
    };
    let queries = async { tokio::join!(query::query_all(&remotes, limit), fault) };
    let (replies, fault) = program::block_on(queries).map_err(exit::failure)?;
    let mut result = HealthResult::of(Summary::of_both(&replies).into(), requirement);
    if let Some(fault) = fault {
        result.fail(&fault);
    }
    program::print(&format!("{}\n", result.line));
    Ok(if result.healthy {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
