//! Converts between the observer's clock and wall-clock time.
//!
//! The observer's clock starts at the wall-clock time and is monotonic, so a step of the system clock does not change
//! any duration. Times that leave the observer are converted with the current offset, because a step usually corrects
//! the clock, and readers compute ages by subtracting times.

use std::sync::Arc;

use ic_view::view::{Connection, Refusal, Timestamp, Trace, Tunnels, View};

use crate::reports::clients::ClientReport;
use crate::reports::member::MemberReport;

/// Wall-clock time minus the observer's time, in milliseconds: the sum of all clock steps since startup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClockStep(pub i64);

impl ClockStep {
    /// Converts an observer time to wall-clock time. 0 means unknown, and is left unchanged.
    pub fn apply(self, time: Timestamp) -> Timestamp {
        match time {
            0 => 0,
            _ => time.saturating_add_signed(self.0),
        }
    }

    /// Converts all times in a value.
    pub fn applied<T: HasTimes>(self, mut value: T) -> T {
        if self.0 != 0 {
            value.for_each_time(&mut |time| *time = self.apply(*time));
        }
        value
    }

    /// Returns the inverse step, which converts wall-clock times to observer times.
    pub fn reversed(self) -> ClockStep {
        ClockStep(self.0.saturating_neg())
    }
}

/// A value that contains times measured by a server. This excludes external dates, such as those of a certificate or an
/// acceptance, and event times, which the event log adjusts itself.
pub trait HasTimes {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp));
}

fn refusal_times(refusals: &mut [Refusal]) -> impl Iterator<Item = &mut Timestamp> {
    refusals
        .iter_mut()
        .flat_map(|it| [&mut it.first, &mut it.last])
}

impl HasTimes for View {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        change(&mut self.time);
        for database in &mut self.databases {
            database.leaderless_since.iter_mut().for_each(&mut *change);
        }
        for zone in self.zones.iter_mut().map(Arc::make_mut) {
            if let Connection::Connected { since } | Connection::Gone { since } =
                &mut zone.connection
            {
                change(since);
            }
            let writers = zone.writers.iter_mut().flat_map(|writer| &mut writer.since);
            writers.chain(&mut zone.changed).for_each(&mut *change);
        }
        if let Some(tunnels) = &mut self.tunnels {
            Arc::make_mut(tunnels).for_each_time(change);
        }
        let accepted = self.accepted.iter_mut().flat_map(|it| &mut it.finding);
        let findings = self.findings.iter_mut().chain(&mut self.pending);
        for finding in findings.chain(accepted) {
            change(&mut finding.since);
        }
        if let Some(guard) = &mut self.guard {
            let zones = guard.zones.iter_mut().map(Arc::make_mut);
            let zones = zones.flat_map(|zone| &mut zone.withheld_since);
            zones
                .chain(refusal_times(&mut guard.refusals))
                .for_each(change);
        }
    }
}

impl HasTimes for Tunnels {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        self.paths
            .iter_mut()
            .map(|it| &mut it.measured)
            .for_each(change);
    }
}

impl HasTimes for Trace {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        change(&mut self.time);
        let legs = self.ways.iter_mut().flat_map(|way| &mut way.legs);
        let links = legs.flat_map(|leg| &mut leg.links);
        links.flat_map(|link| &mut link.since).for_each(change);
    }
}

impl HasTimes for MemberReport {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        change(&mut self.time);
        for it in &mut self.sightings {
            change(&mut it.last_write);
            let times = [
                &mut it.connected_since,
                &mut it.disconnected,
                &mut it.zone_since,
            ];
            let written = it.written.iter_mut().map(|writer| &mut writer.since);
            times
                .into_iter()
                .chain(written)
                .flatten()
                .for_each(&mut *change);
        }
        for finding in &mut self.findings {
            change(&mut finding.since);
        }
        for election in &mut self.elections {
            change(&mut election.time);
        }
        if let Some(clients) = &mut self.clients {
            clients.for_each_time(change);
        }
        refusal_times(&mut self.guard.refusals).for_each(change);
    }
}

impl HasTimes for ClientReport {
    fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        let rejections = self.rejections.iter_mut().map(|it| &mut it.rejection);
        let rejections = rejections.flat_map(|it| [&mut it.first, &mut it.last]);
        let failures = self
            .failures
            .iter_mut()
            .flat_map(|it| [&mut it.first, &mut it.last]);
        let changes = self.changes.iter_mut().map(|it| &mut it.time);
        rejections
            .chain(failures)
            .chain(changes)
            .chain(
                self.held
                    .iter_mut()
                    .chain(&mut self.waiting)
                    .chain(&mut self.controllers)
                    .map(|it| &mut it.last),
            )
            .for_each(&mut *change);
        for visits in &mut self.visits {
            let times = [&mut visits.first, &mut visits.last].into_iter();
            times.chain(&mut visits.stayed).for_each(&mut *change);
        }
    }
}
