//! Decides when a publisher reads its Open vSwitch again. Listing flows makes that go through all of them, so it is done
//! only after a change or a failure. The same holds for what it asks a server.

use std::time::Duration;

/// Time until the reading that follows a change or a failure is repeated, as `ovn-controller` may not have applied the
/// change yet. While a path is down, each pause is a second longer than the last.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// Also the time between two readings of the tunnels alone.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// What to read before the targets are planned again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    Tunnels,
    /// The tunnels and the flows.
    Flows,
}

/// The schedule. Times count from any one moment.
#[derive(Debug, Default)]
pub struct Replanning {
    /// `None` before the first reading.
    last: Option<Duration>,
    /// The pause before the next reading of the flows. `None` if none is wanted.
    pause: Option<Duration>,
    is_urgent: bool,
    down: usize,
}

impl Replanning {
    pub fn rows_changed(&mut self) {
        self.is_urgent = true;
    }

    /// Sets the number of paths that are down, apart from those that may be silent on purpose.
    pub fn set_down(&mut self, down: usize) {
        if down > std::mem::replace(&mut self.down, down) {
            self.pause = Some(FIRST_PAUSE);
        }
    }

    /// Returns what is due, and counts it as done.
    pub fn next(&mut self, now: Duration) -> Option<Reading> {
        let has_waited = |pause| self.last.is_none_or(|it| now.saturating_sub(it) >= pause);
        let reading = if self.is_urgent && has_waited(FIRST_PAUSE) {
            (self.is_urgent, self.pause) = (false, Some(FIRST_PAUSE));
            Reading::Flows
        } else if let Some(pause) = self.pause.filter(|it| has_waited(*it)) {
            self.pause = (self.down > 0).then(|| (pause + Duration::from_secs(1)).min(MAX_PAUSE));
            Reading::Flows
        } else {
            has_waited(MAX_PAUSE).then_some(Reading::Tunnels)?
        };
        self.last = Some(now);
        Some(reading)
    }
}

/// Decides when a publisher asks a server for the MTUs at the other gateways, which only narrow paths depend on.
#[derive(Debug, Default)]
pub struct MtuQueries {
    has_asked: bool,
    narrow: usize,
    due: Duration,
    pause: Duration,
}

impl MtuQueries {
    /// Returns whether a query is due with this number of narrow paths, and counts it as done.
    pub fn is_due(&mut self, now: Duration, narrow: usize) -> bool {
        if narrow > std::mem::replace(&mut self.narrow, narrow) {
            self.due = now;
            self.pause = FIRST_PAUSE;
        }
        // The first query precedes the first search, whose result would otherwise look sound for a moment.
        let is_first = !std::mem::replace(&mut self.has_asked, true);
        if !is_first && (narrow == 0 || now < self.due) {
            return false;
        }
        // The far gateway may not have published yet.
        self.due = now + self.pause;
        self.pause = (2 * self.pause).min(MAX_PAUSE);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mtus_are_asked_for_at_first_and_while_a_path_is_narrow() {
        let mut queries = MtuQueries::default();
        let narrow = |second| usize::from((10..200).contains(&second));
        let due = (0..400).filter(|it| queries.is_due(Duration::from_secs(*it), narrow(*it)));
        assert_eq!(Vec::from_iter(due), [0, 10, 12, 16, 24, 40, 72, 132, 192]);
    }

    #[test]
    fn flows_are_read_only_after_a_change_or_while_a_path_is_down() {
        let (mut schedule, mut flows, mut tunnels) =
            (Replanning::default(), Vec::new(), Vec::new());
        for second in 0..600 {
            if [0, 500].contains(&second) {
                schedule.rows_changed();
            }
            schedule.set_down(usize::from((200..230).contains(&second)));
            match schedule.next(Duration::from_secs(second)) {
                Some(Reading::Flows) => flows.push(second),
                Some(Reading::Tunnels) => tunnels.push(second),
                None => {}
            }
        }
        assert_eq!(flows, [0, 2, 200, 203, 207, 212, 218, 225, 233, 500, 502]);
        assert_eq!(tunnels, [62, 122, 182, 293, 353, 413, 473, 562]);
    }
}
