//! The order of a pass, once the observer has its input. The server and the hold's simulation both run it.
//!
//! The hold comes first, and does not depend on the detectors. One that panics may do so on the same rows again, and
//! would otherwise keep each `ovn-ic` waiting that has no transaction ID.

use std::time::Duration;

use ic_observer::hold::HoldEnd;
use ic_view::view::Timestamp;
use ovsdb_util::panics;

use crate::clock::milliseconds;

/// Pause after a panic. The same rows may cause it again, and must not fill the log.
pub(super) const RESTART_PAUSE: Duration = Duration::from_secs(10);

pub(crate) trait Pass {
    /// Runs the observer's half of the hold, and gives the node's half its evidence. Returns why the hold can end, if so.
    fn observe_hold(&mut self, now: Timestamp) -> Option<HoldEnd>;

    /// Adds or removes the mark if that is due.
    fn change_mark(&mut self, now: Timestamp, end: Option<HoldEnd>);

    /// Returns whether the hold has a change that a restart must not lose.
    fn has_news(&self) -> bool;

    /// Saves the state if that is due.
    fn save(&mut self, now: Timestamp);

    /// Runs the detectors, and makes the view.
    fn diagnose(&mut self, now: Timestamp);

    /// Withdraws the view after a panic, and has the observer start again from the rows. It keeps its half of the hold.
    fn discard_diagnostics(&mut self, now: Timestamp);
}

/// Makes a pass. The detectors rest until `paused_until`. Returns that time for the next pass.
pub(crate) fn run(pass: &mut impl Pass, now: Timestamp, paused_until: Timestamp) -> Timestamp {
    let end = pass.observe_hold(now);
    pass.change_mark(now, end);
    let is_paused = now < paused_until;
    if is_paused || pass.has_news() {
        pass.save(now);
    }
    if is_paused {
        return paused_until;
    }
    if panics::catch(|| pass.diagnose(now)).is_none() {
        pass.discard_diagnostics(now);
        return now + milliseconds(RESTART_PAUSE);
    }
    pass.save(now);
    paused_until
}
