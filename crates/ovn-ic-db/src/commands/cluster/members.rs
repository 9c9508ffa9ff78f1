//! `ovn-ic-db cluster members`.

use std::process::ExitCode;

use ic_client::flags::{OutputFormat, QueryFlags};
use ic_client::view_query::ViewQuery;
use ic_protocol::methods::ExcerptKind;
use serde_json::json;

use crate::screen_output::{print_json, print_screen};

/// Shows the members. Returns exit status 0 if both databases are served with a known leader, and 1 if not.
pub fn main(flags: &QueryFlags) -> Result<ExitCode, ExitCode> {
    let reply = ViewQuery::from_flags(flags)?.run_for(ExcerptKind::Choice)?;
    let (preface, view) = (reply.preface(), reply.view);
    match flags.format {
        OutputFormat::Text => print_screen(&(preface + &ic_terminal::members(&view))),
        OutputFormat::Json => print_json(
            &json!({"databases": view.databases, "members": view.members, "not_joined": view.not_joined}),
        ),
    };
    Ok(if view.is_served() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
