//! Judges the requests for the northbound rows, and records the hosts that do not get them.

use ic_observer::hold::admission::{
    Reason, Situation, Transaction, must_controller_wait, reason_to_hold,
};
use ic_observer::hold::phase::Event;
use ic_observer::hold::{MAX_HELD_HOSTS, MAX_PAUSE};
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::UnknownTransaction;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_server::resume_check::Admission;

use super::HoldState;
use crate::clock::milliseconds;
use crate::hold::known::{self, short_id};
use crate::hold::members::IdCheck;

/// Time within which a held `ovn-ic` tries again if all members are up, in milliseconds. It backs off for up to 8 s.
const MAX_RETRY_TIME: u64 = 15_000;

/// A request for the northbound rows.
pub(in crate::hold) struct Attempt<'a> {
    pub(in crate::hold) host: &'a str,
    pub(in crate::hold) since: Option<Uuid>,
    /// Whether the client is known to be a daemon. Nothing is recorded of any other.
    pub(in crate::hold) is_daemon: bool,
    /// See [`HeldHost::is_opaque`].
    pub(in crate::hold) is_opaque: bool,
}

/// The answer to an [`Attempt`].
pub(in crate::hold) struct Verdict {
    pub(in crate::hold) admission: Admission,
    /// `None` if the client is served.
    pub(in crate::hold) reason: Option<Reason>,
    /// Whether the host has just become one of the held or waiting ones.
    pub(in crate::hold) is_first: bool,
}

impl HoldState {
    /// Returns why an `ovn-ic` must be held back, or `None` if it is served.
    pub(in crate::hold) fn judge(&self, now: Timestamp, attempt: &Attempt<'_>) -> Option<Reason> {
        let mut standbys = self.standbys.iter().filter(|it| it.host == attempt.host);
        let transaction = match attempt.since.map(short_id) {
            None => Transaction::Missing,
            Some(id) if known::has_had(&self.known, id) => Transaction::Known,
            // A zone can return before the server has noticed the end of its last session.
            Some(id) if self.sessions.all_ids().contains(&id) => Transaction::Known,
            Some(id) if standbys.any(|it| it.id == id) => Transaction::Known,
            Some(_) => match self.id_check(now) {
                IdCheck::Certain => Transaction::Unknown,
                IdCheck::Undecided => Transaction::Undecided,
                IdCheck::Impossible => Transaction::Missing,
            },
        };
        reason_to_hold(now, attempt.host, transaction, self.situation())
    }

    fn situation(&self) -> Situation<'_> {
        Situation {
            phase: self.phase,
            has_opaque_zone: self.has_opaque_zone(),
            served_hosts: &self.known.served_hosts,
            evidence: &self.evidence,
        }
    }

    /// Returns whether the controller of Kube-OVN v1.17 at `host` gets the switches. Records only the host of one that
    /// waits, for the finding.
    pub(in crate::hold) fn admit_controller(&mut self, now: Timestamp, host: &str) -> bool {
        if !must_controller_wait(now, host, self.serving_since, self.situation()) {
            self.controllers.remove(host);
            return true;
        }
        if self.controllers.len() < MAX_HELD_HOSTS || self.controllers.contains_key(host) {
            let waiting = HeldHost {
                host: host.to_owned(),
                last: now,
                ..HeldHost::default()
            };
            self.controllers.insert(host.to_owned(), waiting);
        }
        false
    }

    /// Follows the session of a client that gets the rows.
    pub(in crate::hold) fn serve(&mut self, attempt: &Attempt<'_>) -> Admission {
        Admission::Served(Some(self.sessions.add(attempt.host, attempt.is_daemon)))
    }

    /// Judges a request, and records the result.
    pub(in crate::hold) fn admit(&mut self, now: Timestamp, attempt: &Attempt<'_>) -> Verdict {
        let reason = self.judge(now, attempt);
        let is_first = attempt.is_daemon && self.record(now, attempt, reason);
        let admission = match reason {
            None => self.serve(attempt),
            Some(Reason::FirstContact) => Admission::Waiting,
            Some(_) => Admission::Refused,
        };
        Verdict {
            admission,
            reason,
            is_first,
        }
    }

    /// Returns [`Verdict::is_first`].
    fn record(&mut self, now: Timestamp, attempt: &Attempt<'_>, reason: Option<Reason>) -> bool {
        let held = HeldHost {
            host: attempt.host.to_owned(),
            last: now,
            transaction: attempt.since.map(short_id),
            is_opaque: attempt.is_opaque,
        };
        let hosts = match (reason, held.transaction) {
            (Some(Reason::OtherData), Some(id)) => {
                let is_new = self.add_unknown(UnknownTransaction {
                    id,
                    host: held.host.clone(),
                    is_opaque: held.is_opaque,
                });
                // Its zone needs time to show its switches. Further attempts must not keep the others waiting.
                let has_returned = self
                    .held
                    .get(&held.host)
                    .map_or(self.held.len() < MAX_HELD_HOSTS, |former| {
                        now.saturating_sub(former.last) > milliseconds(MAX_PAUSE)
                    });
                if is_new || has_returned {
                    self.apply(now, Event::UnknownId);
                }
                &mut self.held
            }
            (Some(Reason::Loss), _) => {
                // Its `ovn-ic` has restarted, as under Kube-OVN, and must not stay held for its own former ID.
                let former = self.held.get(&held.host);
                if former.is_some_and(|it| now.saturating_sub(it.last) > MAX_RETRY_TIME) {
                    self.held.remove(&held.host);
                }
                &mut self.waiting
            }
            (Some(Reason::Founding), _) => &mut self.waiting,
            (None, None) => {
                self.waiting.remove(&held.host);
                return false;
            }
            _ => return false,
        };
        if let Some(former) = hosts.get_mut(&held.host) {
            former.merge(&held);
            return false;
        }
        let has_room = hosts.len() < MAX_HELD_HOSTS;
        if has_room {
            hosts.insert(held.host.clone(), held);
        }
        has_room
    }

    /// Returns whether the transaction is new.
    fn add_unknown(&mut self, transaction: UnknownTransaction) -> bool {
        self.known.served_hosts.remove(&transaction.host);
        let is_new = known::add_unknown(&mut self.known, transaction);
        if is_new {
            // An earlier list does not count: its hosts may since have seen the very data that is now missing.
            known::set_served_hosts(&mut self.known, self.sessions.hosts());
            self.has_news = true;
        }
        is_new
    }
}
