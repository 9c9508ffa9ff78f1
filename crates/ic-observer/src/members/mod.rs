//! The state of the cluster's members, built from their reports and from what they know about each other.

mod blocked_deletion;
pub mod checks;
mod closed_ports;
mod commands;
mod damage;
mod database;
mod decisions;
mod delay;
mod differences;
mod files;
mod former_ids;
mod impaired;
pub mod issues;
mod joining;
mod leader_contact;
mod links;
mod membership;
mod open_files;
mod other_cluster;
mod phrases;
mod quorum;
mod row_listeners;
mod schemas;
mod settings;
pub mod shut_out;
pub mod slow_disk;
mod stalls;
mod standalone;
pub mod tls;
pub mod untrusted;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_view::format::sentence_list;
use ic_view::name_order::compare_names;
use ic_view::view::{Database, Impairment, Member, Role, Timestamp};

use self::delay::Delay;
use self::leader_contact::LeaderContact;
use crate::clock_step::ClockStep;
use crate::reports::member::{DatabaseReport, JoinWait, MemberReport, RaftMember, RaftReport};
use crate::time::Time;
use crate::wording;

/// How long a member may be away for a restart.
const RESTART_TIME: Duration = Duration::from_secs(30);

/// Age after which a report is ignored. Members report every 2 s.
pub const MAX_REPORT_AGE: Duration = Duration::from_secs(15);

/// A member counts as disconnected if the leader has not heard from it for this long. Elections start after 1 to 5 s of
/// silence.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// Maximum number of servers that are kept.
const MAX_MEMBERS: usize = 100;

/// What is known of all members.
#[derive(Debug, Default)]
pub struct Members {
    own: String,
    /// Converts to wall-clock time, for checking certificate expiry.
    pub step: ClockStep,
    servers: BTreeMap<String, Server>,
    /// Since when each database has had no leader or no quorum, by name.
    unserved_since: BTreeMap<String, Timestamp>,
    backlogs: Backlogs,
    followers: FollowerHistories,
    /// What the nodes that wait to join have last reported, and when. They are not among the members.
    joining: BTreeMap<String, (Timestamp, JoinWait)>,
    /// The nodes at which a standalone server answers, and when it last did.
    standalone: BTreeMap<String, Timestamp>,
    /// The nodes at which a member of an unrelated cluster answers, and when it last did.
    other_cluster: BTreeMap<String, Timestamp>,
    /// The nodes that have a member's files but are not members, by host.
    outside: BTreeMap<String, Outsider>,
}

/// A node that takes itself for a member, although this server's cluster does not.
#[derive(Debug)]
struct Outsider {
    reported: Timestamp,
    /// Whether it waits for a decision between two clusters. A node that has only missed its removal does not.
    has_conflict: bool,
}

/// What is known of a server.
#[derive(Debug, Default)]
struct Server {
    report: Option<MemberReport>,
    /// When it reported.
    reported: Timestamp,
    /// Its clock minus this server's, in milliseconds.
    clock_difference: i64,
    /// Why the last request for its report failed. `None` if it succeeded.
    failure: Option<String>,
    /// The number of its file restorations that events already cover. `None` before its first report.
    restorations: Option<u64>,
}

impl Members {
    /// Creates an empty list for the server `own`.
    pub fn new(own: String) -> Members {
        Members {
            own,
            ..Members::default()
        }
    }

    /// Stores a server's report.
    pub fn report(&mut self, now: Timestamp, mut report: MemberReport) {
        if report.host.is_empty() {
            return;
        }
        if self.servers.len() >= MAX_MEMBERS && !self.servers.contains_key(&report.host) {
            return;
        }
        self.standalone.remove(&report.host);
        self.other_cluster.remove(&report.host);
        if self.is_outside(&report) {
            let outsider = Outsider {
                reported: now,
                has_conflict: report.databases.iter().any(|it| it.decision.is_some()),
            };
            self.outside.insert(report.host.clone(), outsider);
        } else {
            self.outside.remove(&report.host);
        }
        match wait_of(&report) {
            Some(wait) => self
                .joining
                .insert(report.host.clone(), (now, wait.clone())),
            None => self.joining.remove(&report.host),
        };
        let server = self.servers.entry(report.host.clone()).or_default();
        let signed = |time| i64::try_from(time).unwrap_or(i64::MAX);
        server.clock_difference = signed(report.time).saturating_sub(signed(now));
        server.reported = now;
        server.failure = None;
        // The observer stores these separately.
        report.sightings = Vec::new();
        report.findings = Vec::new();
        server.report = Some(report);
    }

    /// Records that a member did not answer.
    pub fn set_failure(&mut self, host: &str, why: &str) {
        if self.servers.len() >= MAX_MEMBERS && !self.servers.contains_key(host) {
            return;
        }
        self.joining.remove(host);
        self.standalone.remove(host);
        self.other_cluster.remove(host);
        self.outside.remove(host);
        let server = self.servers.entry(host.to_owned()).or_default();
        let mut why = why.to_owned();
        wording::shorten(&mut why, 100);
        server.failure = Some(why);
        server.report = None;
    }

    /// Updates what depends on time, and forgets servers that were removed from the cluster.
    pub fn tick(&mut self, now: Timestamp) {
        let members: BTreeSet<String> = self.raft_hosts();
        let is_clustered = !members.is_empty();
        self.joining
            .retain(|_, (reported, _)| now.since(*reported) <= MAX_REPORT_AGE);
        self.standalone
            .retain(|_, reported| now.since(*reported) <= MAX_REPORT_AGE);
        self.other_cluster
            .retain(|_, reported| now.since(*reported) <= MAX_REPORT_AGE);
        self.outside
            .retain(|_, it| now.since(it.reported) <= MAX_REPORT_AGE);
        let own = &self.own;
        self.servers.retain(|host, server| {
            host == own || members.contains(host) || (!is_clustered && server.report.is_some())
        });
        self.update_followers(now);
        self.backlogs = self.next_backlogs(now);
        for database in self.databases(now) {
            if database.served {
                self.unserved_since.remove(&database.name);
            } else {
                self.unserved_since.entry(database.name).or_insert(now);
            }
        }
    }

    pub fn members(&self, now: Timestamp) -> Vec<Member> {
        let mut hosts = self.raft_hosts();
        hosts.extend(self.servers.keys().cloned());
        let mut hosts = Vec::from_iter(hosts);
        hosts.sort_by(|a, b| compare_names(a, b));
        hosts.iter().map(|host| self.member(now, host)).collect()
    }

    /// Returns whether the zones' sessions are visible: the southbound database is served, and its leader sends
    /// reports.
    pub fn sees_sessions(&self, now: Timestamp) -> bool {
        self.databases(now)
            .iter()
            .filter(|database| database.name.ends_with("Southbound"))
            .all(|database| {
                let leader = database.leader.as_deref();
                database.served
                    && leader.is_none_or(|leader| self.full_report(now, leader).is_some())
            })
    }

    /// Returns whether the northbound voters are a majority of this server's `NODE_IPS`, or that lists no other node.
    pub fn are_majority_of_nodes(&self) -> bool {
        self.own_report().is_some_and(|report| {
            let raft = report.databases.first().and_then(|it| it.raft.as_ref());
            let voters = raft.iter().flat_map(|it| &it.members).filter(|it| it.votes);
            report.nodes.len() <= 1 || voters.count() * 2 > report.nodes.len()
        })
    }

    fn own_report(&self) -> Option<&MemberReport> {
        self.servers.get(&self.own)?.report.as_ref()
    }

    /// Returns the report of a server, if it is not too old.
    fn fresh(&self, now: Timestamp, host: &str) -> Option<&MemberReport> {
        let server = self.servers.get(host)?;
        let is_fresh = host == self.own || now.since(server.reported) <= MAX_REPORT_AGE;
        server.report.as_ref().filter(|_| is_fresh)
    }

    fn own_databases(&self) -> impl Iterator<Item = &DatabaseReport> {
        self.own_report().into_iter().flat_map(|it| &it.databases)
    }

    fn fresh_databases(&self, now: Timestamp, host: &str) -> &[DatabaseReport] {
        self.fresh(now, host).map_or(&[], |it| &it.databases[..])
    }

    /// Returns a server's fresh report, or `None` for an `ovsdb-server`, which only has a placeholder.
    fn full_report(&self, now: Timestamp, host: &str) -> Option<&MemberReport> {
        self.fresh(now, host)
            .filter(|report| !report.databases.is_empty())
    }

    /// Returns the ports that members need between them, such as `6645 to 6648`.
    fn ports(&self) -> String {
        let ports = self
            .own_report()
            .into_iter()
            .flat_map(|report| &report.ports);
        let ports: BTreeSet<u16> = ports.copied().collect();
        match ports.first().zip(ports.last()) {
            None => "for clients and members".to_owned(),
            Some((first, last)) if usize::from(last - first) + 1 == ports.len() => {
                format!("{first} to {last}")
            }
            Some(_) => sentence_list(&ports.iter().map(u16::to_string).collect::<Vec<_>>()),
        }
    }

    /// Returns all reports that are not too old.
    pub(crate) fn fresh_reports(&self, now: Timestamp) -> impl Iterator<Item = &MemberReport> {
        self.servers
            .keys()
            .filter_map(move |host| self.fresh(now, host))
    }

    /// Returns the hosts of all members that this server knows through its cluster.
    fn raft_hosts(&self) -> BTreeSet<String> {
        self.own_clusters()
            .flat_map(|raft| &raft.members)
            .map(|member| member.host.clone())
            .take(MAX_MEMBERS)
            .collect()
    }

    /// Returns how many log entries a member lacks, or `None` if it is unknown.
    fn lag(&self, now: Timestamp, host: &str) -> Option<u64> {
        let names = self.own_report()?.databases.iter().map(|d| &d.name);
        let lags = names.filter_map(|name| {
            let Some((leader, raft)) = self.leader_report(now, name) else {
                let missing = raft_of(self.fresh(now, host)?, name)?.missing_entries;
                return (missing > 0).then_some(missing);
            };
            if leader == host {
                return Some(0);
            }
            // A new leader and a new member start with index 0. A log can begin at any index, so a difference from 0 is
            // meaningless.
            let is_known = |index: &u64| *index > 0;
            let matched = raft_member(raft, host).and_then(|member| member.matched);
            let own = || Some(raft_of(self.fresh(now, host)?, name)?.last_index);
            let index = matched.filter(is_known).or_else(own).filter(is_known)?;
            Some(raft.last_index.saturating_sub(index))
        });
        lags.max()
    }

    /// Returns the host and the report of a database's leader.
    fn leader_report(&self, now: Timestamp, name: &str) -> Option<(&str, &RaftReport)> {
        self.fresh_reports(now)
            .filter_map(|report| Some((report.host.as_str(), raft_of(report, name)?)))
            .filter(|(host, raft)| raft.role == Role::Leader && self.may_lead(name, host, raft))
            .max_by_key(|(_, raft)| raft.term)
    }

    /// Returns whether a host that reports itself as a leader may be the leader of this server's cluster. It may instead
    /// lead a second cluster on the same nodes, or one that has removed this server.
    fn may_lead(&self, name: &str, host: &str, leading: &RaftReport) -> bool {
        let database = self.own_databases().find(|it| it.name == name);
        let Some((database, own)) = database.and_then(|it| Some((it, it.raft.as_ref()?))) else {
            return true;
        };
        let is_left_out =
            raft_member(own, &self.own).is_some() && raft_member(leading, &self.own).is_none();
        host == self.own
            || own.leader.as_deref() == Some(host)
            || (database.decision.is_none() && !is_left_out)
    }

    fn member(&self, now: Timestamp, host: &str) -> Member {
        let report = self.fresh(now, host);
        let server = self.servers.get(host);
        let names = ["OVN_IC_Northbound", "OVN_IC_Southbound"];
        let known = names.map(|name| self.seen_by_leader(now, name, host));
        let [northbound, southbound] = names.map(|name| self.role(now, name, host));
        let votes = match known.iter().flatten().next() {
            Some(_) => known.iter().flatten().all(|member| member.votes),
            None => report.is_some(),
        };
        let heard = names
            .iter()
            .filter_map(|name| self.silence(now, name, host));
        let failure = server.and_then(|server| server.failure.as_deref());
        let databases = self.own_databases();
        let impairment = databases
            .filter_map(|it| self.impairment(now, it, host))
            .min();
        let note = match report {
            Some(report) if report.is_disk_stalled => Member::DISK_STALLED,
            Some(report) if report.disk_failure.is_some() => {
                if is_disk_full(report) {
                    Member::DISK_FULL
                } else {
                    Member::DISK_FAILURE
                }
            }
            _ if !votes && northbound.is_some() => "no vote yet",
            _ => match (impairment, failure) {
                (None | Some(Impairment::Absent), Some(failure)) => failure,
                (None, None) if report.is_some_and(slow_disk::has_slow_disk) => Member::SLOW_DISK,
                _ => impairment.map_or("", Impairment::words),
            },
        };
        Member {
            host: host.to_owned(),
            northbound,
            southbound,
            votes,
            impairment,
            loopback_address: report.and_then(|it| it.loopback_address.clone()),
            lag: self.lag(now, host),
            last_message: heard.max(),
            disk_free: report.and_then(|report| report.disk_free),
            slow_sync: report.and_then(|report| Some(report.slow_syncs?.duration)),
            note: note.to_owned(),
            program: report.map(|r| r.program.clone()).unwrap_or_default(),
        }
    }

    /// Returns the milliseconds since a member's last message. `None` if only another follower knows that: followers
    /// send each other nothing, so their silence is no sign of a fault.
    fn silence(&self, now: Timestamp, name: &str, host: &str) -> Option<u64> {
        let age = self.seen_by_leader(now, name, host)?.last_message?;
        let is_leader = self.role(now, name, host) == Some(Role::Leader);
        (is_leader || !self.is_peer_follower(now, name, host)).then_some(age)
    }

    /// Returns a member as the leader sees it, or as this server does if there is no leader.
    fn seen_by_leader(&self, now: Timestamp, name: &str, host: &str) -> Option<&RaftMember> {
        let raft = match self.leader_report(now, name) {
            Some((leader, _)) if leader == host => return None,
            Some((_, raft)) => raft,
            None => raft_of(self.own_report()?, name)?,
        };
        raft_member(raft, host)
    }

    /// Returns a member's role in a database. A member that does not report, such as an `ovsdb-server`, counts as a
    /// follower if Raft reaches it.
    fn role(&self, now: Timestamp, name: &str, host: &str) -> Option<Role> {
        if let Some(report) = self.full_report(now, host) {
            let database = report.databases.iter().find(|d| d.name == name)?;
            let raft = database.raft.as_ref();
            // The winner's last report can predate the end of its election.
            let own = self.own_report().and_then(|own| raft_of(own, name));
            if own.is_some_and(|own| self.leader_of(now, name, own).0 == Some(host)) {
                return Some(Role::Leader);
            }
            return Some(raft.map_or(Role::Standalone, |raft| raft.role));
        }
        if self.is_replaced(host) {
            return None;
        }
        let raft = raft_of(self.own_report()?, name)?;
        if raft.leader.as_deref() == Some(host) {
            return Some(Role::Leader);
        }
        let member = self.seen_by_leader(now, name, host)?;
        let role = if member.votes {
            Role::Follower
        } else {
            Role::Joining
        };
        let is_heard = member.is_heard() && self.leader_report(now, name).is_some();
        (is_heard || self.is_peer_follower(now, name, host)).then_some(role)
    }

    /// Returns the state of this server's databases, including what the cluster knows about them.
    pub fn databases(&self, now: Timestamp) -> Vec<Database> {
        self.own_databases()
            .map(|database| self.database(now, database))
            .collect()
    }
}

impl RaftMember {
    fn is_heard(&self) -> bool {
        self.last_message
            .is_some_and(|age| Duration::from_millis(age) <= MAX_SILENCE)
    }
}

/// Returns what a server knows of the cluster of a database.
fn raft_of<'a>(report: &'a MemberReport, name: &str) -> Option<&'a RaftReport> {
    let mut databases = report.databases.iter();
    let database: &DatabaseReport = databases.find(|database| database.name == name)?;
    database.raft.as_ref()
}

fn raft_member<'a>(raft: &'a RaftReport, host: &str) -> Option<&'a RaftMember> {
    raft.members.iter().find(|member| member.host == host)
}

/// Returns whether `member` is a server that does not run, at a node that has another entry in the same report. Earlier
/// versions report a former ID in this way if it has a different host name.
fn is_superseded(raft: &RaftReport, member: &RaftMember) -> bool {
    let first = raft_member(raft, &member.host);
    member.disconnected && first.is_some_and(|first| !std::ptr::eq(first, member))
}

/// Returns whether a failure to write comes from a full disk.
fn is_disk_full(report: &MemberReport) -> bool {
    let says_full = report
        .disk_failure
        .as_deref()
        .is_some_and(|why| why.to_lowercase().contains("no space") || why.contains("os error 28"));
    says_full || report.disk_free == Some(0)
}

/// The members that lack entries, by the name of the database and their host.
type Backlogs = BTreeMap<(String, String), Backlog>;

/// A member that lacks entries of a database.
#[derive(Debug, Clone, Copy)]
struct Backlog {
    /// The index of its last entry.
    index: u64,
    /// The time of the report that has shown its last progress.
    since: Timestamp,
    has_stalled: bool,
}

/// The recent history of each follower, by the name of the database and its host.
type FollowerHistories = BTreeMap<(String, String), FollowerHistory>;

#[derive(Debug, Default)]
struct FollowerHistory {
    delay: Option<Delay>,
    contact: LeaderContact,
}

/// Returns why the reporting server has not joined a cluster, or `None` if it has joined both.
fn wait_of(report: &MemberReport) -> Option<&JoinWait> {
    report.databases.iter().find_map(|it| it.waiting.as_ref())
}
