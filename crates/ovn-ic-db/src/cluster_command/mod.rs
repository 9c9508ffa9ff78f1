//! `ovn-ic-db cluster members`, `remove` and `transfer-leader`.

mod local_members;
mod quorum;
mod remove;
mod transfer_leader;

use std::process::ExitCode;

use ic_view::terminal;
use ovsdb_daemon::program;
use serde_json::{Value, json};

use crate::command_line::{LocalMemberFlags, OutputFormat, QueryFlags};
use crate::screen_output::{print_json, print_screen};
use crate::view_query::ViewQuery;
use local_members::LocalMembers;
pub use remove::main as remove;
pub use transfer_leader::main as transfer_leader;

/// Shows the members. Returns exit status 0 if both databases are served with a known leader, and 1 if not.
pub fn members(flags: &QueryFlags) -> ExitCode {
    let view = match ViewQuery::from_flags(flags).and_then(|query| query.run(None)) {
        Ok(reply) => reply.view,
        Err(status) => return status,
    };
    match flags.format {
        OutputFormat::Text => print_screen(&terminal::members(&view)),
        OutputFormat::Json => {
            print_json(&json!({"databases": view.databases, "members": view.members}))
        }
    };
    match view.is_served() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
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
