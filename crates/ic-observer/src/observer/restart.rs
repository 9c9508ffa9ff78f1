//! Saves and restores what the observer keeps across a restart.

use ic_view::view::Timestamp;

use super::Observer;
use crate::clock_step::HasTimes;
use crate::events::finding_events::FindingEvents;
use crate::events::history::{History, HistoryChange};
use crate::events::log::EventLog;
use crate::hold::add_switches;
use crate::remembered::{MAX_ZONES, SavedState, VERSION};
use crate::sessions::presence::RememberedZone;

impl Observer {
    /// Returns the state to persist across a restart.
    pub fn remembered(&self) -> SavedState {
        let zones = self.presence.iter().filter(|(_, presence)| {
            presence.since.is_some() || presence.host().is_some() || presence.is_reported()
        });
        let mut zones: Vec<RememberedZone> = zones
            .map(|(name, presence)| RememberedZone {
                name: name.clone(),
                host: presence.host().unwrap_or_default().to_owned(),
                former_hosts: presence.hosts.iter().skip(1).cloned().collect(),
                counted_hosts: presence.counted_hosts.clone(),
                last_write: self.last_changes.get(name).copied().unwrap_or(0),
                connected_since: presence.since,
                gone_since: presence.gone_since(),
            })
            .collect();
        if zones.len() > MAX_ZONES {
            zones.sort_by_key(|zone| std::cmp::Reverse(zone.last_write));
            zones.truncate(MAX_ZONES);
        }
        // The hold saves its state before the detectors have run.
        let findings = if self.has_diagnosed {
            self.tracker.starts()
        } else {
            self.former_findings.clone()
        };
        self.step.applied(SavedState {
            zones,
            findings,
            deleted_switches: self.deleted_switches.switches.clone(),
            withdrawals: self.withdrawals.all.clone(),
            tunnels: self.tunnels.saved(),
            absences: self.acceptances.lapses.saved(),
            missing_switches: self.hold.missing.iter().cloned().collect(),
            missing_datapaths: self.hold.losses.datapaths.iter().cloned().collect(),
            ..SavedState::default()
        })
    }

    /// Restores the persisted state. Must be called before the first tick. Ignores other versions of the format.
    pub fn restore_state(&mut self, now: Timestamp, remembered: SavedState) {
        if remembered.version != VERSION {
            return;
        }
        let mut remembered = self.step.reversed().applied(remembered);
        // Clamp the times, because the clock may have been set back. A finding would otherwise wait for the clock to
        // catch up.
        remembered.for_each_time(&mut |time| *time = now.min(*time));
        for zone in remembered.zones.into_iter().take(MAX_ZONES) {
            if zone.last_write > 0 {
                self.last_changes.insert(zone.name.clone(), zone.last_write);
            }
            self.presence.restore(zone);
        }
        self.former_findings = remembered.findings;
        // Without a mark, these may be left over from a hold that had just ended.
        if let Some(known) = remembered.transactions.filter(|it| !it.mark.is_empty()) {
            self.hold.mark = known.mark;
            add_switches(&mut self.hold.missing, remembered.missing_switches);
            add_switches(
                &mut self.hold.losses.datapaths,
                remembered.missing_datapaths,
            );
        }
        self.deleted_switches.restore(remembered.deleted_switches);
        self.withdrawals.replace(remembered.withdrawals);
        self.restore_tunnels(now, remembered.tunnels);
        self.acceptances.lapses.0 = remembered.absences;
    }

    /// Restores the history from the previous run. Must be called before the first event.
    pub fn restore_history(&mut self, history: &History) {
        self.events = EventLog::with_history(history);
        self.finding_events = FindingEvents::with_open(&history.findings);
    }

    /// Adds the event that this server, which runs `program`, has started at `time`.
    pub fn server_started(&mut self, now: Timestamp, time: Timestamp, program: &str) {
        self.events.add_start(now, time, &self.host, program);
    }

    /// Takes the history from an observer that this one replaces.
    pub fn take_history_of(&mut self, former: &mut Observer) {
        self.events = std::mem::take(&mut former.events);
        self.events.start_again();
        self.set_clock_step(self.events.step);
        self.finding_events = std::mem::take(&mut former.finding_events);
        self.finding_events.start_again();
    }

    /// Takes the hold's evidence and timers from an observer whose detectors have panicked, so that the hold can still end.
    pub fn take_hold_of(&mut self, former: &mut Observer) {
        self.hold = std::mem::take(&mut former.hold);
    }

    /// Returns what was added to the history since the last call.
    pub fn take_history_change(&mut self) -> HistoryChange {
        let (unsaved, changes) = (
            self.events.take_unsaved(),
            self.finding_events.take_changes(),
        );
        let is_revised = self.events.take_is_revised();
        match changes.filter(|_| !is_revised) {
            Some(findings) => HistoryChange {
                events: unsaved,
                findings,
                is_whole: false,
            },
            None => HistoryChange {
                events: self.events.after(0),
                findings: self.finding_events.all_open(),
                is_whole: true,
            },
        }
    }
}
