//! Adds the findings from the zones' own databases to a view.

use std::process::ExitCode;
use std::time::Duration;

use ic_view::view::View;

use crate::client::view_query::ViewQuery;
use crate::client::zones::ZoneQuery;
use crate::command_line::ZoneFlags;

/// Time after which the zones are read again if they differ from the interconnection, as a change may be on its way.
const SETTLING_TIME: Duration = Duration::from_secs(2);

/// Returns the view, with what the zones of the flags show. Prints an error and returns the exit status if there is none.
pub fn view(query: &ViewQuery, flags: &ZoneFlags) -> Result<View, ExitCode> {
    let zones = ZoneQuery::from_flags(flags)?;
    let mut view = query.run(None)?.view;
    let Some(zones) = zones else {
        return Ok(view);
    };
    for is_last in [false, true] {
        let mut reading = zones.read(query);
        let examination = ic_zones::examine(&reading.evidence, &mut |zone, packet| {
            reading.tracer.trace(zone, packet)
        });
        if is_last || !examination.may_be_in_progress {
            examination.add_to(&mut view, &reading.evidence);
            view.notes
                .extend(reading.notes.into_iter().chain(reading.tracer.notes));
            break;
        }
        drop(reading);
        std::thread::sleep(SETTLING_TIME);
    }
    Ok(view)
}
