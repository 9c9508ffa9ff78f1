//! `ovn-ic-db status`: shows the interconnection. Queries the servers' client ports.
//!
//! The layout of the screen is in `status.rs` of the crate `ic-terminal`. That of `--all` is in [`all_servers`] for
//! the servers, and in `status_all.rs` for the interconnection.

mod all;
pub mod all_servers;
mod watch;

use std::process::ExitCode;

use ic_client::exit;
use ic_client::flags::{OutputFormat, QueryFlags};
use ic_client::view_query::ViewQuery;
use ovsdb_daemon::program;

use crate::command_line::StatusFlags;
use crate::screen_output::print_screen;

/// Runs the command. Returns exit status 0 if both databases are served with a known leader, and 1 if not.
pub fn main(flags: &StatusFlags) -> Result<ExitCode, ExitCode> {
    match (flags.query.format, flags.all) {
        _ if flags.watch => watch::main(&flags.query),
        (OutputFormat::Text, false) => show_view(&flags.query),
        _ => all::main(&flags.query),
    }
}

fn show_view(flags: &QueryFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(flags)?;
    let reply = query.run(None)?;
    print_screen(&(reply.preface() + &ic_terminal::status(&reply.view)));
    if !reply.view.is_served() {
        return Ok(ExitCode::FAILURE);
    }
    program::block_on(query.check_northbound())
        .map_err(exit::failure)?
        .map_err(|failure| failure.print())?;
    Ok(ExitCode::SUCCESS)
}
