//! A simulated member: its disk, which outlives its processes, and its current process.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ic_node::guard::{self, Guard};
use ovsdb::Uuid;
use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_file::{FileSystem, Options};
use ovsdb_raft::file::{ClusterFile, Identity, NewLogFile};
use ovsdb_raft::node::NodeConfig;
use ovsdb_raft::replica::Leadership;
use ovsdb_raft::status::{MemberState, MemberStatus};
use ovsdb_raft::wire::extension::{GUARD, HAND_OVER, HAND_OVER_WITH_ROLE};
use ovsdb_raft::wire::transport;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::database::Database;
use ovsdb_server::database_handles::{DatabaseHandle, Databases};
use ovsdb_server::service::Service;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::bootstrap::{NodeSettings, address};
use crate::database::DATABASE;
use crate::draws::draws;
use crate::logs::{DelayedLogScheduler, DiskDelay};
use crate::network::{ProcessLifetime, SimulatedNetwork};
use crate::sessions::ClientPort;

/// Time after which a planned crash happens even without enough disk writes.
const CRASH_TIMEOUT: Duration = Duration::from_millis(300);

/// A member of the cluster.
pub struct Member {
    /// The member's number in scenarios.
    pub number: usize,
    /// Its address in the cluster.
    pub address: String,
    /// Its disk.
    pub disk: SimulatedDisk,
    /// The write delay of the disk.
    pub disk_delay: Arc<DiskDelay>,
    /// Its port for clients that write in a session.
    pub port: ClientPort,
    /// The database's file.
    pub path: PathBuf,
    /// The settings of its node, if its process has to find or create its cluster.
    pub node: Option<NodeSettings>,
    /// The running process, or `None` if there is none or it is still starting.
    pub process: Option<Process>,
    starting: Option<StartingProcess>,
    /// When the next process is to be started, or `None` if no start is planned.
    pub start: Option<Instant>,
    /// Whether it left the cluster or was removed. Such a member is not started again.
    pub removed: bool,
    /// Whether its processes have the guard.
    pub has_guard: bool,
    /// Whether its processes have the hand-over of 0.12.0.
    pub has_plain_hand_over: bool,
    /// The number of processes so far.
    starts: u64,
    /// The number of lost disks.
    wiped: u32,
    crash: Option<PlannedCrash>,
    /// The last process that crashed, until the next start.
    earlier: Option<ProcessLifetime>,
    /// Whether an earlier process is still shutting down.
    stopping: Arc<AtomicBool>,
}

struct PlannedCrash {
    power: bool,
    latest: Instant,
    down: Duration,
}

/// A process that searches for its cluster.
struct StartingProcess {
    lifetime: ProcessLifetime,
    task: JoinHandle<anyhow::Result<Process>>,
}

/// A running process.
pub struct Process {
    /// The number of the process among those of the member.
    pub number: u64,
    /// The clustered database.
    pub clustered: Arc<ClusteredDatabase>,
    /// The service that has the clients' sessions.
    pub service: Arc<Service>,
    /// The lifetime of the process.
    pub lifetime: ProcessLifetime,
}

impl Member {
    /// Creates a member with an empty disk.
    pub fn new(seed: u64, number: usize, max_delay: u64) -> Member {
        // Any other order can leave an intact record after a damaged one, and a member rejects such a file.
        let disk_seed = draws(seed, &[number as u64]).number();
        let disk = SimulatedDisk::new(disk_seed, Writeback::InOrder);
        let disk_delay = DiskDelay::new(max_delay);
        disk.set_scheduler(DelayedLogScheduler::new(seed, number, disk_delay.clone()));
        Member {
            number,
            address: address(number),
            disk,
            disk_delay,
            port: ClientPort::new(number),
            path: PathBuf::from(format!("/simulated/{number}.db")),
            node: None,
            process: None,
            starting: None,
            start: None,
            removed: false,
            has_guard: false,
            has_plain_hand_over: false,
            starts: 0,
            wiped: 0,
            crash: None,
            earlier: None,
            stopping: Arc::default(),
        }
    }

    /// Creates the file of a joining server.
    pub fn create_joining(&self, remotes: Vec<String>) {
        let identity = Identity {
            server_id: Uuid::new_v4(),
            cluster_id: None,
            name: DATABASE.to_owned(),
            local_address: self.address.clone(),
        };
        let contents = NewLogFile::joining(identity, remotes).expect("addresses");
        self.create(&contents);
    }

    /// Creates the database file.
    pub fn create(&self, contents: &NewLogFile) {
        let fs = self.disk.mount();
        let lock = fs.lock(&self.path).expect("an unused path");
        ClusterFile::create(fs, lock, contents).expect("an empty disk");
    }

    /// Starts a process. If the process has to find its cluster first, the start continues in a task.
    pub async fn start(&mut self, network: &SimulatedNetwork) -> anyhow::Result<()> {
        // The host is up before the process starts.
        if let Some(earlier) = self.earlier.take() {
            earlier.restore_host();
        }
        let (network, lifetime) = network.join(self.number, &self.address);
        let wire = transport::TransportConfig {
            network: Some(network),
            ..transport::TransportConfig::default()
        };
        let mut announcement = if self.has_guard {
            guard::announcement()
        } else {
            ClusteredDatabase::announcement()
        };
        announcement.features.insert(HAND_OVER.to_owned());
        if !self.has_plain_hand_over {
            announcement.features.insert(HAND_OVER_WITH_ROLE.to_owned());
        }
        let settings = NodeConfig {
            db: format!("{DATABASE}-{}", self.number),
            listen: vec![std::net::SocketAddr::from(([127, 0, 0, 1], 1)).into()],
            wire,
            log: Options::default(),
            announcement,
        };
        self.starts += 1;
        let (fs, path) = (self.disk.mount(), self.path.clone());
        let process = start_process(self.starts, self.node, fs, path, settings, lifetime.clone());
        if self.node.is_some() {
            let task = tokio::spawn(process);
            self.starting = Some(StartingProcess { lifetime, task });
        } else {
            self.port.listen(self.process.insert(process.await?));
        }
        Ok(())
    }

    /// Completes the start of a process that has found its cluster.
    ///
    /// # Errors
    /// If the start failed.
    pub async fn finish_start(&mut self) -> anyhow::Result<()> {
        if let Some(starting) = self
            .starting
            .take_if(|starting| starting.task.is_finished())
        {
            self.port.listen(self.process.insert(starting.task.await??));
        }
        Ok(())
    }

    fn lifetime(&self) -> Option<&ProcessLifetime> {
        let running = self.process.as_ref().map(|process| &process.lifetime);
        running.or(self.starting.as_ref().map(|starting| &starting.lifetime))
    }

    /// Plans a crash, which happens instead of a later disk write.
    pub fn plan_crash(&mut self, power: bool, after: u64, down: Duration) {
        let Some(lifetime) = self.lifetime().cloned() else {
            return;
        };
        if self.crash.is_some() {
            return;
        }
        self.disk
            .crash_after(after, power, move || lifetime.end(power));
        self.crash = Some(PlannedCrash {
            power,
            latest: Instant::now() + CRASH_TIMEOUT,
            down,
        });
    }

    /// Returns whether a crash is scheduled.
    pub fn has_scheduled_crash(&self) -> bool {
        self.crash.is_some()
    }

    /// Cleans up after a planned crash, and plans the next start. Returns whether the process crashed.
    pub fn handle_crash(&mut self) -> bool {
        let Some(crash) = &self.crash else {
            return false;
        };
        let Some(lifetime) = self.lifetime().cloned() else {
            self.crash = None;
            return false;
        };
        if !lifetime.has_ended() {
            if Instant::now() < crash.latest {
                return false;
            }
            lifetime.end(crash.power);
            if crash.power {
                self.disk.cut_power()
            } else {
                self.disk.kill()
            }
        }
        self.start = Some(Instant::now() + crash.down);
        self.crash = None;
        self.earlier = Some(lifetime);
        // Its tasks still run, but have no effect: its disk and network ignore them.
        if let Some(process) = self.process.take() {
            tokio::spawn(async move { process.clustered.stop().await });
        }
        if let Some(starting) = self.starting.take() {
            starting.task.abort();
        }
        true
    }

    /// Shuts the process down gracefully, unless a crash is planned. The next process starts after `down`.
    pub fn stop(&mut self, down: Duration) {
        if self.crash.is_some() {
            return;
        }
        if let Some(starting) = self.starting.take() {
            starting.task.abort();
            starting.lifetime.end(false);
            // Tasks of the process may still have the file open.
            self.disk.kill();
            self.start = Some(Instant::now() + down);
        }
        if let Some(process) = self.process.take() {
            self.stopping.store(true, Ordering::Relaxed);
            process.lifetime.begin_stop();
            let stopping = self.stopping.clone();
            tokio::spawn(async move {
                process.clustered.stop().await;
                process.service.close().await;
                process.lifetime.end(false);
                stopping.store(false, Ordering::Relaxed);
            });
            self.start = Some(Instant::now() + down);
        }
    }

    /// Replaces the disk by an empty one, and starts a new server on it, which joins the cluster.
    pub fn wipe(&mut self, remotes: Vec<String>) {
        let Some(process) = self.process.take() else {
            return;
        };
        process.lifetime.end(false);
        self.disk.kill();
        self.crash = None;
        tokio::spawn(async move { process.clustered.stop().await });
        self.wiped += 1;
        let name = format!("{}-{}.db", self.number, self.wiped);
        self.path.set_file_name(name);
        if self.node.is_none() {
            self.create_joining(remotes);
        }
        self.start = Some(Instant::now());
    }

    /// Returns whether a process is to be started now.
    pub fn is_due(&self) -> bool {
        let due = self.start.is_some_and(|start| start <= Instant::now());
        due && !self.removed && !self.stopping.load(Ordering::Relaxed)
    }

    /// Returns the member's status, or `None` if its process does not run.
    pub fn status(&self) -> Option<MemberStatus> {
        Some(self.process.as_ref()?.clustered.node()?.status())
    }

    /// Returns the leadership that the member reports to its clients, or `None` if its process does not run.
    pub fn leadership(&self) -> Option<Leadership> {
        let clustered = &self.process.as_ref()?.clustered;
        clustered.node()?;
        Some(clustered.leadership().borrow().clone())
    }

    /// Returns whether the server knows that it is no longer a member.
    pub fn has_left(&self) -> bool {
        let node = self.process.as_ref().and_then(|it| it.clustered.node());
        !self.removed
            && node.is_some_and(|node| {
                node.status().state == MemberState::Left || node.was_removed_offline()
            })
    }

    /// Returns the database, or `None` if the process does not run or has no data yet.
    pub fn database(&self) -> Option<&Arc<Database>> {
        self.process.as_ref()?.clustered.database()
    }

    /// Returns the server's id, or `None` if the process does not run.
    pub fn server(&self) -> Option<Uuid> {
        let node = self.process.as_ref()?.clustered.node()?;
        Some(node.identity().server_id)
    }
}

/// Starts a member on its file. A node without a file waits until it can create a cluster or is added to one.
async fn start_process(
    number: u64,
    node: Option<NodeSettings>,
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
    settings: NodeConfig,
    lifetime: ProcessLifetime,
) -> anyhow::Result<Process> {
    let start = async {
        let (file, connections) = match node {
            Some(node) => node.find_cluster(fs.clone(), &path, &settings).await?,
            None => (ClusterFile::open(fs.clone(), fs.lock(&path)?)?, None),
        };
        let (service, databases) = (Service::new()?, Arc::<Databases>::default());
        if settings.announcement.has_feature(GUARD) {
            let guard = Guard::install(DATABASE, &service, &databases, &[]);
            let (databases, lifetime) = (databases.clone(), lifetime.clone());
            tokio::spawn(async move {
                let _databases = databases;
                tokio::select! {
                    biased;
                    () = lifetime.wait_for_end() => {}
                    () = guard.keep_up() => {}
                }
            });
        }
        let clustered = ClusteredDatabase::start(
            service.clone(),
            Arc::default(),
            file,
            fs,
            settings,
            connections,
        )
        .await?;
        databases.add(DATABASE, DatabaseHandle::Member(clustered.clone()));
        anyhow::Ok((service, clustered))
    };
    let (service, clustered) = start.await.inspect_err(|_| lifetime.end(false))?;
    Ok(Process {
        number,
        clustered,
        service,
        lifetime,
    })
}
