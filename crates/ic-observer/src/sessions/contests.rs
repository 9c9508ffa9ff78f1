//! Zones that several OVN installations write.

use std::collections::BTreeMap;
use std::time::Duration;

use ic_rows::contents::Contents;
use ic_view::text::{Text, text};
use ic_view::view::{Timestamp, Writer};

use super::twins::twins;
use super::writers::Writers;
use super::written::{WrittenRow, WrittenRows};
use crate::reports::member::{Origin, Sighting};
use crate::time::Time;

/// A contest ends when the zone has had only one writer for this long.
const END_TIME: Duration = Duration::from_secs(10);

/// Zones with several writers, by name.
#[derive(Debug, Default)]
pub struct Contests {
    zones: BTreeMap<String, Contest>,
}

/// A zone with several writers.
#[derive(Debug, Default)]
pub struct Contest {
    /// When the last of the writers connected.
    pub since: Timestamp,
    /// The sessions and what is known of them. Clients of other members have no session here.
    writers: Vec<(Option<u64>, Writer)>,
    /// What clients of this server have written.
    rows: WrittenRows,
    seen: Timestamp,
}

impl Contest {
    /// Returns the writers with what they have written, the longest connected first.
    pub fn writers(&self) -> Vec<Writer> {
        let writers = self.writers.iter().map(|(session, writer)| {
            let mut writer = writer.clone();
            if let Some(session) = session {
                self.rows.describe(*session, &mut writer);
            }
            writer
        });
        writers.collect()
    }

    /// Returns what a session of this server has written.
    pub fn written(&self, session: u64) -> Writer {
        let mut writer = Writer::default();
        self.rows.describe(session, &mut writer);
        writer
    }

    /// Returns the number of commits per second.
    pub fn rate(&self) -> u64 {
        self.rows.rate()
    }
}

impl Contests {
    /// Returns whether several OVN installations write a zone.
    pub fn contains(&self, zone: &str) -> bool {
        self.zones.contains_key(zone)
    }

    /// Returns the writers of a zone that several OVN installations write.
    pub fn get(&self, zone: &str) -> Option<&Contest> {
        self.zones.get(zone)
    }

    /// Adds what a commit has written of a contested zone.
    pub fn add(
        &mut self,
        contents: &Contents,
        time: Timestamp,
        zone: &str,
        origin: Option<&Origin>,
        rows: Vec<WrittenRow>,
    ) {
        if let Some(contest) = self.zones.get_mut(zone) {
            contest.rows.add(contents, time, origin, rows);
        }
    }

    /// Detects zones with several writers. Returns an event, with its zone, for each contest that has begun or ended.
    pub fn update(
        &mut self,
        now: Timestamp,
        sightings: &[Sighting],
        sessions: &Writers,
    ) -> Vec<(String, Text)> {
        let mut busy: BTreeMap<&str, Vec<&Sighting>> = BTreeMap::new();
        // Most zones have been quiet for a while.
        let active = |sighting: &&Sighting| sighting.busy_seconds.count_ones() > 1;
        for sighting in sightings.iter().filter(active) {
            busy.entry(&sighting.zone).or_default().push(sighting);
        }
        let mut events = Vec::new();
        for (zone, sightings) in busy {
            let twins = twins(now, sightings.into_iter());
            let Some(last) = twins.last() else {
                continue;
            };
            if !self.zones.contains_key(zone) {
                let what = text!("a second cluster registers, from {:address}", last.host);
                events.push((zone.to_owned(), what));
            }
            let contest = self.zones.entry(zone.to_owned()).or_default();
            contest.seen = now;
            contest.since = last.connected_since.unwrap_or(now);
            contest.writers = twins
                .into_iter()
                .map(|sighting| {
                    let written = sighting.written.as_deref().cloned();
                    let writer = Writer {
                        host: sighting.host.clone(),
                        via: sighting.via.clone(),
                        since: sighting.connected_since,
                        connected: sighting.connected_since.is_some(),
                        ..written.unwrap_or_default()
                    };
                    (sessions.session_of(sighting), writer)
                })
                .collect();
        }
        self.zones.retain(|zone, contest| {
            contest.rows.expire(now);
            let is_over = now.since(contest.seen) >= END_TIME;
            if is_over {
                events.push((
                    zone.clone(),
                    Text::from("only one cluster uses this zone name now"),
                ));
            }
            !is_over
        });
        events
    }
}
