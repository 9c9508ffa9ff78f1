//! A simulated node: its disk and variables, which outlive its processes, and its current process.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ic_protocol::control::JOIN_OTHER;
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_file::FileSystem;
use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_raft::node::Node as RaftMember;
use ovsdb_raft::status::{MemberState, MemberStatus};
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::own_transaction;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::DATABASE;
use super::ledger::Ledger;
use super::process::{Process, Variables, database_file};
use super::rows::{self, FileContents};
use super::watched_disk::{CrashAtBackup, WatchedDisk};
use crate::bootstrap::ip;
use crate::draws::draws;
use crate::logs::{DelayedLogScheduler, DiskDelay};
use crate::network::{ProcessLifetime, SimulatedNetwork};
use crate::scenario::Scenario;
use crate::trace::Trace;

/// Time from a crash at a backup to the next start.
const RESTART_DELAY: Duration = Duration::from_secs(1);

pub struct Node {
    pub number: usize,
    seed: u64,
    variables: Variables,
    disk: SimulatedDisk,
    disk_delay: Arc<DiskDelay>,
    lost_disks: u64,
    crash: Arc<Mutex<Option<CrashAtBackup>>>,
    process: Option<Process>,
    /// The last process, which may still be shutting down.
    earlier: Option<ProcessLifetime>,
    next_start: Option<Instant>,
    is_retired: bool,
    /// The database file from the first time that this node was the only member.
    first_file: Option<Vec<u8>>,
    /// Whether that file was put back.
    has_old_copy: bool,
    saved_file: Option<Vec<u8>>,
    ledger: Arc<Ledger>,
    trace: Trace,
}

impl Node {
    /// Creates a node with an empty disk, and plans no start.
    pub fn new(
        scenario: &Scenario,
        number: usize,
        variables: Variables,
        ledger: Arc<Ledger>,
        trace: Trace,
    ) -> Node {
        let disk_delay = DiskDelay::new(scenario.disk);
        Node {
            number,
            seed: scenario.seed,
            variables,
            disk: empty_disk(scenario.seed, number, 0, &disk_delay),
            disk_delay,
            lost_disks: 0,
            crash: Arc::default(),
            process: None,
            earlier: None,
            next_start: None,
            is_retired: false,
            first_file: None,
            has_old_copy: false,
            saved_file: None,
            ledger,
            trace,
        }
    }

    /// Cleans up after a crash at a backup, and starts a process when it is time.
    pub fn maintain(&mut self, network: &SimulatedNetwork) {
        let number = self.number;
        if self
            .process
            .as_ref()
            .is_some_and(|process| process.lifetime.has_ended())
        {
            self.trace.note(format_args!("node {number} crashed"));
            self.trace.count("crashes during or after a rename");
            self.stop();
            self.start_after(RESTART_DELAY);
        }
        if self.first_file.is_none() && self.leads_alone() {
            self.first_file = self.disk.read(&database_file());
        }
        let is_due = self.next_start().is_some_and(|at| at <= Instant::now());
        if is_due && self.earlier.as_ref().is_none_or(ProcessLifetime::has_ended) {
            self.trace.note(format_args!("node {number} starts"));
            self.next_start = None;
            self.ledger.started(number);
            if let Some(earlier) = self.earlier.take() {
                earlier.restore_host();
            }
            // The end of a process releases its locks.
            self.disk.kill();
            self.forget_undone_backups();
            let disk = WatchedDisk {
                node: number,
                disk: self.disk.clone(),
                mounted: self.disk.mount(),
                ledger: self.ledger.clone(),
                lifetime: ProcessLifetime::default(),
                crash: self.crash.clone(),
                last_link: Mutex::default(),
            };
            let trace = self.trace.clone();
            self.process = Some(Process::start(&self.variables, disk, network, trace));
        }
    }

    /// A power cut can undo the replacement of the database file. The backup is then only a second name of the file
    /// that the node goes on writing, so its rows may change.
    fn forget_undone_backups(&self) {
        let disk = self.disk.mount();
        let Ok(in_use) = disk.id(&database_file()) else {
            return;
        };
        for (node, path) in self.ledger.backups().into_keys() {
            if node == self.number && disk.id(&path).is_ok_and(|id| id == in_use) {
                self.trace.count("renames that a power cut undoes");
                self.ledger.forget_backup(node, path);
            }
        }
    }

    /// Plans the next start, unless a later one is planned.
    pub fn start_after(&mut self, down: Duration) {
        self.next_start = self.next_start.max(Some(Instant::now() + down));
    }

    pub fn next_start(&self) -> Option<Instant> {
        self.next_start.filter(|_| !self.is_retired)
    }

    /// Shuts the process down. After a crash its disk and network ignore that.
    pub fn stop(&mut self) {
        let Some(Process {
            context, lifetime, ..
        }) = self.process.take()
        else {
            return;
        };
        self.earlier = Some(lifetime.clone());
        tokio::spawn(async move {
            context.databases.stop_members().await;
            context.service.close().await;
            if !lifetime.has_ended() {
                lifetime.end(false);
            }
        });
    }

    pub fn crash(&mut self, power: bool) {
        self.stop();
        if let Some(lifetime) = self.earlier.as_ref().filter(|it| !it.has_ended()) {
            lifetime.end(power);
        }
        if power {
            self.disk.cut_power()
        } else {
            self.disk.kill()
        }
    }

    pub fn plan_crash(&self, crash: CrashAtBackup) {
        *self.crash.lock() = Some(crash);
    }

    pub fn retire(&mut self) {
        self.stop();
        self.is_retired = true;
    }

    pub fn is_retired(&self) -> bool {
        self.is_retired
    }

    /// Replaces the disk by an empty one. A node that was running starts again at once.
    pub fn wipe(&mut self) {
        self.crash(false);
        self.start_after(Duration::ZERO);
        let rows = self.database_file().map(|file| file.rows);
        self.ledger.disk_lost(self.number, rows.unwrap_or_default());
        self.lost_disks += 1;
        self.disk = empty_disk(self.seed, self.number, self.lost_disks, &self.disk_delay);
    }

    /// Does what `ovn-ic-db cluster recover` does, if the node has a member's file. Returns the new cluster.
    pub fn recover(&mut self) -> Option<Uuid> {
        self.crash(false);
        self.start_after(RESTART_DELAY);
        rows::recover(self.disk.mount(), &database_file())
    }

    pub fn save_file(&mut self) {
        self.saved_file = self.disk.read(&database_file());
    }

    pub fn put_back_saved_file(&mut self) {
        self.wipe();
        if let Some(bytes) = &self.saved_file {
            self.trace.count("saved files that are put back");
            self.disk.put(&database_file(), bytes);
        }
    }

    pub fn make_standalone(&mut self) {
        self.wipe();
        self.trace.count("standalone files");
        rows::create_standalone(self.disk.mount(), &database_file());
    }

    pub fn put_back_first_file(&mut self) {
        self.crash(false);
        if let Some(bytes) = &self.first_file {
            self.trace.count("old copies that are put back");
            self.disk.put(&database_file(), bytes);
            self.has_old_copy = true;
        }
    }

    fn leads_alone(&self) -> bool {
        let leads = |member: Arc<ClusteredDatabase>| member.leadership().borrow().leading.is_some();
        self.member().is_some_and(leads) && self.raft().is_some_and(|it| it.members().len() == 1)
    }

    pub fn leads_with_old_copy(&self) -> bool {
        self.has_old_copy && self.leads_alone()
    }

    pub fn configure(&mut self, nodes: Vec<usize>, leader: Option<usize>) {
        (self.variables.nodes, self.variables.leader) = (nodes, leader);
    }

    /// Inserts a row. Unlike `ovn-ic`, this client also writes to a member that reports itself as disconnected.
    pub fn write(&self, row: i64) {
        let (Some(process), Some(member)) = (&self.process, self.member()) else {
            return;
        };
        let (Some(database), Some(cluster)) = (member.database().cloned(), self.cluster()) else {
            return;
        };
        let (lifetime, ledger) = (process.lifetime.clone(), self.ledger.clone());
        let trace = self.trace.clone();
        tokio::spawn(async move {
            let version = database.committed().version.clone();
            let results = own_transaction::execute(&database, &version, rows::insert(row)).await;
            let error = results.and_then(|results| own_transaction::first_error(&results));
            if error == Ok(None) && !lifetime.has_ended() {
                trace.note(format_args!("cluster {cluster} acknowledges row {row}"));
                ledger.acknowledged(row, cluster);
            }
        });
    }

    pub fn compact(&self) {
        if let Some(raft) = self.raft() {
            tokio::spawn(async move { raft.compact().await });
        }
    }

    /// Returns the member of this node's cluster on another node.
    pub fn server_on(&self, node: usize) -> Option<Uuid> {
        let mut members = self.raft()?.members().into_iter();
        members.find_map(|(server, address)| is_on(&address, node).then_some(server))
    }

    /// Removes the member on another node from this node's cluster.
    pub fn kick(&self, node: usize) {
        let Some((raft, server)) = self.raft().zip(self.server_on(node)) else {
            return;
        };
        if !raft.ask_to_remove(server) {
            tokio::spawn(async move { raft.kick(server).await });
        }
    }

    /// Runs the control command of `ovn-ic-db cluster join-other`.
    pub fn join_other(&self) {
        let Some(process) = &self.process else { return };
        let (number, commands) = (self.number, process.commands.clone());
        let (ledger, trace) = (self.ledger.clone(), self.trace.clone());
        ledger.told_to_join(number);
        tokio::spawn(async move {
            let params = Document::parse(format!(r#"["{}"]"#, DATABASE.database()));
            let params = params.expect("JSON");
            let reply = commands.execute(JOIN_OTHER, params.root()).await;
            trace.note(format_args!("{JOIN_OTHER} at node {number}: {reply:?}"));
            if reply.is_ok_and(|path| !ledger.is_backup(number, Path::new(&path))) {
                trace.fault(format!("node {number} names a backup that it has not made"));
            }
        });
    }

    /// Returns the `NODE_IPS` of the running process, or else of the next one.
    pub fn listed_nodes(&self) -> &[usize] {
        let running = self.process.as_ref().map(|process| &process.nodes);
        running.unwrap_or(&self.variables.nodes)
    }

    pub fn member(&self) -> Option<Arc<ClusteredDatabase>> {
        let databases = &self.process.as_ref()?.context.databases;
        match databases.get(DATABASE.database())? {
            DatabaseHandle::Member(member) => Some(member),
            DatabaseHandle::Standalone(_) => None,
        }
    }

    pub fn raft(&self) -> Option<Arc<RaftMember>> {
        self.member()?.node().cloned()
    }

    pub fn cluster(&self) -> Option<Uuid> {
        self.raft()?.cluster_id()
    }

    /// Returns whether the node's member reports itself as connected.
    pub fn serves_zones(&self) -> bool {
        self.member()
            .is_some_and(|it| it.leadership().borrow().connected)
    }

    pub fn is_connected_to_majority(&self) -> bool {
        let connected = self.raft().and_then(|raft| raft.connected_members());
        let (connected, listed) = (connected.unwrap_or_default(), self.listed_nodes());
        let is_connected = |node: &&usize| connected.iter().any(|address| is_on(address, **node));
        listed.iter().filter(is_connected).count() * 2 > listed.len()
    }

    /// Returns whether `status` asks an administrator for a decision, with or without a member.
    pub fn needs_decision(&self) -> bool {
        self.status().is_some_and(|it| it.decision.is_some())
    }

    /// Returns whether `status` says that the node is no longer a member, and does not try to join.
    pub fn stays_out(&self) -> bool {
        self.member().is_none()
            && self
                .status()
                .is_some_and(|it| it.state == MemberState::Left)
    }

    fn status(&self) -> Option<MemberStatus> {
        let members = &self.process.as_ref()?.context.members;
        Some(members.get(DATABASE.database())?.status())
    }

    pub fn database_file(&self) -> Option<FileContents> {
        self.read(&database_file())
    }

    pub fn read(&self, path: &Path) -> Option<FileContents> {
        rows::read_file(&*self.disk.mount(), path)
    }
}

fn is_on(address: &str, node: usize) -> bool {
    address.contains(&format!(":{}:", ip(node)))
}

fn empty_disk(seed: u64, node: usize, number: u64, delay: &Arc<DiskDelay>) -> SimulatedDisk {
    let disk_seed = draws(seed, &[node as u64, 2, number]).number();
    let disk = SimulatedDisk::new(disk_seed, Writeback::InOrder);
    disk.set_scheduler(DelayedLogScheduler::new(seed, node, delay.clone()));
    disk
}
