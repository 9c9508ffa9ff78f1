//! Plays a scenario with a simulated cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_file::testing::Faults;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::bootstrap::{LeaderIp, NodeSettings, address, new_cluster};
use crate::checks::progress::Progress;
use crate::checks::promises::Promises;
use crate::checks::steady_leader::Steadiness;
use crate::clients::{Clients, TransactionKind, has_accounts};
use crate::draws::draws;
use crate::guarded::GuardedZones;
use crate::legacy::LegacyMember;
use crate::member::Member;
use crate::network::SimulatedNetwork;
use crate::scenario::{Action, Scenario};
use crate::sessions::{Conversions, Locks, SessionClient};
use crate::trace::Trace;

/// Time between two calls of [`Cluster::maintain`].
const TICK_INTERVAL: Duration = Duration::from_millis(5);
/// Time between two checks whether members have left and clients have to reconnect.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Time after which a process that failed to start is started again.
const RESTART_DELAY: Duration = Duration::from_millis(200);
/// Maximum time until all initial servers are members.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of slow syncs that each initial server adds to [`JOIN_TIMEOUT`].
const SYNCS_PER_JOIN: u64 = 4;
/// Maximum time after the last fault until all members serve clients.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum delay of a node's first start, in milliseconds.
const MAX_START_DELAY: u64 = 8_000;
/// The row of the first transaction that creates the accounts.
const ACCOUNTS_ROW: i64 = 900_000_000;
/// The usual maximum delay of messages and disk writes before and after the steps, in microseconds.
const LOW_DELAY: u64 = 1_000;

/// The cluster of a scenario.
pub struct Cluster {
    pub(crate) trace: Trace,
    pub(crate) promises: Arc<Promises>,
    pub(crate) clients: Clients,
    pub(crate) members: Vec<Member>,
    /// Members that run `ovsdb-server`. Their numbers follow those of the first other members.
    pub(crate) legacy: Vec<LegacyMember>,
    /// Clients with sessions, by their numbers in scenarios.
    pub(crate) session_clients: BTreeMap<usize, Arc<SessionClient>>,
    /// The tasks of tools and pipelines.
    pub(crate) writers: Vec<JoinHandle<()>>,
    pub(crate) locks: Locks,
    pub(crate) conversions: Conversions,
    pub(crate) zones: GuardedZones,
    has_guard: bool,
    /// The members with the hand-over of 0.12.0.
    plain_hand_over: Vec<usize>,
    pub(crate) network: SimulatedNetwork,
    pub(crate) seed: u64,
    pub(crate) election_timer: Duration,
    /// Whether the accounts exist, which transactions change.
    pub(crate) has_accounts: bool,
    /// The row of the next attempt to create the accounts.
    next_accounts_row: i64,
    /// When all faults so far have ended.
    pub(crate) faults_end: Instant,
    /// When the cluster checks again whether members have left.
    next_check: Instant,
    /// The members with disk faults, and when the faults end.
    pub(crate) faulty_disks: Vec<(Instant, usize)>,
    pub(crate) steadiness: Steadiness,
    /// The time of each member's syncs in milliseconds, or an empty list if no disk is slow.
    slow_syncs: Vec<u64>,
    /// The check of the progress. `None` unless disks are slow and the steps are running.
    pub(crate) progress: Option<Progress>,
    /// The servers that served clients at the last check of the progress.
    pub(crate) connected: Vec<Uuid>,
}

/// Plays a scenario, ends all faults, and checks that the cluster recovers.
pub async fn play(scenario: &Scenario, trace: Trace) {
    let mut cluster = Cluster::new(scenario, trace);
    match scenario.bootstrap {
        Some(leader_ip) => cluster.bootstrap(scenario, leader_ip),
        None => cluster.create(scenario).await,
    }
    if !scenario.slow_syncs.is_empty() {
        cluster.wait_for_members(scenario).await;
        cluster.steadiness = Steadiness::Disturbed(Instant::now());
        cluster.progress = Progress::of(scenario);
    }
    if !cluster.trace.has_fault() {
        cluster.run_steps(scenario).await;
    }
    let timeout = RECOVERY_TIMEOUT + transfer_time(scenario);
    if !cluster.trace.has_fault() {
        cluster.end_faults().await;
        cluster.check_rest(timeout).await;
    }
    if !cluster.trace.has_fault() {
        cluster.check_end(timeout).await;
    }
}

/// Returns the time that the large transactions of a scenario may need on its links. One after the other, they may go
/// to a leader that fails, to the next one, to a follower, and to a server that can only be added after that.
fn transfer_time(scenario: &Scenario) -> Duration {
    let sizes = scenario.steps.iter().map(|step| match step.action {
        Action::Write {
            work: TransactionKind::Large(bytes),
            ..
        } => bytes as u64,
        _ => 0,
    });
    let bytes: u64 = sizes.sum();
    Duration::from_secs(
        scenario
            .bandwidth
            .map_or(0, |bandwidth| 4 * bytes / bandwidth),
    )
}

impl Cluster {
    fn new(scenario: &Scenario, trace: Trace) -> Cluster {
        let (seed, has_guard) = (scenario.seed, scenario.has_guard());
        let election_timer = Duration::from_millis(scenario.election_timer);
        let promises = Arc::new(Promises::new(trace.clone(), election_timer));
        let clients = Clients {
            known: Arc::default(),
            promises: promises.clone(),
            trace: trace.clone(),
        };
        let network = SimulatedNetwork::new(seed, promises.clone());
        network.set_max_delay(LOW_DELAY);
        Cluster {
            trace,
            promises,
            clients,
            members: Vec::new(),
            legacy: Vec::new(),
            session_clients: BTreeMap::new(),
            writers: Vec::new(),
            locks: Locks::default(),
            conversions: Conversions::default(),
            zones: GuardedZones::default(),
            has_guard,
            plain_hand_over: scenario.plain_hand_over.clone(),
            network,
            seed,
            election_timer,
            has_accounts: false,
            next_accounts_row: ACCOUNTS_ROW,
            faults_end: Instant::now(),
            next_check: Instant::now(),
            faulty_disks: Vec::new(),
            steadiness: Steadiness::Unchecked,
            slow_syncs: scenario.slow_syncs.clone(),
            progress: None,
            connected: Vec::new(),
        }
    }

    /// Creates the cluster, and waits until all servers are members.
    async fn create(&mut self, scenario: &Scenario) {
        let cluster_id = Uuid::new_v4();
        for number in 0..scenario.members {
            self.add();
            let member = &self.members[number];
            if number == 0 {
                let address = member.address.clone();
                member.create(&new_cluster(
                    cluster_id,
                    Uuid::new_v4(),
                    address,
                    scenario.election_timer,
                    self.has_guard,
                ));
            }
        }
        let remotes: Vec<String> = (0..scenario.members).map(address).collect();
        for member in &self.members[1..] {
            let others = remotes.iter().filter(|other| **other != member.address);
            member.create_joining(others.cloned().collect());
        }
        for (index, pre_votes) in scenario.legacy.iter().enumerate() {
            let (number, remotes) = (scenario.members + index, remotes.clone());
            let member = LegacyMember::new(self.seed, number, cluster_id, *pre_votes, remotes);
            self.promises.watch_legacy(number, member.raft().clone());
            self.legacy.push(member);
        }
        if scenario.slow_syncs.is_empty() {
            self.wait_for_members(scenario).await;
        }
        self.set_delays(scenario);
    }

    /// Waits until all initial servers are members, and the accounts exist.
    async fn wait_for_members(&mut self, scenario: &Scenario) {
        let all = scenario.members + scenario.legacy.len();
        let sync = scenario.slow_syncs.iter().max().copied().unwrap_or(0);
        let syncs = Duration::from_millis(sync * SYNCS_PER_JOIN * all as u64);
        let deadline = Instant::now() + JOIN_TIMEOUT + syncs;
        while !self.has_accounts || self.settled() != Some(all) {
            if Instant::now() > deadline {
                let text = "not all servers became members in time".to_owned();
                return self.trace.fault(text);
            }
            self.maintain().await;
            sleep(TICK_INTERVAL).await;
        }
        self.trace.note("all servers are members");
    }

    /// Starts nodes with empty disks, which decide which one creates the cluster.
    fn bootstrap(&mut self, scenario: &Scenario, leader_ip: LeaderIp) {
        for number in 0..scenario.members {
            self.add();
            let delay = draws(self.seed, &[number as u64, 1]).below(MAX_START_DELAY);
            let member = &mut self.members[number];
            member.start = Some(Instant::now() + Duration::from_millis(delay));
            member.node = Some(NodeSettings {
                number,
                nodes: scenario.members,
                leader_ip,
                election_timer: scenario.election_timer,
            });
        }
        self.set_delays(scenario);
    }

    fn set_delays(&mut self, scenario: &Scenario) {
        self.network.set_bandwidth(scenario.bandwidth);
        if scenario.bandwidth.is_some() {
            self.promises.forbid_repeats();
            self.steadiness = Steadiness::Disturbed(Instant::now());
        }
        self.network.set_max_delay(scenario.network);
        for member in &self.members {
            member.disk_delay.set_max_delay(scenario.disk);
        }
    }

    /// Creates the accounts in a new cluster, as a client. A repeated attempt fails, because the names of accounts are
    /// unique.
    fn create_accounts(&mut self) {
        let mut databases = self.members.iter().filter_map(Member::database);
        self.has_accounts = databases.any(|database| has_accounts(database));
        let knows_leader = |member: &&Member| {
            let leadership = member.leadership();
            leadership.is_some_and(|it| it.leading.is_some() || it.leader.is_some())
        };
        if !self.has_accounts
            && let Some(member) = self.members.iter().find(knows_leader)
        {
            self.write(
                member.number,
                TransactionKind::Begin,
                self.next_accounts_row,
                1,
            );
            self.next_accounts_row += 1;
        }
    }

    /// Adds a member with an empty disk, which the next call of [`Cluster::maintain`] starts.
    pub(crate) fn add(&mut self) -> &Member {
        let mut member = Member::new(self.seed, self.members.len(), LOW_DELAY);
        let (disk, path) = (member.disk.clone(), member.path.clone());
        self.promises.watch(member.number, disk, path);
        member.start = Some(Instant::now());
        member.has_guard = self.has_guard;
        if self.plain_hand_over.contains(&member.number) {
            member.has_plain_hand_over = true;
            self.promises.expect_plain_hand_over(member.number);
        }
        let sync = self.slow_syncs.iter().cycle().nth(member.number);
        member.disk_delay.set_slow_sync(sync.copied().unwrap_or(0));
        self.members.push(member);
        &self.members[self.members.len() - 1]
    }

    async fn run_steps(&mut self, scenario: &Scenario) {
        let mut begun = Instant::now();
        for step in &scenario.steps {
            let at = begun + Duration::from_millis(step.at);
            self.maintain_until(at).await;
            if self.trace.has_fault() {
                return;
            }
            self.trace.note(format_args!("STEP: {}", step.action));
            self.expect_elections_for(&step.action);
            self.run_action(&step.action).await;
            if matches!(
                step.action,
                Action::Rest | Action::HangingLeader { .. } | Action::LastingPartition { .. }
            ) {
                begun += at.elapsed();
            }
        }
    }

    pub(crate) async fn maintain_until(&mut self, at: Instant) {
        while Instant::now() < at {
            self.maintain().await;
            sleep_until(at.min(Instant::now() + TICK_INTERVAL)).await;
        }
    }

    /// Starts processes, ends disk faults, and reconnects clients when it is time.
    pub(crate) async fn maintain(&mut self) {
        let now = Instant::now();
        // Reading the members' status takes too long for every call.
        let is_check_due = now >= self.next_check;
        if is_check_due {
            self.next_check = now + CHECK_INTERVAL;
            self.reconnect_clients();
            self.check_steady_leader();
            self.check_progress();
            GuardedZones::check(&self.members, &self.trace);
            if !self.has_accounts {
                self.create_accounts();
            }
        }
        let repaired = self.faulty_disks.extract_if(.., |(until, _)| *until <= now);
        for (_, number) in repaired {
            self.members[number].disk.set_faults(Faults::default());
        }
        for member in &mut self.legacy {
            if member.start_if_due(&self.network) {
                let number = member.number;
                self.trace
                    .note(format_args!("member {number} starts (ovsdb-server)"));
            }
        }
        for member in &mut self.members {
            let number = member.number;
            if member.handle_crash() {
                self.trace.note(format_args!("member {number} crashed"));
            }
            if let Err(error) = member.finish_start().await {
                self.trace.note(format_args!("member {number}: {error}"));
                member.start = Some(Instant::now() + RESTART_DELAY);
            }
            if is_check_due && member.has_left() {
                self.trace
                    .note(format_args!("member {number} left the cluster"));
                member.removed = true;
                member.stop(Duration::ZERO);
            }
            if !member.is_due() {
                continue;
            }
            member.start = None;
            self.trace.note(format_args!("member {number} starts"));
            if let Err(error) = member.start(&self.network).await {
                self.trace.note(format_args!("member {number}: {error}"));
                member.start = Some(Instant::now() + RESTART_DELAY);
            }
        }
    }

    /// Connects disconnected session clients to members that have the database.
    fn reconnect_clients(&self) {
        let due = self.session_clients.values().filter(|it| it.is_due());
        for (offset, client) in due.enumerate() {
            let count = self.members.len();
            let members = (0..count).map(|number| &self.members[(number + offset) % count]);
            let mut serving = members.filter(|member| member.database().is_some());
            if let Some(member) = serving.next() {
                client.connect(member);
            }
        }
    }

    /// Submits transactions to a member, if it has the database.
    pub(crate) fn write(&self, member: usize, work: TransactionKind, number: i64, count: i64) {
        let member = &self.members[member];
        if let Some((process, database)) = member.process.as_ref().zip(member.database()) {
            let numbers = number..number + count;
            self.clients
                .submit(member.number, process, database, work, numbers);
        }
    }

    /// Checks in the middle of a scenario that the cluster recovers. A later fault could repair what an earlier one has
    /// left stuck, by an election or a new connection.
    pub(crate) async fn rest(&mut self) {
        self.wait_for_end_of_faults().await;
        self.check_rest(RECOVERY_TIMEOUT).await;
    }

    async fn wait_for_end_of_faults(&mut self) {
        self.maintain_until(self.faults_end).await;
        while self.members.iter().any(Member::has_scheduled_crash)
            || self.legacy.iter().any(|member| member.start.is_some())
        {
            self.maintain_until(Instant::now() + TICK_INTERVAL).await;
        }
        self.trace.note("ALL FAULTS HAVE ENDED");
    }

    /// Waits until all faults have ended, and resets the delays.
    async fn end_faults(&mut self) {
        self.wait_for_end_of_faults().await;
        self.progress = None;
        self.network.set_max_delay(LOW_DELAY);
        for member in &mut self.members {
            member.disk_delay.set_max_delay(LOW_DELAY);
            member.disk_delay.set_slow_sync(0);
            member.disk_delay.cancel_failure();
        }
    }
}
