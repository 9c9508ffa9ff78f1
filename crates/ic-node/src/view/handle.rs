//! The handle through which other parts of the program see the interconnection.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ic_observer::observer::Observer;
use ic_observer::reports::backups::{BackupStatus, MAX_RESTORED_PORTS, RestoredPort};
use ic_observer::reports::member::{KnownTransactions, MemberReport};
use ic_protocol::methods::VIEW_STOPPED_PREFIX;
use ic_view::text::Text;
use ic_view::view::{Event, LocalAuthor, Trace, View, is_starting};
use ovsdb_util::{blocking, panics};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::methods::packed;
use super::publishers::Publishers;
use super::timestamp;
use crate::hold::take_shared_ids;

/// Age at which the view counts as stalled. Normally a new one is built every second.
const MAX_AGE: Duration = Duration::from_secs(10);

/// A cheap handle on the view of the interconnection.
#[derive(Clone)]
pub struct InterconnectionHandle(Arc<Shared>);

struct Shared {
    observer: Mutex<Observer>,
    current: Mutex<Current>,
    publishers: Publishers,
    backups: Mutex<Arc<BackupStatus>>,
    /// The ports of restores that the observer has yet to get.
    restored_ports: Mutex<Vec<RestoredPort>>,
    /// The number of the current view.
    changes: watch::Sender<u64>,
    /// Notified when there is work to do before the next scheduled pass.
    wake: Notify,
}

/// The results of the last pass.
struct Current {
    view: Arc<View>,
    made: Instant,
    /// Whether a later pass has panicked.
    has_failed: bool,
    json: Arc<ViewJson>,
    report: MemberReport,
}

/// A view as JSON text, for all clients that ask for it.
#[derive(Default)]
struct ViewJson {
    plain: OnceLock<Result<Bytes, String>>,
    packed: OnceLock<Result<Bytes, String>>,
}

impl ViewJson {
    fn plain(&self, view: &View) -> Result<Bytes, String> {
        self.plain.get_or_init(|| super::json(view)).clone()
    }
}

impl InterconnectionHandle {
    pub(super) fn new(observer: Observer) -> InterconnectionHandle {
        let view = observer.view(timestamp());
        InterconnectionHandle(Arc::new(Shared {
            observer: Mutex::new(observer),
            current: Mutex::new(Current {
                view: Arc::new(view),
                made: Instant::now(),
                has_failed: false,
                json: Arc::default(),
                report: MemberReport::default(),
            }),
            publishers: Publishers::default(),
            backups: Mutex::default(),
            restored_ports: Mutex::default(),
            changes: watch::Sender::new(0),
            wake: Notify::new(),
        }))
    }

    /// Checks that the view is still being updated. A stalled view must not be shown or reported to other members.
    ///
    /// # Errors
    /// If the last view is too old. A view that shows the server as starting stays valid while large databases load.
    pub fn check_current(&self) -> Result<(), String> {
        let current = self.0.current.lock();
        let age = current.made.elapsed();
        if !current.has_failed && (age < MAX_AGE || is_starting(&current.view.databases)) {
            Ok(())
        } else {
            Err(format!(
                "{VIEW_STOPPED_PREFIX} {} s ago; see the log",
                age.as_secs()
            ))
        }
    }

    /// Returns the last view. See [`InterconnectionHandle::check_current`].
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.0.current.lock().view)
    }

    /// Returns the state of this node's own backups.
    pub(crate) fn backups(&self) -> Arc<BackupStatus> {
        Arc::clone(&self.0.backups.lock())
    }

    pub(crate) fn set_backups(&self, status: BackupStatus) {
        *self.0.backups.lock() = Arc::new(status);
    }

    /// Keeps the ports of a restore for the next pass that has both databases.
    pub(crate) fn add_restored_ports(&self, ports: Vec<RestoredPort>) {
        let mut waiting = self.0.restored_ports.lock();
        let room = MAX_RESTORED_PORTS - waiting.len();
        waiting.extend(
            ports
                .into_iter()
                .filter(RestoredPort::is_plausible)
                .take(room),
        );
    }

    pub(super) fn take_restored_ports(&self) -> Vec<RestoredPort> {
        std::mem::take(&mut self.0.restored_ports.lock())
    }

    /// Returns a view with everything that belongs to one zone, or `None` if there is no zone of that name.
    pub fn zone(&self, name: &str) -> Option<View> {
        self.observer().zone(timestamp(), name)
    }

    /// Returns the view of one transit switch. Its selection says if there is none of that name.
    pub fn switch(&self, name: &str) -> View {
        self.observer().switch(timestamp(), name)
    }

    /// Returns the paths between two addresses, subnets or zones. `switch` selects the source's router.
    ///
    /// # Errors
    /// A sentence that says why the two cannot be traced.
    pub fn trace(&self, from: &str, to: &str, switch: Option<&str>) -> Result<Trace, Text> {
        self.observer().trace(timestamp(), from, to, switch)
    }

    /// Returns the events after `number`, oldest first.
    pub fn events_after(&self, number: u64) -> Vec<Event> {
        self.observer().events_after(number)
    }

    /// Adds an event, which is also logged.
    pub fn record(&self, subject: &str, what: Text, author: LocalAuthor) {
        self.observer().record(timestamp(), subject, what, author);
        self.0.wake.notify_one();
    }

    /// Returns a counter that increases whenever the view changes, ignoring times and measurements.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Returns the view as JSON text. The text is made once for all clients.
    pub fn json(&self) -> Result<Bytes, String> {
        let (view, json) = self.view_with_json();
        json.plain(&view)
    }

    /// Returns that text compressed, which is also done once.
    pub(super) fn packed_json(&self) -> Result<Bytes, String> {
        let (view, json) = self.view_with_json();
        json.packed
            .get_or_init(|| packed(&json.plain(&view)?))
            .clone()
    }

    fn view_with_json(&self) -> (Arc<View>, Arc<ViewJson>) {
        let current = self.0.current.lock();
        (Arc::clone(&current.view), Arc::clone(&current.json))
    }

    /// Returns this server's report, with what the observer knows now.
    pub(super) fn report(&self) -> MemberReport {
        let own = self.0.current.lock().report.clone();
        self.observer().complete_report(timestamp(), own)
    }

    pub(super) fn publishers(&self) -> &Publishers {
        &self.0.publishers
    }

    /// Locks the observer, which may be reading the rows of a large database.
    pub(super) fn observer(&self) -> MutexGuard<'_, Observer> {
        blocking::lock(&self.0.observer)
    }

    pub(super) fn try_observer(&self) -> Option<MutexGuard<'_, Observer>> {
        self.0.observer.try_lock()
    }

    /// Runs a step of the observer. Returns false if it has panicked, which makes the view unavailable until the next one.
    pub(super) fn run_step(&self, step: impl FnOnce()) -> bool {
        let is_done = panics::catch(step).is_some();
        if !is_done {
            self.withdraw_view();
        }
        is_done
    }

    /// Makes the view unavailable until the next one.
    pub(super) fn withdraw_view(&self) {
        self.0.current.lock().has_failed = true;
    }

    /// Takes the IDs out of another member's report.
    pub(super) fn take_shared_ids(&self, report: &mut MemberReport) -> Option<KnownTransactions> {
        take_shared_ids(report, &self.0.current.lock().report)
    }

    pub(super) fn set_report(&self, report: MemberReport) {
        self.0.current.lock().report = report;
    }

    /// Sets the view, and notifies subscribers if it has changed.
    pub(super) fn set_view(&self, view: View) {
        let view = Arc::new(view);
        let mut current = self.0.current.lock();
        let old = std::mem::replace(&mut current.view, Arc::clone(&view));
        (current.json, current.made) = (Arc::default(), Instant::now());
        current.has_failed = false;
        drop(current);
        if differ(&old, &view) {
            self.0.changes.send_modify(|number| *number += 1);
        }
    }

    /// Waits until there is work to do before the next scheduled pass.
    pub(super) async fn woken(&self) {
        self.0.wake.notified().await;
    }
}

/// Returns whether two views differ in more than times and measured values, which always change.
fn differ(old: &View, new: &View) -> bool {
    let databases = |view: &View| -> Vec<_> {
        let databases = view.databases.iter().cloned();
        databases
            .map(|mut database| {
                database.changes = 0.0;
                database
            })
            .collect()
    };
    let members = |view: &View| -> Vec<_> {
        let members = view.members.iter().cloned();
        members
            .map(|mut member| {
                (member.lag, member.last_message, member.disk_free) = (None, None, None);
                member
            })
            .collect()
    };
    let tunnels_differ = match (&old.tunnels, &new.tunnels) {
        (Some(old), Some(new)) => old.differ(new),
        (old, new) => old.is_some() != new.is_some(),
    };
    tunnels_differ
        || old.verdict != new.verdict
        || old.server_addresses != new.server_addresses
        || old.findings != new.findings
        || old.pending != new.pending
        || old.accepted != new.accepted
        || old.guard != new.guard
        || old.switches != new.switches
        || old.zones != new.zones
        || old.events.last() != new.events.last()
        || databases(old) != databases(new)
        || members(old) != members(new)
}

#[cfg(test)]
mod tests {
    use ic_view::view::{Database, Member, Switch};
    use ovsdb_server::program_methods::MethodCall;

    use super::*;
    use crate::view::methods;

    #[test]
    fn stopped_view_is_neither_served_nor_reported() {
        let handle = InterconnectionHandle::new(Observer::new("10.0.0.1".to_owned()));
        let handler = methods::handler(handle.clone());
        let call = |method: &str| {
            handler(&MethodCall {
                method: method.to_owned(),
                params: "[]".to_owned(),
                host: "10.0.0.9".to_owned(),
                via: None,
                uid: None,
                may_write: false,
                is_paused: false,
                peer: None,
            })
        };
        let database = Database {
            clustered: true,
            ..Database::default()
        };
        let view = View {
            databases: vec![database],
            ..View::default()
        };
        for method in [
            ic_protocol::methods::INTERCONNECTION,
            ic_protocol::methods::EVENTS,
            ic_protocol::methods::REPORT,
        ] {
            handle.set_view(view.clone());
            assert!(call(method).is_ok(), "{method}");
            handle.0.current.lock().made -= MAX_AGE;
            assert!(call(method).is_err_and(|why| why.starts_with(VIEW_STOPPED_PREFIX)));
        }
    }

    #[test]
    fn view_is_unavailable_from_a_panic_until_the_next_view() {
        let handle = InterconnectionHandle::new(Observer::new("10.0.0.1".to_owned()));
        assert!(!handle.run_step(|| panic!("broken")));
        assert!(handle.run_step(|| assert!(!panics::is_fatal())));
        assert!(
            handle
                .check_current()
                .is_err_and(|why| why.starts_with(VIEW_STOPPED_PREFIX))
        );
        handle.set_view(View::default());
        assert_eq!(handle.check_current(), Ok(()));
    }

    #[test]
    fn only_real_changes_are_announced() {
        let handle = InterconnectionHandle::new(Observer::new("10.0.0.1".to_owned()));
        let changes = handle.changes();
        let member = |free, note: &str| Member {
            disk_free: Some(free),
            note: note.to_owned(),
            ..Member::default()
        };
        let view = |time, member| View {
            time,
            members: vec![member],
            ..View::default()
        };
        handle.set_view(view(1, member(7, "")));
        assert_eq!(*changes.borrow(), 1);
        handle.set_view(view(2, member(8, "")));
        assert_eq!(*changes.borrow(), 1);
        assert_eq!(handle.view().time, 2);
        handle.set_view(view(3, member(0, "disk full")));
        assert_eq!(*changes.borrow(), 2);
        handle.set_view(View {
            switches: vec![Switch::default()],
            ..view(4, member(0, "disk full"))
        });
        assert_eq!(*changes.borrow(), 3);
        let json = handle.json().expect("JSON");
        assert!(json.starts_with(b"{"));
    }
}
