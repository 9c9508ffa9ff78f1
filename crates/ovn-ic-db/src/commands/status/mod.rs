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
use ic_protocol::methods::ExcerptKind;
use ic_view::view::View;
use ovsdb_daemon::program;

use crate::command_line::StatusFlags;
use crate::screen_output::print_screen;

/// Exit status if no transit switch has the selected name. Invalid flags have it too.
const INVALID: u8 = 2;

/// Runs the command. Returns exit status 0 if both databases are served with a known leader, and 1 if not.
pub fn main(flags: &StatusFlags) -> Result<ExitCode, ExitCode> {
    let switch = flags.switch.as_deref();
    match (flags.query.format, flags.all) {
        _ if flags.watch => watch::main(&flags.query, switch),
        (OutputFormat::Text, false) => show_view(&flags.query, switch),
        _ => all::main(&flags.query, switch),
    }
}

/// Prints the nearest names and returns the exit status, if a view's switch does not exist.
fn check_selection(view: &View) -> Result<(), ExitCode> {
    match view.selection_error() {
        Some(why) => Err(program::fail(
            &ovsdb_util::text::line(&why.to_string()),
            INVALID.into(),
        )),
        None => Ok(()),
    }
}

fn show_view(flags: &QueryFlags, switch: Option<&str>) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(flags)?;
    program::block_on(show(&query, switch)).map_err(exit::failure)?
}

async fn show(query: &ViewQuery, switch: Option<&str>) -> Result<ExitCode, ExitCode> {
    let early_check = tokio::spawn({
        let query = query.clone();
        async move { query.check_northbound().await }
    });
    let reply = query
        .view_of_switch(switch, Some(ExcerptKind::Status))
        .await;
    let reply = reply.map_err(|failure| failure.print())?;
    check_selection(&reply.view)?;
    print_screen(&(reply.preface() + &ic_terminal::status(&reply.view)));
    if !reply.view.is_served() {
        return Ok(ExitCode::FAILURE);
    }
    let has_ended = early_check.is_finished();
    let mut check = early_check.await.map_err(exit::failure)?;
    // The server may still have been starting when the check failed.
    if has_ended && check.is_err() {
        check = query.check_northbound().await;
    }
    check.map_err(|failure| failure.print())?;
    Ok(ExitCode::SUCCESS)
}
