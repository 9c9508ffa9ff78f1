//! `ovn-ic-db cluster`: one module for each subcommand, and what those share that change a running cluster.

mod add;
mod keep_this_or_join_other;
mod local_members;
mod members;
mod ok_to_stop;
mod permissions;
mod quorum;
mod recover;
mod remove;
mod transfer_leader;

use std::process::ExitCode;

use ic_client::flags::OutputFormat;
use ovsdb_daemon::program;
use serde_json::Value;

use crate::command_line::{ClusterCommand, LocalMemberFlags};
use crate::screen_output::print_json;
use keep_this_or_join_other::Decision;
use local_members::LocalMembers;

pub fn main(command: &ClusterCommand) -> ExitCode {
    match command {
        ClusterCommand::Members(flags) => members::main(flags),
        ClusterCommand::Add(flags) => add::main(flags),
        ClusterCommand::Remove(flags) => remove::main(flags),
        ClusterCommand::OkToStop(flags) => ok_to_stop::main(flags),
        ClusterCommand::TransferLeader(flags) => transfer_leader::main(flags),
        ClusterCommand::Recover(flags) => recover::main(flags),
        ClusterCommand::KeepThis(flags) => keep_this_or_join_other::main(flags, Decision::KeepThis),
        ClusterCommand::JoinOther(flags) => {
            keep_this_or_join_other::main(flags, Decision::JoinOther)
        }
    }
}

/// Runs a command that changes the cluster, and prints its result if JSON is wanted. Returns the exit status.
fn run_change(
    flags: &LocalMemberFlags,
    change: impl AsyncFnOnce(&LocalMembers) -> anyhow::Result<Value>,
) -> ExitCode {
    let local = match LocalMembers::from_flags(flags) {
        Ok(local) => local,
        Err(status) => return status,
    };
    match program::block_on(change(&local))
        .map_err(anyhow::Error::from)
        .flatten()
    {
        Ok(result) if flags.format == OutputFormat::Json => print_json(&result),
        Ok(_) => ExitCode::SUCCESS,
        Err(error) => program::fail(&format!("{error:#}"), ExitCode::FAILURE),
    }
}

/// Prints a step of a change, unless JSON is wanted.
fn print_step(flags: &LocalMemberFlags, text: &str) {
    if flags.format == OutputFormat::Text {
        program::print(text);
    }
}
