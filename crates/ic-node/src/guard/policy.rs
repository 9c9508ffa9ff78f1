//! Implements the server's access checks for the guard.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::time::Instant;

use ic_guard::judge::{self, Author, SHARED_WORK_LOCK, Verdict, Violation, protection};
use ic_guard::rules::{Grant, Mode, Rules};
use ic_protocol::membership_query::membership_params;
use ic_protocol::methods::{PUBLICATIONS, REPORT, TUNNEL_MEMORY};
use ovsdb::{Error, Schema, Tag};
use ovsdb_engine::{Amendments, Placeholder, Proposed, Version};
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::wire::transport::PeerAdmission;
use ovsdb_server::policy::{Access, Peer, Policy, PrivateRows, Privilege, Sender};
use ovsdb_util::blocking::{self, block_if_many_rows};

use super::{Guard, Refusal, RefusalKind};

fn grant_of<'a>(rules: &'a Rules, peer: &Peer) -> Option<&'a Grant> {
    rules.identify(Some(peer.address), peer.certificate.as_deref())
}

impl Guard {
    /// Returns whether a client must not write, because the other database's rules have not been copied here yet.
    fn must_await_rules(&self, version: &Version, peer: &Peer) -> bool {
        let rules = self.awaited_rules(version);
        rules.is_some_and(|rules| !grant_of(&rules, peer).is_some_and(|it| it.is_operator))
    }

    /// Returns whether a client without a certificate would see all rows, or `None` while there are no data, and so no
    /// rules.
    pub(crate) fn shows_all_to(&self, address: IpAddr) -> Option<bool> {
        let database = self.service.upgrade()?.database(self.database)?;
        let (version, peer) = (&database.committed().version, Peer::new(address, None));
        let access = self.access(version, &peer);
        Some(matches!(access, Access::Open | Access::Full))
    }

    /// Returns the northbound rows for the guard of the southbound database, or `None` while they are not loaded.
    fn northbound_version(&self) -> Option<Version> {
        let service = self.sibling.get()?.upgrade()?.service.upgrade()?;
        let database = service.database(ic_schemas::IcDatabase::Northbound.database())?;
        Some(database.committed().version.clone())
    }

    /// Returns the access that a client has under `enforce`.
    fn enforced_access(&self, rules: &Rules, peer: &Peer) -> Access {
        match grant_of(rules, peer) {
            Some(grant) if grant.sees_all() => Access::Full,
            Some(grant) => Access::Limited(grant.zones.clone()),
            None if self.is_node(peer.address) => Access::Limited(BTreeSet::new()),
            None => Access::Denied,
        }
    }

    /// Reports a publisher whose connection would be refused. It may have connected before the mode `report` began.
    pub(super) fn report_publisher(&self, peer: &Peer) {
        let rules = self.rules();
        if rules.mode() == Mode::Report && self.enforced_access(&rules, peer) == Access::Denied {
            self.refuse(RefusalKind::Connection, &rules, peer, None);
        }
    }

    /// Records and logs a refusal. Returns the text for the client.
    fn refuse(
        &self,
        kind: RefusalKind,
        rules: &Rules,
        peer: &Peer,
        violation: Option<Violation>,
    ) -> String {
        let zones = grant_of(rules, peer)
            .map(|it| it.zones.clone())
            .unwrap_or_default();
        let host = peer.address;
        let details = match (&violation, kind) {
            (Some(violation), _) if zones.is_empty() && grant_of(rules, peer).is_some() => {
                format!(
                    "guard: host {host} (a reader) may not {}; only an operator may",
                    violation.what
                )
            }
            (Some(violation), _) => violation.details(host, &zones),
            (None, RefusalKind::Raft) => format!(
                "guard: host {host} may not connect to the Raft port; if it is to join, run `ovn-ic-db cluster add {host}`"
            ),
            (None, _) => format!(
                "guard: host {host} (in no rule) may not connect; only if it should have access, add it with \
                 `ovn-ic-db guard zone` or `ovn-ic-db guard operator`"
            ),
        };
        let (what, table, owner) = violation
            .map(|it| (it.what, it.table, it.owner))
            .unwrap_or_default();
        let (is_enforced, now) = (rules.mode() == Mode::Enforce, Instant::now());
        let is_new = self.refusals.lock().add(Refusal {
            kind,
            is_enforced,
            address: host,
            certificate: peer.certificate.clone(),
            zones: zones.into_iter().collect(),
            table,
            owner,
            what,
            count: 1,
            first: now,
            last: now,
        });
        if is_new && self.log_limit.allow().is_some() {
            let outcome = if is_enforced {
                "refused"
            } else {
                "would be refused"
            };
            tracing::warn!(db = self.database, "{outcome}: {}", details.escape_debug());
        }
        details
    }
}

impl PeerAdmission for Guard {
    fn admits_server(&self, peer: &Peer, is_new: bool) -> bool {
        let rules = self.rules();
        if rules.mode() == Mode::Off || self.may_be_server(&rules, peer) {
            return true;
        }
        // The leader may have joined while this member was down, and this member can learn that only from the leader.
        if is_new && self.is_left_behind.load(Ordering::Relaxed) {
            return true;
        }
        if is_new || rules.mode() == Mode::Enforce {
            self.refuse(RefusalKind::Raft, &rules, peer, None);
        }
        rules.mode() == Mode::Report
    }

    fn admits_member(&self, source: &Host, address: &str) -> bool {
        self.admit_member(source, address)
    }
}

impl Policy for Guard {
    fn database(&self) -> &str {
        self.database
    }

    fn lock_name(&self) -> &str {
        SHARED_WORK_LOCK
    }

    fn private_rows(&self, schema: &Schema) -> Option<PrivateRows> {
        Some(PrivateRows {
            public: judge::withheld_filter(schema)?,
            rules: judge::global_table(schema)?,
        })
    }

    fn placeholder(&self) -> Option<Placeholder> {
        (self.database == ic_schemas::IcDatabase::Northbound.database())
            .then_some(ic_files::hold_mark::PLACEHOLDER)
    }

    fn is_enforced(&self, version: &Version) -> bool {
        self.rules_of(version).mode() == Mode::Enforce
    }

    fn access(&self, version: &Version, peer: &Peer) -> Access {
        let rules = self.rules_of(version);
        match rules.mode() {
            Mode::Enforce => self.enforced_access(&rules, peer),
            Mode::Off | Mode::Report => Access::Open,
        }
    }

    fn admit(&self, version: &Version, peer: &Peer) -> Access {
        if self.must_await_rules(version, peer) && !self.is_node(peer.address) {
            return Access::Denied;
        }
        let rules = self.rules_of(version);
        if rules.mode() != Mode::Off && self.enforced_access(&rules, peer) == Access::Denied {
            self.refuse(RefusalKind::Connection, &rules, peer, None);
        }
        self.access(version, peer)
    }

    fn answers_while_paused(&self, peer: &Peer, method: &str) -> bool {
        // Members send `set_db_change_aware` before they ask for a report. Rows are not served even to them, as a zone
        // often runs on a member's host.
        matches!(
            method,
            "echo" | "list_dbs" | "set_db_change_aware" | REPORT | PUBLICATIONS | TUNNEL_MEMORY
        ) && self
            .nodes
            .iter()
            .any(|it| names::has_address(it, peer.address))
    }

    fn query_of_denied(&self, version: &Version, peer: &Peer) -> Option<serde_json::Value> {
        (self.access(version, peer) == Access::Denied && self.is_replaced_member(peer.address))
            .then(|| membership_params(self.database))
    }

    fn check(&self, version: &Version, peer: &Peer, privilege: Privilege) -> Result<(), Error> {
        let rules = self
            .awaited_rules(version)
            .unwrap_or_else(|| self.rules_of(version));
        let what = match (privilege, grant_of(&rules, peer)) {
            _ if rules.mode() == Mode::Off => return Ok(()),
            (
                _,
                Some(Grant {
                    is_operator: true, ..
                }),
            ) => return Ok(()),
            (Privilege::Lock, Some(grant)) if !grant.zones.is_empty() => return Ok(()),
            // The lock owner does work on behalf of all zones, which this host could not do.
            (Privilege::Lock, _) => "take a lock",
            (Privilege::Steal, _) => "steal a lock",
            (Privilege::Convert, _) => "convert the database",
        };
        let details = self.refuse(
            RefusalKind::Write,
            &rules,
            peer,
            Some(Violation::of_request(what)),
        );
        match rules.mode() {
            Mode::Enforce => Err(Error::new(Tag::PermissionError, details)),
            Mode::Off | Mode::Report => Ok(()),
        }
    }

    fn review(&self, proposed: Proposed<'_>, sender: Option<&Sender>) -> Result<Amendments, Error> {
        // The check at connection time misses clients on node hosts, and clients of a follower that has no rules.
        if sender.is_some_and(|it| self.must_await_rules(proposed.before, &it.peer)) {
            let details =
                "guard: this database has yet to get the rules of the other one; try again";
            return Err(Error::new(Tag::PermissionError, details));
        }
        let rules = self.rules_of(proposed.before);
        let owns_lock = sender.is_some_and(|sender| sender.owns_lock);
        let northbound = owns_lock.then(|| self.northbound_version()).flatten();
        let author = sender.map(|sender| Author {
            address: sender.peer.address,
            certificate: sender.peer.certificate.as_deref(),
            owns_lock,
            northbound: northbound.as_ref(),
        });
        let verdict = {
            let mut judge = blocking::lock(&self.judge);
            let rows = judge.rows_to_read(proposed, &rules);
            block_if_many_rows(rows, || {
                judge.judge(proposed, author, &|it| self.rules_of(it))
            })
        };
        let refuse = |violation| {
            let peer = &sender?.peer;
            Some(self.refuse(RefusalKind::Write, &rules, peer, Some(violation)))
        };
        match verdict {
            Verdict::Refused(violation) => {
                let details = refuse(violation).unwrap_or_default();
                Err(Error::new(Tag::PermissionError, details))
            }
            Verdict::Allowed { marks, reported } => {
                reported.and_then(refuse);
                // This comes last, so that a client that may not change switches is not told to lift the protection.
                match protection::removed_by(proposed) {
                    Some(row) => Err(Error::new(Tag::ConstraintViolation, row.to_string())),
                    None => Ok(marks),
                }
            }
        }
    }
}
