//! Adds the findings from the zones' own databases to a view.

use std::process::ExitCode;

use ic_client::flags::ZoneFlags;
use ic_client::view_query::{ViewQuery, ViewReply};
use ic_client::zones::ZoneQuery;
use ic_view::view::Check;

/// Returns the view with what the zones of the flags show, whether each look into them has succeeded, and the commands
/// that make up for a failed one. Prints an error and returns the exit status if there is no view.
pub fn view(
    query: &ViewQuery,
    flags: &ZoneFlags,
) -> Result<(ViewReply, bool, Vec<Check>), ExitCode> {
    let zones = ZoneQuery::from_flags(flags)?;
    let mut reply = query.run(None)?;
    let Some(zones) = zones else {
        return Ok((reply, true, Vec::new()));
    };
    let mut reading = zones.read(query);
    let examination = ic_zones::examine(&reading.evidence, &mut |zone, packet| {
        reading.tracer.trace(zone, packet)
    });
    let (is_complete, further): (bool, Vec<Check>) =
        (examination.is_complete, examination.further.clone());
    examination.add_to(&mut reply.view, &reading.evidence);
    Ok((reply, is_complete, further))
}
