//! Feeds this server's activity to the observer, and publishes the resulting view.
//!
//! A pass (`Driver::refresh`) runs once a second, and soon after each commit. It reads the new commits, the open
//! sessions, this server's state and the other members' replies, and builds the view. It runs on a blocking thread, and
//! the pauses are much longer than the work, so that clients do not notice it.

mod acceptances;
mod background;
mod client_changes;
mod counters;
mod events_file;
mod files;
mod follow;
mod guard;
mod handle;
mod host_aliases;
mod join_wait;
#[cfg(test)]
mod message_tests;
mod methods;
mod moving_sessions;
mod own_report;
pub(crate) mod pass;
pub(crate) mod peers;
mod publishers;
mod raft_report;
mod recent_durations;
mod schedule;
pub(crate) mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ic_observer::clock_step::ClockStep;
use ic_observer::hold::HoldEnd;
use ic_observer::observer::Observer;
use ic_observer::reports::member::{Commit, MemberReport};
use ic_protocol::methods::PUBLISH;
use ic_schemas::IcDatabase;
use ic_settings::startup::StartupSettings;
use ic_view::view::{Event, ServerAddresses, Timestamp};
use ovsdb_net::address::Host;
use ovsdb_net::peer::client_host;
use ovsdb_net::tls::Tls;
use ovsdb_raft::status::MemberStatus;
use ovsdb_util::LogRateLimiter;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use self::acceptances::AcceptanceWriter;
use self::files::{Files, SaveZones};
use self::follow::DatabaseFollower;
use self::guard::Guards;
use self::host_aliases::HostAliases;
use self::own_report::OwnReporter;
use self::pass::Pass;
use self::peers::{PeerAnswer, Peers};
use self::sessions::SessionReader;
use crate::blank_host::{self, Fence};
use crate::clock::{self, milliseconds, timestamp};
use crate::hold::Hold;
use crate::member::own_name;
use crate::observed_server::ObservedServer;
use crate::schemas::Schemas;
use crate::server_addresses::{self, ClusterHosts};
use crate::transit_switches::agreement::SharedBlockedDeletion;
use crate::zones_file::ZonesFile;

pub use self::handle::InterconnectionHandle;
pub use self::methods::json;

/// Time between two reports of this server, in milliseconds.
const REPORT_INTERVAL: u64 = 2_000;
/// Time between two passes from which the process counts as having been stopped.
const MAX_GAP: Duration = Duration::from_secs(15);
/// Timeout for the last pass when the program exits.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum burst of logged events. After that, one more is logged per interval.
const MAX_LOGGED_EVENTS: u32 = 500;
const LOGGED_EVENT_INTERVAL: Duration = Duration::from_secs(2);

/// The inputs that are known at startup.
pub struct InterconnectionConfig {
    /// Name and version of the program.
    pub program: &'static str,
    /// The hold. The view reports on it, saves its state, and tells it when to end.
    pub(crate) hold: Arc<Hold>,
    /// The fence around blank hosts. The view carries its calls.
    pub(crate) fence: Arc<Fence>,
    /// The zones file, which has been read.
    pub(crate) zones_file: ZonesFile,
    /// The settings, for clients that ask for them.
    pub startup: StartupSettings,
    /// See [`MemberReport::settings`].
    pub shared_settings: BTreeMap<String, String>,
    /// The databases with their servers, the northbound one first.
    pub databases: Vec<(IcDatabase, Arc<ObservedServer>)>,
    /// The schema settings and the outcome of conversions.
    pub schemas: Arc<Schemas>,
    pub(crate) blocked_deletion: Arc<SharedBlockedDeletion>,
    /// The directory of the database files.
    pub directory: PathBuf,
    /// The TLS files, or `None` if TLS is off.
    pub tls: Option<Arc<Tls>>,
    /// The northbound and southbound client ports, which are the same on all nodes. 0 for a free one.
    pub client_ports: [u16; 2],
    /// The address of this node and those of all nodes. `None` for a standalone server.
    pub nodes: Option<(String, BTreeSet<String>)>,
}

/// The task that keeps the view up to date.
pub struct Interconnection {
    handle: InterconnectionHandle,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Interconnection {
    /// Starts to follow the databases, and serves the methods for clients.
    pub fn start(config: InterconnectionConfig) -> Interconnection {
        let (startup, fence) = (config.startup.clone(), Arc::clone(&config.fence));
        let driver = Driver::new(config);
        let handle = driver.handle.clone();
        let handler = methods::with_settings(startup, methods::handler(handle.clone()));
        let handler = driver.guards.answer_before(handler, handle.clone());
        let handler = fence.answer_before(handler);
        for (_, server) in &driver.servers {
            let service = &server.service;
            service.set_program_methods(methods::NAMES, server.guard.protect(Arc::clone(&handler)));
            let quick = methods::quick_publish(handle.clone());
            service.set_quick_method(PUBLISH, server.guard.protect(quick));
        }
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(schedule::run(driver, stopped));
        Interconnection { handle, stop, task }
    }

    /// Returns the handle for other parts of the program.
    pub fn handle(&self) -> InterconnectionHandle {
        self.handle.clone()
    }

    /// Stops the task, and saves the state that must survive a restart.
    pub async fn close(self) {
        // The task has ended if the receiver is gone.
        let _ = self.stop.send(());
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.task).await;
    }
}

/// Performs each pass.
struct Driver {
    handle: InterconnectionHandle,
    host: String,
    followers: Vec<DatabaseFollower>,
    /// Whether each database had data in the last pass.
    served: Vec<bool>,
    servers: Vec<(IcDatabase, Arc<ObservedServer>)>,
    sessions: SessionReader,
    guards: Guards,
    hold: Arc<Hold>,
    reporter: OwnReporter,
    schemas: Arc<Schemas>,
    /// Time of the last report.
    reported: Timestamp,
    /// The leaders that this server's members knew at the last report.
    leaders: Vec<Option<String>>,
    client_ports: [u16; 2],
    /// The sessions whose commits the last pass read.
    writers: BTreeSet<u64>,
    /// Whether unknown clients may write soon, because the last pass found a new writer or no commit at all.
    expects_writers: bool,
    nodes: BTreeSet<String>,
    /// The hosts of the members at the last report.
    members: BTreeSet<String>,
    /// The aliases of the nodes at the last report.
    aliases: HostAliases,
    peers: Peers,
    files: Files,
    acceptances: AcceptanceWriter,
    last_pass: Instant,
    step: ClockStep,
    /// Whether both databases have had data. Until then no file is written, because a failed startup must change
    /// nothing.
    has_started: bool,
    /// The time of startup and the program, until they have become an event.
    start: Option<(Timestamp, &'static str)>,
    event_log_limit: LogRateLimiter,
    /// The time until which the detectors rest after a panic.
    paused_until: Timestamp,
    /// Whether they have panicked in the last pass.
    has_panicked: bool,
}

impl Driver {
    fn new(config: InterconnectionConfig) -> Driver {
        let reporter = OwnReporter::new(&config);
        let host = reporter.host();
        let databases = config.databases.iter();
        let mut observer = Observer::new(host.clone());
        if let Some(saved) = config.zones_file.contents() {
            for (_, server) in &config.databases {
                server.tls_check.restore_clients(&saved.clients);
            }
        }
        let files = Files::open(&config.directory, config.zones_file, &mut observer);
        Driver {
            hold: config.hold,
            handle: InterconnectionHandle::new(observer),
            files,
            acceptances: AcceptanceWriter::default(),
            last_pass: Instant::now(),
            step: ClockStep::default(),
            has_started: false,
            start: Some((timestamp(), config.program)),
            host,
            followers: databases
                .map(|(database, server)| {
                    DatabaseFollower::new(Arc::clone(&server.service), *database)
                })
                .collect(),
            served: vec![false; config.databases.len()],
            sessions: SessionReader::new(&config.databases),
            guards: Guards(config.databases.clone()),
            peers: Peers::new(config.client_ports, config.fence),
            servers: config.databases,
            reporter,
            schemas: config.schemas,
            reported: 0,
            leaders: Vec::new(),
            client_ports: config.client_ports,
            writers: BTreeSet::new(),
            expects_writers: false,
            nodes: config.nodes.map(|(_, all)| all).unwrap_or_default(),
            members: BTreeSet::new(),
            aliases: HostAliases::default(),
            event_log_limit: LogRateLimiter::with(MAX_LOGGED_EVENTS, LOGGED_EVENT_INTERVAL),
            paused_until: 0,
            has_panicked: false,
        }
    }

    fn next_commits(&mut self, now: Timestamp) -> Vec<Commit> {
        let followers = self.followers.iter_mut();
        followers
            .flat_map(|follower| follower.next_commits(now))
            .collect()
    }

    /// Gives the new commits to the observer, without making a view.
    fn follow(&mut self) {
        let now = timestamp();
        let commits = self.next_commits(now);
        let mut observer = self.handle.observer();
        for commit in commits {
            observer.commit(commit);
        }
        for follower in &mut self.followers {
            observer.client_changes(now, follower.take_client_changes());
        }
    }

    /// Brings the observer up to date, and makes the view.
    fn refresh(&mut self) {
        self.check_start();
        let now = timestamp();
        let commits = self.next_commits(now);
        let origins = commits.iter().filter_map(|commit| commit.origin.as_ref());
        let writers: BTreeSet<u64> = origins.map(|origin| origin.session).collect();
        self.expects_writers = !self.served.contains(&false)
            && (commits.is_empty() || !writers.is_subset(&self.writers));
        self.writers = writers;
        let (sessions, visits) = (self.sessions.open(now), self.sessions.visits(now));
        let counters = counters::read(&self.servers);
        let hold_report = self.hold.report(now);
        let answers = self.peers.take_answers(now);
        let disk_free = self.files.disk_free();
        let report = self.begin_report(now).then(|| {
            let statuses: Vec<_> = self.reporter.members().collect();
            let others = self.update_hosts(&statuses);
            self.choose_peers(&others);
            self.build_report(now, &statuses, &others, disk_free)
        });
        self.step = clock::step(self.step);
        // Before the northbound database is loaded, the list may be incomplete.
        let mut members = self.members.clone();
        if self.served[0] && members.remove(&self.host) {
            self.hold.set_members(members);
        }

        let mut observer = self.handle.observer();
        observer.set_clock_step(self.step);
        if std::mem::replace(&mut self.last_pass, Instant::now()).elapsed() >= MAX_GAP {
            observer.interrupt();
        }
        if !self.served.contains(&false) {
            // Only now is it known that the startup has succeeded, and how the member's file spells this host.
            if let Some((time, program)) = self.start.take() {
                observer.server_started(now, time, program);
            }
            observer.set_rules(now, IcDatabase::BOTH.map(|it| self.guards.rules(it)));
            observer.ports_restored(now, self.handle.take_restored_ports());
        }
        for commit in commits {
            observer.commit(commit);
        }
        for follower in &mut self.followers {
            observer.client_changes(now, follower.take_client_changes());
        }
        observer.sessions(now, sessions);
        observer.failures(sessions::failures(now, &self.aliases));
        observer.visits(visits);
        observer.set_hold_report(hold_report);
        observer.counters(now, counters);
        observer.set_backups(self.handle.backups());
        if let Some(report) = report {
            self.handle.set_report(report.clone());
            observer.report(now, report);
        }
        for (host, answer) in answers {
            match answer {
                PeerAnswer::Report(report) if self.aliases.is_other_member(&host, &report.host) => {
                    let why = format!("{} answers at its address", report.host);
                    self.hold.learn_from_member(&host, None);
                    observer.member_lost(now, &host, &why);
                }
                PeerAnswer::Report(mut report) => {
                    report.host.clone_from(&host);
                    self.aliases.apply(&mut report);
                    // Trust only current members: a cluster that `cluster recover` has replaced can have the same mark,
                    // but different transactions.
                    let known = self.handle.take_shared_ids(&mut report);
                    if self.members.contains(&host) {
                        self.hold.learn_from_member(&host, known);
                    }
                    observer.report(now, *report);
                }
                PeerAnswer::Lost(why) => {
                    self.hold.learn_from_member(&host, None);
                    observer.member_lost(now, &host, &why);
                }
            }
        }
        for (time, batch) in self.peers.take_publications() {
            observer.take_publications(time, batch);
        }
        // The observer is replaced when the databases have loaded, and the replies must reach the new one.
        if !self.served.contains(&false) {
            for (host, time, memory) in self.peers.take_memories(observer.wants_tunnel_memory()) {
                if self.members.contains(&host) {
                    observer.take_tunnel_memory(time, host, memory);
                }
            }
        }
        drop(observer);
        let paused_until = self.paused_until;
        self.paused_until = pass::run(self, now, paused_until);
    }

    /// Resets the observer when a database finishes loading, so that existing rows raise no events, when this
    /// server's address changes, or after a panic of the detectors.
    fn check_start(&mut self) {
        let served: Vec<bool> = self.followers.iter().map(|it| it.is_served()).collect();
        let mut pairs = served.iter().zip(&self.served);
        let is_loaded = pairs.any(|(now, before)| *now && !before);
        let host = self.reporter.host();
        self.served = served;
        let has_panicked = std::mem::take(&mut self.has_panicked);
        if !is_loaded && !has_panicked && host == self.host {
            return;
        }
        let mut observer = Observer::new(host.clone());
        let mut current = self.handle.observer();
        observer.take_history_of(&mut current);
        if let Some(remembered) = self.files.remembered() {
            observer.restore_state(timestamp(), remembered);
        }
        if has_panicked && !is_loaded {
            observer.take_hold_of(&mut current);
        }
        *current = observer;
        drop(current);
        self.host = host;
        self.reported = 0;
        for follower in &mut self.followers {
            follower.begin_again();
        }
    }

    /// Returns whether this server's report is due, and if so, counts it as made.
    fn begin_report(&mut self, now: Timestamp) -> bool {
        let leaders = self
            .reporter
            .members()
            .map(|member| member.leader.map(|id| id.to_string()));
        let leaders: Vec<_> = leaders.collect();
        // The exit status of `status` depends on the report, so report a leader change immediately. The same goes for a
        // member's return, which a rolling restart waits for.
        let view = self.handle.view();
        let all_count = view.members.iter().all(|it| it.impairment.is_none());
        let is_steady = leaders == self.leaders && view.is_served() && all_count;
        if is_steady && now.abs_diff(self.reported) < REPORT_INTERVAL {
            return false;
        }
        self.leaders = leaders;
        self.reported = now;
        true
    }

    /// Updates the aliases and the members' hosts. Returns the hosts of all other nodes, members or not.
    fn update_hosts(&mut self, statuses: &[MemberStatus]) -> BTreeSet<String> {
        self.aliases = HostAliases::new(&self.host, statuses, &self.nodes);
        let servers = statuses
            .iter()
            .flat_map(|it| it.servers.iter().chain(&it.changes));
        let members = servers.map(|it| self.aliases.canonical(&client_host(&it.address)));
        self.members = members.collect();
        let mut others = self.members.clone();
        let nodes = self.nodes.iter().chain([&self.host]);
        others.extend(nodes.map(|it| self.aliases.canonical(it)));
        others.remove(&self.host);
        others
    }

    /// Sets the hosts to poll.
    fn choose_peers(&mut self, others: &BTreeSet<String>) {
        // Until the files are read, it is unknown whether the other members accept only TLS.
        let mut accepts = self.servers.iter().map(|(_, server)| &server.accepts);
        if accepts.any(|it| it.load(std::sync::atomic::Ordering::Acquire)) {
            let has_zones = !self.handle.view().zones.is_empty();
            let expected = blank_host::expected_hosts(&self.members, others, has_zones);
            self.peers.set_hosts(others, expected);
        }
    }

    fn build_report(
        &mut self,
        now: Timestamp,
        statuses: &[MemberStatus],
        others: &BTreeSet<String>,
        disk_free: Option<u64>,
    ) -> MemberReport {
        let mut report = self.reporter.report(now, &self.aliases);
        let raft_ports = statuses
            .iter()
            .filter_map(|it| it.address.rsplit(':').next()?.parse::<u16>().ok());
        report.ports = self.client_ports.into_iter().chain(raft_ports).collect();
        report.transactions_of_hold = self.hold.state_to_share();
        // The name of a standalone server must not be looked up.
        let own = Host::parse(&self.host).filter(|_| !others.is_empty());
        let loopback = own.and_then(|own| own_name::loopback_address(&own, self.aliases.hosts()));
        report.loopback_address = loopback.map(|ip| ip.to_string());
        report.disk_free = disk_free;
        report.backup_failure = self.handle.backups().failure.clone();
        report.has_left_volume = self.files.has_left_volume();
        report.guard = self.guards.report(&report);
        report.guard.publishers = Vec::from_iter(self.handle.publishers().list(now));
        report.schemas = Some(self.schemas.report());
        report.nodes = self.nodes.iter().cloned().collect();
        report.unreachable.extend(self.peers.unreachable());
        self.aliases.apply(&mut report);
        report
    }

    /// Returns where zones can connect. It names only members, as `NODE_IPS` can have a node that no longer exists.
    fn server_addresses(&self) -> Option<ServerAddresses> {
        if self.members.is_empty() {
            return server_addresses::of(&self.servers, None);
        }
        let own = Host::parse(&self.host)?;
        let all = Vec::from_iter(self.members.iter().filter_map(|host| Host::parse(host)));
        let cluster = ClusterHosts {
            own: &own,
            all: &all,
        };
        let mut addresses = server_addresses::of(&self.servers, Some(cluster))?;
        addresses.lacks_nodes |= self.nodes.len() > all.len();
        Some(addresses)
    }

    /// Logs events in the southbound log, unless clients cause too many. The logger escapes what users have written.
    fn log(&self, events: &[Event]) {
        let db = IcDatabase::Southbound.short();
        for event in events {
            let (node, uid) = (event.author.node.as_deref(), event.author.uid);
            match self.event_log_limit.allow() {
                Some(0) => tracing::info!(db, node, uid, "{}: {}", event.subject, event.what),
                Some(missing) => {
                    let (subject, what) = (&event.subject, &event.what);
                    tracing::info!(
                        db,
                        node,
                        uid,
                        "{subject}: {what} ({missing} events before it not logged)"
                    );
                }
                None => {}
            }
        }
    }

    /// Starts saving the state that must survive a restart. Saves only the events while this server lacks data.
    fn save_files(&mut self, now: Timestamp, zones: SaveZones) {
        let has_data = !self.served.contains(&false);
        self.has_started |= has_data;
        if self.has_started {
            let zones = if has_data { zones } else { SaveZones::Never };
            let observer = &mut self.handle.observer();
            self.files
                .save(now, observer, &self.hold, &self.servers, zones);
        }
    }
}

impl Pass for Driver {
    fn observe_hold(&mut self, now: Timestamp) -> Option<HoldEnd> {
        let mut observer = self.handle.observer();
        observer.tick_hold(now);
        self.hold
            .learn_from_observer(&observer, !self.served.contains(&false));
        observer.hold_end()
    }

    fn change_mark(&mut self, _: Timestamp, end: Option<HoldEnd>) {
        self.hold.change_mark_if_due(end);
    }

    fn has_news(&self) -> bool {
        self.hold.has_news()
    }

    fn save(&mut self, now: Timestamp) {
        self.save_files(now, SaveZones::IfDue);
    }

    fn diagnose(&mut self, now: Timestamp) {
        let mut observer = self.handle.observer();
        let events = observer.diagnose(now);
        if let Some((_, southbound)) = self.servers.last() {
            self.acceptances
                .write(southbound, &observer.acceptance_changes(now));
        }
        let mut view = observer.view(now);
        drop(observer);
        if view.zones.is_empty() {
            view.server_addresses = self.server_addresses();
        }
        self.handle.set_view(view);
        self.log(&events);
    }

    fn discard_diagnostics(&mut self, _: Timestamp) {
        self.handle.withdraw_view();
        self.has_panicked = true;
        self.expects_writers = false;
    }
}
