//! `ovn-ic-db trace`: shows the path between two addresses, subnets or zones.

use std::process::ExitCode;

use ic_client::exit;
use ic_client::flags::OutputFormat;
use ic_client::view_query::ViewQuery;
use ic_client::zones::ZoneQuery;
use ic_protocol::methods::TraceReply;
use ic_view::unseen::add_key_flags;
use ic_view::view::Answer;
use ovsdb_daemon::program;

use crate::command_line::TraceFlags;
use crate::screen_output::{print_json, print_screen};

/// Exit status for an end that is no address, subnet or zone. Invalid flags have it too.
const INVALID: u8 = 2;

/// Exit status if the rows cannot show whether there is a path, or if a look into the zones has failed.
const UNKNOWN: u8 = 3;

/// Runs the command. Returns its exit status.
pub fn main(flags: &TraceFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(&flags.query)?.at_target();
    let zones = ZoneQuery::from_flags(&flags.zones)?;
    let reply = program::block_on(query.trace(&flags.from, &flags.to, flags.switch.as_deref()))
        .map_err(exit::failure)?;
    let mut trace = match reply.map_err(|failure| failure.print())? {
        TraceReply::Trace(trace) => trace,
        TraceReply::Invalid { invalid } => {
            let why = invalid.to_string();
            return Err(program::fail(&ovsdb_util::text::line(&why), INVALID.into()));
        }
    };
    if let Some(zones) = zones {
        let mut reading = zones.read(&query);
        ic_zones::refine_trace(&mut trace, &reading.evidence, &mut |zone, packet| {
            reading.tracer.trace(zone, packet)
        });
        // These checks replace those of the server, which had the flags.
        if let Ok(Ok(reply)) = program::block_on(query.view(None)) {
            add_key_flags(
                &mut trace.checks,
                reply.view.guard.as_ref(),
                &reply.view.zones,
            );
        }
    }
    flags.query.servers.fill_in(&mut trace.checks, &[]);
    let printed = match flags.query.format {
        OutputFormat::Text => print_screen(&ic_terminal::trace(&trace)),
        OutputFormat::Json => print_json(&trace),
    };
    Ok(match trace.answer {
        Answer::Path => printed,
        Answer::NoPath => ExitCode::FAILURE,
        Answer::Unknown => ExitCode::from(UNKNOWN),
    })
}
