//! `ovn-ic-db doctor`: shows all findings with their suggested commands, and lists what was checked.

mod acceptance;
mod keys;
mod roll_call;
mod zones;

use std::process::ExitCode;

use ic_client::flags::OutputFormat;
use ic_client::view_query::ViewQuery;
use ic_protocol::methods::ExcerptKind;
use ic_view::view::{Finding, Severity};
use serde_json::json;

use self::roll_call::RollCall;
use crate::command_line::{DoctorCommand, DoctorFlags};
use crate::screen_output::{print_json, print_screen};

/// Exit status if there are warnings or a look has failed, but nothing is critical. 2 stands for invalid flags.
const WARNINGS_ONLY: u8 = 3;

/// Runs the command. Returns its exit status.
pub fn main(flags: &DoctorFlags) -> Result<ExitCode, ExitCode> {
    match &flags.command {
        None if flags.roll_call => {
            roll_call::run(&flags.query).and_then(|roll_call| show(flags, Some(&roll_call)))
        }
        None => show(flags, None),
        Some(DoctorCommand::Accept(flags)) => acceptance::accept(flags),
        Some(DoctorCommand::Revoke(flags)) => acceptance::revoke(flags),
    }
}

/// Prints the findings and the checks. Returns the exit status for the worst finding.
fn show(flags: &DoctorFlags, roll_call: Option<&RollCall>) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(&flags.query)?;
    let has_zones = !flags.zones.zone.is_empty() || !flags.zones.zone_nb.is_empty();
    let (reply, is_complete, mut further) = if has_zones || flags.query.format == OutputFormat::Json
    {
        zones::view(&query, &flags.zones)?
    } else {
        (query.run_for(ExcerptKind::Doctor)?, true, Vec::new())
    };
    let (preface, view) = (reply.preface(), reply.view);
    match flags.query.format {
        OutputFormat::Text => {
            let answers = roll_call.map(RollCall::text).unwrap_or_default();
            further.extend(ic_view::unseen::checks(&view));
            further.retain(|it| !(has_zones && it.is_about_zones()));
            ic_view::unseen::add_key_flags(&mut further, view.guard.as_ref(), &view.zones);
            flags.query.servers.fill_in(&mut further, &view.members);
            print_screen(&(preface + &answers + &ic_terminal::doctor(&view, &further, is_complete)))
        }
        OutputFormat::Json => print_json(&json!({
            "findings": view.findings, "pending": view.pending, "accepted": view.accepted,
            "checks": view.checks, "notes": view.notes, "roll_call": roll_call,
            "is_complete": is_complete
        })),
    };
    Ok(exit_status(&view.findings, is_complete))
}

fn exit_status(findings: &[Finding], is_complete: bool) -> ExitCode {
    // Critical findings are the smallest.
    match findings.iter().map(|finding| finding.severity).min() {
        None if is_complete => ExitCode::SUCCESS,
        Some(Severity::Critical) => ExitCode::FAILURE,
        Some(Severity::Warning) | None => ExitCode::from(WARNINGS_ONLY),
    }
}
