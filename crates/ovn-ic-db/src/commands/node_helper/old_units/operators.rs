//! Selects the units that a rollback to the old container unblocks. It performs no I/O.
//!
//! The operator's own unit may be what starts that container. The distribution's units stay blocked, as the current
//! databases stay in our directory.

use super::survey::SurveyItem;
use super::{SERVICE, UNITS, script, wants_debians_servers};
use crate::commands::node_helper::migration::sources::values;
use crate::commands::node_helper::service::unit::{runs_old_servers, runs_this_program};

/// Returns the script that removes the drop-ins of the operator's units among these blocked ones.
pub fn unblock(blocked: &[SurveyItem<'_>]) -> String {
    script(UNITS.iter().filter_map(|(name, _)| {
        let unit = blocked.iter().find(|it| it.name == *name)?;
        if unit.text.is_empty() {
            // The operator may yet write or restore a unit of this name. Debian's has no server of its own.
            return (*name == SERVICE).then(|| format!("unblock {name}"));
        }
        let advice = format!(
            "The unit {name} is no longer blocked. If it starts the old container, run \"systemctl enable {name}\"."
        );
        is_operators(unit).then(|| format!("unblock {name} && echo '{advice}'"))
    }))
}

/// The text decides, as operators edit copies of packaged units, and put their own into any directory. Both a mask and
/// our own unit may hide the distribution's.
fn is_operators(unit: &SurveyItem<'_>) -> bool {
    let text = unit.text;
    let is_masked = values(text, "ExecStart=").is_empty();
    let runs_on_host = runs_old_servers(text) && !unit.has("spared");
    !(is_masked || runs_on_host || wants_debians_servers(text) || runs_this_program(text))
}
