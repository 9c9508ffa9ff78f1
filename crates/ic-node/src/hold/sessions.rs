//! Follows the sessions that are served, so that their zones are recognized however long they stay away.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use ic_observer::reports::member::KnownTransactions;
use ovsdb_server::resume_check::{MAX_RESUME_POINTS, SharedResumePoints};

use super::known::{self, MAX_ADMITTED, short_id};

/// Maximum number of admitted IDs that only one host needs. Each call of an `ovn-ic-nbctl` from before OVN 23.03 leaves
/// one, and must not displace those of an absent zone.
const MAX_IDS_OF_HOST: usize = MAX_RESUME_POINTS + 512;
/// Number of the last commits that a lost member may have sent since its last report.
const UNREPORTED_COMMITS: usize = 64;

/// A monitor of a client of this server.
struct Monitor {
    host: String,
    points: SharedResumePoints,
}

#[derive(Default)]
pub(super) struct ServedSessions {
    monitors: Vec<Monitor>,
    /// The last [`KnownTransactions::in_use`] of each other member.
    of_members: BTreeMap<String, Vec<u64>>,
    /// The admitted IDs that only one host needs, each with that host.
    owners: HashMap<u64, String>,
}

impl Monitor {
    /// Returns the IDs from which the client may resume. A command resumes from none.
    fn ids(&self) -> Vec<u64> {
        let points = self.points.lock();
        let ids = points.ids.iter().filter(|_| points.is_daemon);
        ids.copied().map(short_id).collect()
    }
}

impl ServedSessions {
    /// Returns the points that the session of a served client keeps up to date.
    pub(super) fn add(&mut self, host: &str, is_daemon: bool) -> SharedResumePoints {
        let points = SharedResumePoints::default();
        points.lock().is_daemon = is_daemon;
        self.monitors.push(Monitor {
            host: host.to_owned(),
            points: Arc::clone(&points),
        });
        points
    }

    /// Returns the hosts with an `ovn-ic` that this server serves.
    pub(super) fn hosts(&self) -> BTreeSet<String> {
        let daemons = self.monitors.iter().filter(|it| it.points.lock().is_daemon);
        daemons.map(|it| it.host.clone()).collect()
    }

    /// Returns the IDs from which the clients of this server may resume.
    pub(super) fn own_ids(&self) -> Vec<u64> {
        let ids = BTreeSet::from_iter(self.monitors.iter().flat_map(Monitor::ids));
        ids.into_iter().take(MAX_ADMITTED / 2).collect()
    }

    /// Returns those IDs, and the ones that the other members have reported.
    pub(super) fn all_ids(&self) -> Vec<u64> {
        let mut ids = self.own_ids();
        ids.extend(self.of_members.values().flatten());
        ids
    }

    /// Admits the IDs of the sessions that have ended.
    pub(super) fn admit_ended(&mut self, known: &mut KnownTransactions) {
        let ended = self
            .monitors
            .extract_if(.., |it| Arc::strong_count(&it.points) == 1);
        let ended = ended.map(|it| (it.ids(), it.host));
        let ended = Vec::from_iter(ended.filter(|(ids, _)| !ids.is_empty()));
        if ended.is_empty() {
            return;
        }
        let mut admitted: HashSet<u64> = known.admitted.iter().copied().collect();
        self.owners.retain(|id, _| admitted.contains(id));
        for (ids, host) in &ended {
            for id in ids {
                if admitted.insert(*id) {
                    self.owners.insert(*id, host.clone());
                } else if self.owners.get(id) != Some(host) {
                    self.owners.remove(id);
                }
            }
        }
        known::admit(known, ended.into_iter().flat_map(|(ids, _)| ids));

        let mut counts: HashMap<&str, usize> = HashMap::new();
        known.admitted.reverse();
        known.admitted.retain(|id| {
            self.owners.get(id).is_none_or(|host| {
                let count = counts.entry(host).or_default();
                *count += 1;
                *count <= MAX_IDS_OF_HOST
            })
        });
        known.admitted.reverse();
    }

    /// Forgets the IDs that the database does not have, now that it may have other contents.
    pub(super) fn keep_only(&mut self, ids: &[u64]) {
        let ids: HashSet<u64> = ids.iter().copied().collect();
        for monitor in &self.monitors {
            monitor
                .points
                .lock()
                .ids
                .retain(|id| ids.contains(&short_id(*id)));
        }
        self.of_members.clear();
    }

    pub(super) fn set_member(&mut self, host: &str, mut in_use: Vec<u64>) {
        in_use.truncate(MAX_ADMITTED / 2);
        self.of_members.insert(host.to_owned(), in_use);
    }

    /// Admits the IDs of a member's sessions, which have ended with it.
    pub(super) fn admit_lost_member(&mut self, known: &mut KnownTransactions, host: &str) {
        if let Some(mut ids) = self.of_members.remove(host) {
            ids.extend(known.ids.iter().rev().take(UNREPORTED_COMMITS));
            known::admit(known, ids);
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb::Uuid;

    use super::*;

    #[test]
    fn busy_host_does_not_displace_the_ids_of_others() {
        let (mut sessions, mut known) = (ServedSessions::default(), KnownTransactions::default());
        let mut end = |host, is_daemon, ids: std::ops::Range<u128>| {
            let points = sessions.add(host, is_daemon);
            for id in ids {
                points.lock().add(Uuid::from_u128(id));
            }
            drop(points);
            sessions.admit_ended(&mut known);
        };
        end("command", false, 1..2);
        end("tool", true, 2..4);
        end("zone", true, 3..5);
        for round in 1..=12 {
            end("tool", true, round * 1_000..(round + 1) * 1_000);
        }
        assert_eq!(known.admitted.len(), 2 + MAX_IDS_OF_HOST);
        assert_eq!(
            (&known.admitted[..2], known.admitted.last()),
            (&[3, 4][..], Some(&12_999))
        );
    }
}
