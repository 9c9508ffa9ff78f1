//! The guard's background task, which tracks changes to the rules and the members.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ic_guard::judge::CHECK_MARKS;
use ic_guard::rules::{Mode, Rules};
use ic_protocol::added_nodes::AddedNodes;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::wire::extension::GUARD;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::own_transaction;
use ovsdb_server::service::Service;
use ovsdb_util::ticks;
use serde_json::json;
use tokio::time::Instant;

use super::{Guard, RefusalKind};

/// Polling interval for the rules and the members. A session whose access has changed is closed within this time, but
/// the new rules apply to its requests immediately.
const INTERVAL: Duration = Duration::from_millis(200);
/// Minimum time between two checks of all marks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a leader after which the Raft port accepts any host. Join requests are still refused.
const MAX_LEADERLESS: Duration = Duration::from_secs(15);

/// The last check of all marks since this server became the leader.
struct Check {
    at: Instant,
    /// Sequence number of the checked version.
    sequence: u64,
    /// Whether a member without the guard could write afterwards.
    is_provisional: bool,
}

impl Guard {
    /// Closes sessions whose access has changed, and adds marks that a server without the guard has omitted. Returns
    /// when the service is dropped.
    pub async fn keep_up(self: Arc<Self>) {
        let mut known = Arc::<Rules>::default();
        let (mut check, mut leader_known) = (None, Instant::now());
        loop {
            self.check_loaded();
            self.follow_sibling().await;
            let (rules, has_other_members) = (self.rules(), self.update_members());
            // The delay lets a client that changed its own access receive the reply before it is disconnected.
            ticks::pause(INTERVAL).await;
            let Some(service) = self.service.upgrade() else {
                return;
            };
            let mode = rules.mode();
            let has_other_rules = !Arc::ptr_eq(&rules, &known) && rules != known;
            if (has_other_rules || has_other_members) && mode.max(known.mode()) == Mode::Enforce {
                service.policy_changed();
            }
            if mode != known.mode() {
                let is_enforced = mode == Mode::Enforce;
                self.refusals
                    .lock()
                    .retain(|it| mode != Mode::Off && it.is_enforced == is_enforced);
            }
            let leads = self.handle().is_some_and(|database| database.leads());
            if !self.lacks_leader() {
                leader_known = Instant::now();
            }
            let is_left_behind = leader_known.elapsed() > MAX_LEADERLESS;
            self.is_left_behind.store(is_left_behind, Ordering::Relaxed);
            // A follower needs its judge only while it checks writes on behalf of a leader without the guard.
            if (mode == Mode::Off || !leads && self.members_without(GUARD, true).is_empty())
                && let Some(mut judge) = self.judge.try_lock()
            {
                judge.forget();
            }
            if leads && !rules.stored().is_empty() {
                self.check_marks(&service, &mut check).await
            } else {
                check = None
            }
            known = rules;
        }
    }

    fn lacks_leader(&self) -> bool {
        let Some(DatabaseHandle::Member(member)) = self.handle() else {
            return false;
        };
        let leadership = member.leadership().borrow().clone();
        leadership.leading.is_none() && leadership.leader.is_none()
    }

    /// Copies the addresses of the members and of the added nodes. Returns whether they have changed.
    fn update_members(&self) -> bool {
        let members = self.node().map(|node| node.members()).unwrap_or_default();
        // The list is temporarily empty while the member's file is unusable.
        if members.is_empty() {
            return false;
        }
        let service = self.service.upgrade();
        let database = service.and_then(|it| it.database(self.database));
        let added = database.map(|it| AddedNodes::of(&it.committed().version));
        let hosts = members.values().filter_map(|it| Host::of_address(it));
        let addresses = hosts.flat_map(|host| names::addresses(&host));
        let addresses = addresses.map(|ip| ip.to_canonical());
        let addresses = addresses.chain(added.iter().flat_map(AddedNodes::addresses));
        let addresses: BTreeSet<IpAddr> = addresses.collect();
        // Stop reporting a node that was refused before it was added.
        self.refusals
            .lock()
            .retain(|it| it.kind == RefusalKind::Write || !addresses.contains(&it.address));
        let mut known = self.members.lock();
        let has_changed = *known != addresses;
        *known = addresses;
        has_changed
    }

    /// Checks all marks when this server becomes leader, and after changes while a connected member lacks the guard.
    async fn check_marks(&self, service: &Service, last: &mut Option<Check>) {
        if last
            .as_ref()
            .is_some_and(|it| it.at.elapsed() < CHECK_INTERVAL)
        {
            return;
        }
        let Some(database) = service.database(self.database) else {
            return;
        };
        let version = database.committed().version.clone();
        let is_provisional = !self.members_without(GUARD, true).is_empty()
            && self.rules_of(&version).mode() == Mode::Enforce;
        let is_due = last.as_ref().is_none_or(|last| {
            (is_provisional || last.is_provisional) && last.sequence != version.sequence()
        });
        if !is_due {
            return;
        }
        let params = json!([self.database, {"op": "comment", "comment": CHECK_MARKS}]);
        // Without a quorum the transaction never completes, and must not block the closing of sessions.
        let execute = own_transaction::execute(&database, &version, params.to_string());
        let is_done = tokio::time::timeout(CHECK_INTERVAL, execute)
            .await
            .is_ok_and(|it| it.is_ok());
        *last = Some(Check {
            at: Instant::now(),
            sequence: if is_done { version.sequence() } else { 0 },
            is_provisional: is_provisional || !is_done,
        });
    }
}
