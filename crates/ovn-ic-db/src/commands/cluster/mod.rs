//! `ovn-ic-db cluster`: one module for each subcommand, and shared code for the subcommands that change a running
//! cluster.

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
mod zone_ports;

use std::process::ExitCode;

use ic_client::exit;
use ic_client::flags::OutputFormat;
use ovsdb_daemon::program;
use serde_json::Value;

use crate::command_line::{ClusterCommand, LocalMemberFlags};
use crate::screen_output::print_json;
use keep_this_or_join_other::Decision;
use local_members::LocalMembers;

pub fn main(command: &ClusterCommand) -> Result<ExitCode, ExitCode> {
    match command {
        ClusterCommand::Members(flags) => members::main(flags),
        ClusterCommand::Add(flags) => {
            run_change(&flags.local, async |local| add::add(local, flags).await)
        }
        ClusterCommand::Remove(flags) => run_change(&flags.local, async |local| {
            remove::remove(local, flags).await
        }),
        ClusterCommand::OkToStop(flags) => ok_to_stop::main(flags),
        ClusterCommand::TransferLeader(flags) => run_change(&flags.local, async |local| {
            transfer_leader::transfer(local, flags).await
        }),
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
) -> Result<ExitCode, ExitCode> {
    let local = LocalMembers::from_flags(flags)?;
    let result = exit::block_on(change(&local))?;
    Ok(match flags.format {
        OutputFormat::Text => ExitCode::SUCCESS,
        OutputFormat::Json => print_json(&result),
    })
}

/// Prints a step of a change, unless JSON is wanted.
fn print_step(flags: &LocalMemberFlags, text: &str) {
    if flags.format == OutputFormat::Text {
        program::print(text);
    }
}
