//! The clients of this server that write the zones' rows.

use std::collections::{BTreeMap, HashMap};

use crate::input::{Origin, Session, Sighting};
use crate::view::Timestamp;

/// Maximum number of sessions that are looked at. Beyond it, more zones are unknown.
const MAX_SESSIONS: usize = 8192;

/// Maximum number of records for a zone. The one with the oldest write is dropped first.
const MAX_RECORDS: usize = 8;

/// A client's session is shorter than this if a person has typed a command, in milliseconds. What `ovn-ic` writes comes
/// from a session that lasts.
const MIN_SESSION: u64 = 3_000;

/// How long a session that has written may be missing in the list of sessions, in milliseconds: the list is older than
/// the write.
const MAX_UNLISTED: u64 = 2_000;

/// The sessions of this server that write the zones' rows, or monitor them.
#[derive(Debug, Default)]
pub struct Writers {
    sessions: HashMap<u64, Session>,
    records: BTreeMap<String, Vec<Record>>,
}

/// What a session has written of a zone.
#[derive(Debug)]
struct Record {
    session: u64,
    /// Whether the session has been in the list of those that monitor the zones' rows.
    is_listed: bool,
    began: Timestamp,
    sighting: Sighting,
}

impl Writers {
    /// Records a write of a zone's rows.
    pub fn record(&mut self, time: Timestamp, origin: &Origin, zone: &str) {
        let session = self.sessions.get(&origin.session);
        let records = match self.records.get_mut(zone) {
            Some(records) => records,
            None => self.records.entry(zone.to_owned()).or_default(),
        };
        if let Some(record) = records.iter_mut().find(|r| r.session == origin.session) {
            let sighting = &mut record.sighting;
            let seconds = (time / 1000).saturating_sub(sighting.last_write / 1000);
            let shift = u32::try_from(seconds).unwrap_or(u32::MAX);
            sighting.busy_seconds = sighting.busy_seconds.checked_shl(shift).unwrap_or(0) | 1;
            sighting.last_write = sighting.last_write.max(time);
            return;
        }
        if records.len() >= MAX_RECORDS
            && let Some(oldest) = (0..records.len()).min_by_key(|&i| {
                let sighting = &records[i].sighting;
                (sighting.connected_since.is_some(), sighting.last_write)
            })
        {
            records.swap_remove(oldest);
        }
        records.push(Record {
            session: origin.session,
            is_listed: session.is_some(),
            began: session.map_or(time, |session| session.since),
            sighting: Sighting {
                zone: zone.to_owned(),
                host: origin.host.clone(),
                connected_since: session.map(|session| session.since),
                last_write: time,
                busy_seconds: 1,
                ..Sighting::default()
            },
        });
    }

    /// Takes the list of open sessions that monitor the zones' rows.
    pub fn set_sessions(&mut self, now: Timestamp, sessions: Vec<Session>) {
        let former = std::mem::take(&mut self.sessions);
        self.sessions = sessions
            .into_iter()
            .take(MAX_SESSIONS)
            .map(|mut session| {
                // A start that is derived from an age differs by some milliseconds each time.
                if let Some(former) = former.get(&session.id) {
                    session.since = former.since;
                }
                (session.id, session)
            })
            .collect();
        let open = &self.sessions;
        self.records.retain(|_, records| {
            records.retain_mut(|record| {
                let sighting = &mut record.sighting;
                if let Some(session) = open.get(&record.session) {
                    record.is_listed = true;
                    record.began = session.since;
                    sighting.connected_since = Some(session.since);
                    return true;
                }
                if !record.is_listed {
                    return now.saturating_sub(record.began) <= MAX_UNLISTED;
                }
                if sighting.connected_since.take().is_some() {
                    sighting.disconnected = Some(now);
                }
                let end = sighting.disconnected.unwrap_or(now);
                end.saturating_sub(record.began) >= MIN_SESSION
            });
            !records.is_empty()
        });
    }

    /// Forgets a zone that is not registered any more.
    pub fn forget(&mut self, zone: &str) {
        self.records.remove(zone);
    }

    /// Returns the session that a sighting of this server is about.
    pub fn session_of(&self, sighting: &Sighting) -> Option<u64> {
        let mut records = self.records.get(&sighting.zone)?.iter();
        let record = records.find(|record| {
            let own = &record.sighting;
            (&own.host, own.connected_since) == (&sighting.host, sighting.connected_since)
        });
        record.map(|record| record.session)
    }

    /// Returns what is known of each session: one sighting for each zone that it has written, or one without a zone.
    pub fn sightings(&self) -> Vec<Sighting> {
        let records = || self.records.values().flatten().filter(|r| r.is_listed);
        let mut quiet = self.sessions.clone();
        for record in records() {
            quiet.remove(&record.session);
        }
        let mut quiet: Vec<Session> = quiet.into_values().collect();
        quiet.sort_by_key(|session| session.id);
        let quiet = quiet.into_iter().map(|session| Sighting {
            host: session.host,
            connected_since: Some(session.since),
            ..Sighting::default()
        });
        records().map(|r| r.sighting.clone()).chain(quiet).collect()
    }
}
