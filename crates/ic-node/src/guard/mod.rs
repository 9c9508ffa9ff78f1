//! The guard of one database: connects the decisions of `ic-guard` to the server.
//!
//! `policy` implements the server's access checks, `upkeep` tracks the rules and the members, and `refusals` records
//! denied requests.

mod awaited_rules;
mod copies;
mod joining;
mod methods;
mod policy;
mod refusals;
mod replaced_members;
mod upkeep;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};

use ic_files::replaced_members::ReplacedMember;
use ic_guard::judge::{Judge, RulesCache};
use ic_guard::rules::{Mode, Rules};
use ic_protocol::methods::Caller;
use ovsdb_engine::Version;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Announcement;
use ovsdb_raft::wire::extension::GUARD;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::database_handles::{DatabaseHandle, Databases};
use ovsdb_server::locks::SessionId;
use ovsdb_server::policy::Peer;
use ovsdb_server::service::Service;
use ovsdb_util::LogRateLimiter;
use parking_lot::Mutex;

pub(crate) use self::awaited_rules::expect_rules;
use self::refusals::Refusals;
pub use self::refusals::{Refusal, RefusalKind};
pub(crate) use self::replaced_members::read_replaced_members;

pub struct Guard {
    /// The name of the database.
    database: &'static str,
    /// Weak, because the service and its databases own the guard.
    service: Weak<Service>,
    databases: Weak<Databases>,
    /// The guard of the other database. Unset if the server has only this one.
    sibling: OnceLock<Weak<Guard>>,
    /// The addresses in `NODE_IPS`.
    nodes: Vec<Host>,
    /// The addresses of the current members and of the nodes added by `cluster add`. This is a copy, because the writer
    /// reads it and must not wait for Raft.
    members: Mutex<BTreeSet<IpAddr>>,
    /// The members of the clusters that were recovered on this node. Unset until they have been read.
    replaced_members: OnceLock<Vec<ReplacedMember>>,
    /// Whether this member has had no leader for so long that its rules and member list may be out of date.
    is_left_behind: AtomicBool,
    rules: Mutex<RulesCache>,
    /// See [`Guard::loading_rules`].
    rules_in_file: Mutex<Option<Arc<Rules>>>,
    judge: Mutex<Judge>,
    refusals: Mutex<Refusals>,
    log_limit: LogRateLimiter,
    /// The limit for lines about hosts that may not join, which ask every second.
    join_log_limit: LogRateLimiter,
}

impl std::fmt::Debug for Guard {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Guard({})", self.database)
    }
}

/// Returns the features that this node's members announce to other members.
pub fn announcement() -> Announcement {
    let mut announcement = ClusteredDatabase::announcement();
    announcement.features.insert(GUARD.to_owned());
    announcement
}

fn ip_of(address: &str) -> Option<IpAddr> {
    Some(Host::of_address(address)?.ip()?.to_canonical())
}

impl Guard {
    /// Installs a guard as the policy of a server that has no database or clients yet. `nodes` are the addresses in
    /// `NODE_IPS`. The caller must run [`Guard::keep_up`].
    pub fn install(
        database: &'static str,
        service: &Arc<Service>,
        databases: &Arc<Databases>,
        nodes: &[Host],
    ) -> Arc<Guard> {
        let guard = Arc::new(Guard {
            database,
            service: Arc::downgrade(service),
            databases: Arc::downgrade(databases),
            sibling: OnceLock::new(),
            nodes: nodes.to_vec(),
            members: Mutex::default(),
            replaced_members: OnceLock::new(),
            is_left_behind: AtomicBool::new(false),
            rules: Mutex::default(),
            rules_in_file: Mutex::default(),
            judge: Mutex::default(),
            refusals: Mutex::default(),
            log_limit: LogRateLimiter::new(),
            join_log_limit: LogRateLimiter::with(1, joining::LOG_INTERVAL),
        });
        service.set_policy(guard.clone());
        guard
    }

    /// Returns the rules of the committed version. There are none while the database has no data.
    pub fn rules(&self) -> Arc<Rules> {
        let service = self.service.upgrade();
        let database = service.and_then(|it| it.database(self.database));
        database.map_or_else(Arc::default, |it| self.rules_of(&it.committed().version))
    }

    fn rules_of(&self, version: &Version) -> Arc<Rules> {
        self.rules.lock().rules_of(version)
    }

    /// Returns what this member has refused, or would have refused, since the mode last changed. This covers only the
    /// connections that it receives and the transactions that it executes.
    pub fn refusals(&self) -> Vec<Refusal> {
        self.refusals.lock().all()
    }

    /// Returns the number of refusals since startup, either enforced ones or those only logged in `report` mode.
    pub fn refusal_count(&self, kind: RefusalKind, is_enforced: bool) -> u64 {
        self.refusals.lock().total(kind, is_enforced)
    }

    /// Returns the identity of a session's client, or `None` if the session has ended.
    pub fn identity_of(&self, session: SessionId) -> Option<Caller> {
        let peer = self.service.upgrade()?.peer_of(session)?;
        Some(self.caller(&self.rules(), peer.as_deref()))
    }

    fn caller(&self, rules: &Rules, peer: Option<&Peer>) -> Caller {
        let Some(peer) = peer else {
            return Caller {
                operator: true,
                ..Caller::default()
            };
        };
        let grant = rules.identify(Some(peer.address), peer.certificate.as_deref());
        let operator = grant.is_some_and(|grant| grant.is_operator);
        let reader = !operator && grant.is_some_and(|grant| grant.sees_all());
        Caller {
            reader,
            address: Some(peer.address),
            certificate: peer.certificate.clone(),
            operator,
            member: self.is_node(peer.address),
            zones: grant.iter().flat_map(|it| it.zones.clone()).collect(),
            filtered: rules.mode() == Mode::Enforce && !operator && !reader,
        }
    }

    /// Returns whether an address is in `NODE_IPS`, or belongs to a current member or an added node.
    fn is_node(&self, address: IpAddr) -> bool {
        let is_listed = |node| names::has_address(node, address);
        self.nodes.iter().any(is_listed) || self.members.lock().contains(&address)
    }

    fn handle(&self) -> Option<DatabaseHandle> {
        self.databases.upgrade()?.get(self.database)
    }

    fn node(&self) -> Option<Arc<Node>> {
        match self.handle()? {
            DatabaseHandle::Member(member) => member.node().cloned(),
            DatabaseHandle::Standalone(_) => None,
        }
    }

    /// Returns the Raft addresses of the other members that have not announced guard support: `ovsdb-server`s,
    /// members in `ovsdb-server` mode, and members that have not been connected since this one started.
    pub fn members_without_guard(&self) -> Vec<String> {
        self.members_without(GUARD, false)
    }

    fn members_without(&self, feature: &str, only_connected: bool) -> Vec<String> {
        let Some(node) = self.node() else {
            return Vec::new();
        };
        let has_guard = |server| {
            server == node.identity().server_id
                || node
                    .announcement(server)
                    .is_some_and(|it| it.has_feature(feature))
        };
        let others = node.members().into_iter().filter(|(id, _)| !has_guard(*id));
        let others = others.filter(|(id, _)| !only_connected || node.is_connected(*id));
        others.map(|(_, address)| address).collect()
    }

    /// Returns the source addresses of connected members that `enforce` mode would not let reconnect to the Raft port.
    /// This happens behind NAT.
    pub fn unlisted_member_sources(&self) -> Vec<IpAddr> {
        let sources = self.node().map(|node| node.member_sources());
        let sources: BTreeSet<IpAddr> = sources
            .iter()
            .flatten()
            .filter_map(|it| ip_of(it))
            .collect();
        let rules = self.rules();
        let is_unlisted =
            |address: &IpAddr| !self.may_be_server(&rules, &Peer::new(*address, None));
        sources.into_iter().filter(is_unlisted).collect()
    }

    /// Returns whether `enforce` lets a host talk to the Raft port.
    fn may_be_server(&self, rules: &Rules, peer: &Peer) -> bool {
        let caller = self.caller(rules, Some(peer));
        caller.member || caller.operator
    }
}
