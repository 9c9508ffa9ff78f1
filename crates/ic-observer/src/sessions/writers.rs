//! The sessions of `ovn-ic` at this server, and the zones that they write for.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use ic_view::view::Timestamp;

use super::pairs::second_sessions;
use crate::reports::clients::{RejectedSession, Session, Side};
use crate::reports::member::{Origin, Sighting};
use crate::time::Time;

/// Maximum number of sessions that are tracked, for both databases together. The zones of further ones appear
/// disconnected.
const MAX_SESSIONS: usize = 20_000;

/// Maximum number of records per zone. Records of clients other than `ovn-ic` are dropped first, then those of closed
/// sessions, oldest write first.
const MAX_RECORDS: usize = 8;

/// A session that matches the rules of more zones than this is reported as matching none, to bound the size of a
/// report.
const MAX_RULE_ZONES: usize = 16;

/// How long a session that has written may be absent from the `ovn-ic` session list, which can be older than the write.
/// After that, it must belong to another program.
const MAX_UNLISTED: Duration = Duration::from_secs(2);

/// The sessions of `ovn-ic` at this server.
#[derive(Debug, Default)]
pub struct Writers {
    sessions: BTreeMap<u64, Session>,
    /// The session that owns the `ovn_ic_sb` lock. Sessions that request it are left out of `sessions`, because their
    /// zones would count twice.
    lock_owner: Option<Session>,
    /// The sessions that are not counted, because their standbys have another one.
    second_sessions: HashSet<u64>,
    records: BTreeMap<String, Vec<SessionWrites>>,
    /// Whether there has been a list of sessions. There is none for a view that is made from rows alone.
    pub knows_sessions: bool,
}

/// A session's writes to one zone.
#[derive(Debug)]
struct SessionWrites {
    session: u64,
    /// Whether the session has appeared in the list of `ovn-ic` sessions.
    is_listed: bool,
    sighting: Sighting,
}

impl Writers {
    /// Records a write of a zone's rows.
    pub fn record(&mut self, time: Timestamp, origin: &Origin, zone: &str) {
        let sighting = self.sighting_mut(origin.session, &origin.host, zone);
        let seconds = (time / 1000).saturating_sub(sighting.last_write / 1000);
        let shift = u32::try_from(seconds).unwrap_or(u32::MAX);
        sighting.busy_seconds = sighting.busy_seconds.checked_shl(shift).unwrap_or(0) | 1;
        sighting.last_write = sighting.last_write.max(time);
    }

    /// Returns the sighting for a session and a zone, creating an empty one if necessary.
    fn sighting_mut(&mut self, session: u64, host: &str, zone: &str) -> &mut Sighting {
        let records = self.records.entry(zone.to_owned()).or_default();
        if let Some(found) = records.iter().position(|it| it.session == session) {
            return &mut records[found].sighting;
        }
        if records.len() >= MAX_RECORDS
            && let Some(oldest) = (0..records.len()).min_by_key(|&i| {
                let (is_listed, sighting) = (records[i].is_listed, &records[i].sighting);
                let is_open = sighting.connected_since.is_some();
                (is_listed, is_open, sighting.last_write)
            })
        {
            records.swap_remove(oldest);
        }
        let since = self.sessions.get(&session).map(|session| session.since);
        let place = records.len();
        records.push(SessionWrites {
            session,
            is_listed: since.is_some(),
            sighting: Sighting {
                zone: zone.to_owned(),
                host: host.to_owned(),
                connected_since: since,
                ..Sighting::default()
            },
        });
        &mut records[place].sighting
    }

    /// Sets the list of open `ovn-ic` sessions.
    pub fn set_sessions(
        &mut self,
        now: Timestamp,
        mut sessions: Vec<Session>,
        is_registered: impl Fn(&str) -> bool,
    ) {
        self.knows_sessions = true;
        self.lock_owner = sessions.iter().find(|it| it.owns_lock).cloned();
        let for_lock: Vec<Session> = sessions.extract_if(.., |it| it.is_for_lock).collect();
        let former = std::mem::take(&mut self.sessions);
        // The zone that a session claims is better evidence than the owner of the rows that it writes.
        let mut claims = HashMap::new();
        for mut session in sessions.into_iter().take(MAX_SESSIONS) {
            // Keep the first start time: it is derived from an age, so it varies by a few milliseconds each time.
            if let Some(former) = former.get(&session.id) {
                session.since = former.since;
            }
            let is_allowed =
                |zone: &String| session.zones.is_empty() || session.zones.contains(zone);
            if let Some(zone) = &session.claimed_zone
                && session.side == Side::Southbound
                && is_allowed(zone)
                && is_registered(zone)
            {
                claims.insert(session.id, (zone.clone(), session.host.clone()));
            }
            self.sessions.insert(session.id, session);
        }
        self.second_sessions = second_sessions(now, self.sessions.values().chain(&for_lock));
        for (&session, (zone, host)) in &claims {
            self.sighting_mut(session, host, zone);
        }
        let open = &self.sessions;
        self.records.retain(|zone, records| {
            records.retain_mut(|record| {
                let sighting = &mut record.sighting;
                if let Some(session) = open.get(&record.session) {
                    record.is_listed = true;
                    sighting.connected_since = Some(session.since);
                    sighting.via.clone_from(&session.via);
                    sighting.knows_roll_call = session.knows_roll_call;
                    sighting.is_refused = is_refused(session);
                    let claim = claims.get(&record.session);
                    return claim.is_none_or(|(claimed, _)| claimed == zone);
                }
                if sighting.connected_since.take().is_some() {
                    (sighting.disconnected, sighting.via) = (Some(now), None);
                }
                record.is_listed || now.since(sighting.last_write) <= MAX_UNLISTED
            });
            !records.is_empty()
        });
    }

    /// Returns whether a session is known to have written rows of a zone.
    pub fn has_written(&self, zone: &str) -> bool {
        self.records.contains_key(zone)
    }

    /// Forgets a zone that is not registered any more.
    pub fn forget(&mut self, zone: &str) {
        self.records.remove(zone);
    }

    /// Returns the local connection whose write caused this sighting.
    pub fn session_of(&self, sighting: &Sighting) -> Option<u64> {
        let mut records = self.records.get(&sighting.zone)?.iter();
        let record = records.find(|record| {
            let own = &record.sighting;
            (&own.host, own.connected_since) == (&sighting.host, sighting.connected_since)
        });
        record.map(|record| record.session)
    }

    fn listed(&self) -> impl Iterator<Item = &SessionWrites> {
        self.records.values().flatten().filter(|it| it.is_listed)
    }

    /// Returns the zone that each session has written for.
    fn zones(&self) -> HashMap<u64, &String> {
        let records = self.listed();
        records.map(|it| (it.session, &it.sighting.zone)).collect()
    }

    /// Returns what is known of each session at the southbound database: one sighting for each zone that it has written
    /// for, or one without a zone.
    pub fn sightings(&self) -> Vec<Sighting> {
        let named = self.zones();
        let quiet = self.sessions.values().filter(|session| {
            // A session that cannot register its zone must not be counted for another zone.
            let is_unregistered = session.claimed_zone.is_some()
                && session.rejection.is_some()
                && session.zones.is_empty();
            session.side == Side::Southbound
                && !named.contains_key(&session.id)
                && !self.second_sessions.contains(&session.id)
                && !is_unregistered
        });
        let quiet = quiet.map(|session| Sighting {
            host: session.host.clone(),
            via: session.via.clone(),
            rule_zones: match session.zones.len() {
                0..=MAX_RULE_ZONES => session.zones.clone(),
                _ => Vec::new(),
            },
            connected_since: Some(session.since),
            knows_roll_call: session.knows_roll_call,
            is_refused: is_refused(session),
            ..Sighting::default()
        });
        let written = self.listed().map(|record| record.sighting.clone());
        written.chain(quiet).collect()
    }

    /// Returns the host of the `ovn-ic` that owns the lock `ovn_ic_sb`, if any.
    pub fn lock_owner(&self) -> Option<&str> {
        self.lock_owner.as_ref().map(|it| it.host.as_str())
    }

    /// Returns the host of each session at the northbound database.
    pub fn northbound_hosts(&self) -> impl Iterator<Item = &str> {
        let sessions = self.sessions.values();
        let sessions = sessions.filter(|session| session.side == Side::Northbound);
        sessions.map(|session| session.host.as_str())
    }

    /// Returns the sessions whose last transaction has failed, unless the guard has refused it: that has findings of its
    /// own.
    pub fn rejections(&self) -> Vec<RejectedSession> {
        let named = std::cell::LazyCell::new(|| self.zones());
        let sessions = self.sessions.values().chain(&self.lock_owner);
        let rejected = sessions.filter_map(|session| {
            let rejection = session.rejection.clone()?;
            if is_refused(session) {
                return None;
            }
            let zone = session.claimed_zone.as_ref();
            let zone = zone.or_else(|| named.get(&session.id).copied());
            Some(RejectedSession {
                zone: zone.cloned().unwrap_or_default(),
                host: session.host.clone(),
                side: session.side,
                rejection,
                owns_lock: session.owns_lock,
            })
        });
        rejected.collect()
    }
}

/// Returns whether the guard has refused a session's last transaction.
fn is_refused(session: &Session) -> bool {
    let rejection = session.rejection.as_ref();
    rejection.is_some_and(|it| it.error == "permission error") && !session.zones.is_empty()
}
