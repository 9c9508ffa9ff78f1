//! Metrics of the guard.

use ic_view::view::{GuardMode, GuardView};

use super::catalogue::{GUARD_MODE, GUARD_REFUSALS, GUARD_WITHHELD};
use super::exposition::Exposition;
use super::interconnection::{MAX_ZONES, OTHER_ZONES, is_label};
use crate::guard::{Guard, RefusalKind};

/// Adds the mode and the withheld routes.
pub fn add_view(exposition: &mut Exposition, guard: &GuardView) {
    for (mode, name) in [
        (GuardMode::Off, "off"),
        (GuardMode::Report, "report"),
        (GuardMode::Enforce, "enforce"),
    ] {
        exposition.flag(&GUARD_MODE, &[name], guard.mode == mode);
    }
    let (mut named, mut others) = (0, 0);
    for zone in guard.zones.iter().filter(|zone| zone.withheld_count > 0) {
        let count = zone.withheld_count as u64;
        if is_label(&zone.name) && named < MAX_ZONES {
            named += 1;
            exposition.number(&GUARD_WITHHELD, &[&zone.name], count);
        } else {
            others += count;
        }
    }
    exposition.number(&GUARD_WITHHELD, &[OTHER_ZONES], others);
}

/// Adds what this server's guard of a database has refused.
pub fn add_refusals(exposition: &mut Exposition, database: &str, guard: &Guard) {
    for (kind, name) in [
        (RefusalKind::Connection, "connection"),
        (RefusalKind::Write, "write"),
        (RefusalKind::Raft, "raft"),
    ] {
        for (is_enforced, mode) in [(true, "enforce"), (false, "report")] {
            let count = guard.refusal_count(kind, is_enforced);
            exposition.number(&GUARD_REFUSALS, &[database, name, mode], count);
        }
    }
}
