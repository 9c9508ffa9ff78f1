//! Counts an `ovn-ic` once, although it has two southbound sessions from OVN 26.09 on.
//!
//! An active one asks for a lock on one of them, which tells them apart. A standby does not, so its two sessions look
//! like those of two zones. Each session that asks for the lock has one partner, and the rest of a host's sessions are
//! pairs of standbys.

use std::collections::{BTreeMap, HashSet};

use ic_view::view::Timestamp;

use super::location::MIN_QUIET_SESSION;
use crate::reports::clients::Session;
use crate::time::Time;

/// The sessions that have the same host and the same guard rules.
#[derive(Default)]
struct SameOrigin<'a> {
    for_lock: Vec<&'a Session>,
    others: Vec<&'a Session>,
}

/// Returns the number of one session of each standby that has two.
pub fn second_sessions<'a>(
    now: Timestamp,
    sessions: impl Iterator<Item = &'a Session>,
) -> HashSet<u64> {
    let mut origins: BTreeMap<(&str, &[String]), SameOrigin> = BTreeMap::new();
    for session in sessions.filter(|session| session.is_one_of_two) {
        let origin = origins.entry((&session.host, &session.zones)).or_default();
        if session.is_for_lock {
            origin.for_lock.push(session);
        } else {
            origin.others.push(session);
        }
    }
    // Behind NAT with several addresses, the partner of a lock's session can come from another one. Two such partners
    // are two zones. The partner of a new session may only be late.
    let mut stray_locks = 0;
    for origin in origins.values() {
        let locks = origin.for_lock.iter();
        let settled = locks.filter(|session| now.since(session.since) >= MIN_QUIET_SESSION);
        stray_locks += settled.count().saturating_sub(origin.others.len());
    }
    let mut seconds = HashSet::new();
    for mut origin in origins.into_values() {
        let unpaired = origin.others.len().saturating_sub(origin.for_lock.len());
        let partners = unpaired.min(stray_locks);
        stray_locks -= partners;
        seconds.extend(closest_followers(&mut origin.others).take((unpaired - partners) / 2));
    }
    seconds
}

/// Returns the sessions that have named no zone, first those that began soonest after another one. The sessions that
/// stay then show when each `ovn-ic` connected.
fn closest_followers(sessions: &mut [&Session]) -> impl Iterator<Item = u64> + use<> {
    sessions.sort_by_key(|session| (session.since, session.id));
    let (mut gaps, mut previous) = (Vec::new(), 0);
    for session in sessions {
        if session.claimed_zone.is_none() {
            gaps.push((session.since - previous, session.id));
        }
        previous = session.since;
    }
    gaps.sort_unstable();
    gaps.into_iter().map(|(_, id)| id)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a session, such as `a10L`: its host, its start, and `L` for the lock, `W` for a write or `O` for an
    /// older release. Returns the words that are not counted.
    fn uncounted(words: &str) -> String {
        let session = |(word, id): (&str, u64)| Session {
            id,
            host: word[..1].to_owned(),
            since: word[1..3].parse::<Timestamp>().expect(word) * 1000,
            is_for_lock: word.ends_with('L'),
            claimed_zone: word.ends_with('W').then(|| "az1".to_owned()),
            is_one_of_two: !word.ends_with('O'),
            ..Session::default()
        };
        let sessions: Vec<Session> = words.split(' ').zip(0..).map(session).collect();
        let seconds = second_sessions(99_000, sessions.iter());
        let words = words.split(' ').zip(0..);
        let words = words.filter(|(_, id)| seconds.contains(id));
        Vec::from_iter(words.map(|(word, _)| word)).join(" ")
    }

    #[test]
    fn only_the_second_session_of_a_standby_is_left_out() {
        for (sessions, expected, case) in [
            ("a10 a11", "a11", "a standby"),
            ("a10", "", "a standby with one session"),
            ("a10O a11O", "", "two older zones behind NAT"),
            ("a10L a11 a12L a13", "", "two zones behind NAT"),
            ("a10 a11 a50L a51", "a11", "a standby and a later zone"),
            ("a10 a11 a50 a52", "a11 a52", "two standbys"),
            ("a10 a11W", "a10", "a standby that was active"),
            ("a10L b11 a12L b13", "", "NAT with two addresses"),
            ("a98L b10 b11", "b11", "a zone that is connecting"),
        ] {
            assert_eq!(uncounted(sessions), expected, "{case}");
        }
    }
}
