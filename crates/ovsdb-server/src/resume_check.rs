//! The hook through which the embedding program withholds a database's rows from a daemon that would act on them.

use std::collections::VecDeque;
use std::sync::Arc;

use ovsdb::Uuid;
use parking_lot::Mutex;

use crate::database::Database;

/// Maximum number of IDs in [`ResumePoints`].
pub const MAX_RESUME_POINTS: usize = 1_024;
/// The part of them that is kept for the oldest ones. A client that is cut off has stopped soon after its last
/// confirmation, while one that is only slow still reads all that was sent.
const OLDEST_RESUME_POINTS: usize = 768;
/// Number of updates after which a daemon is asked to confirm that it has read them.
const CONFIRMATION_INTERVAL: usize = 16;

/// The client library that has sent a request, as the ID of its monitor shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Library {
    /// Open vSwitch's C library.
    OpenVswitch,
    /// Go's libovsdb. Only its `monitor_cond` is checked, which never gets an error.
    Libovsdb,
}

/// A monitor request of a [`Library`].
pub struct ResumeRequest<'a> {
    pub database: &'a Arc<Database>,
    /// See [`client_host`](ovsdb_net::peer::client_host).
    pub host: String,
    pub library: Library,
    /// The monitored tables, each once.
    pub tables: Vec<String>,
    /// The last transaction that the client has seen, or `None` if it names none. It differs from the database's own ID
    /// if a [policy](crate::policy) hides rows of the monitored tables.
    pub since: Option<Uuid>,
    /// Whether the client is known to be a daemon. If not, a refusal only makes it show what it is, and the check should
    /// record nothing.
    pub is_daemon: bool,
}

/// What a daemon gets. Commands always get the rows.
pub enum Admission {
    /// It gets the rows. The session keeps the points up to date, and drops them when the monitor ends.
    Served(Option<SharedResumePoints>),
    /// Its request stays unanswered, and is checked again each second.
    Waiting,
    /// Its session is closed.
    Refused,
}

pub type ResumeCheck = Box<dyn Fn(ResumeRequest<'_>) -> Admission + Send + Sync>;
pub type SharedResumePoints = Arc<Mutex<ResumePoints>>;

/// The transactions from which a client may resume: the last one that it has confirmed, and those sent since.
#[derive(Debug, Default)]
pub struct ResumePoints {
    /// Oldest first.
    pub ids: VecDeque<Uuid>,
    /// See [`ResumeRequest::is_daemon`].
    pub is_daemon: bool,
    /// Number of updates since the last request for a confirmation.
    unasked: usize,
}

impl ResumePoints {
    /// Records that the client was sent an ID. Returns whether to ask it for a confirmation of this ID.
    pub fn add(&mut self, id: Uuid) -> bool {
        if self.ids.len() >= MAX_RESUME_POINTS {
            self.ids.remove(OLDEST_RESUME_POINTS);
        }
        self.ids.push_back(id);
        self.unasked = (self.unasked + 1) % CONFIRMATION_INTERVAL;
        self.is_daemon && self.unasked == 0
    }

    /// Records that the client has read all updates up to this one.
    pub fn confirm(&mut self, id: Uuid) {
        let position = self.ids.iter().position(|it| *it == id);
        self.ids.drain(..position.unwrap_or(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unconfirmed_ids_are_kept_within_the_limit() {
        let mut points = ResumePoints {
            is_daemon: true,
            ..ResumePoints::default()
        };
        for id in (1..=40).map(Uuid::from_u128) {
            if points.add(id) {
                points.confirm(id);
            }
        }
        assert!(points.ids.iter().map(Uuid::as_u128).eq(32..=40));
        for id in (41..=5_000).map(Uuid::from_u128) {
            points.add(id);
        }
        points.confirm(Uuid::from_u128(2_000));
        assert!(
            points
                .ids
                .iter()
                .map(Uuid::as_u128)
                .eq((32..800).chain(4_745..=5_000))
        );
    }
}
