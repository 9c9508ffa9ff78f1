//! Cluster members on Unix sockets, and transactions for them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::{RbacRole, Version};
use ovsdb_file::{Disk, Lock};
use ovsdb_raft::file::{
    ClusterFile, FileMembership, Identity, NewClusterSpec, NewLogFile, Position,
};
use ovsdb_raft::node::NodeConfig;
use ovsdb_raft::status::MemberState;
use ovsdb_raft::wire::Announcement;
use ovsdb_raft::wire::extension::{EXTENSION_MESSAGES, PRE_VOTE};
use ovsdb_raft::wire::transport::ListenAddress;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::job::{Job, JobCallbacks};
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::service::Service;
use ovsdb_testkit::environment::short_temp_dir;
use ovsdb_testkit::wait::{DEADLINE, Wait, wait_until_async};
use tokio::sync::oneshot;

use crate::jobs::job;

const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","tables":{
    "RBAC_Role":{"isRoot":true,"columns":{"name":{"type":"string"}}},
    "T":{"isRoot":true,"columns":{"n":{"type":"integer"}}}}}"#;

/// A member, which can be stopped and restarted.
pub struct Member {
    path: PathBuf,
    pub listen: PathBuf,
    running: Option<Arc<ClusteredDatabase>>,
}

/// The pending reply to a transaction.
pub struct Reply(oneshot::Receiver<String>);

impl Reply {
    pub async fn get(self) -> String {
        let reply = tokio::time::timeout(DEADLINE, self.0);
        reply.await.expect("reply in time").expect("reply")
    }
}

/// Sends the outcome of a transaction to its [`Reply`].
struct ReplySender(parking_lot::Mutex<Option<oneshot::Sender<String>>>);

impl ReplySender {
    fn send(&self, text: String) {
        if let Some(sender) = self.0.lock().take() {
            let _ = sender.send(text);
        }
    }
}

impl JobCallbacks for ReplySender {
    fn done(&self, results: Vec<u8>) {
        self.send(String::from_utf8(results).expect("UTF-8"));
    }

    fn blocked(&self, _: Option<u64>) {}

    fn canceled(&self) {
        self.send("canceled".to_owned());
    }

    fn unknown(&self) {
        self.send("unknown".to_owned());
    }
}

impl Member {
    pub fn clustered(&self) -> &Arc<ClusteredDatabase> {
        self.running.as_ref().expect("running")
    }

    pub fn is_leader(&self) -> bool {
        self.running
            .as_ref()
            .is_some_and(|running| running.leadership().borrow().leading.is_some())
    }

    /// Transfers the leadership to the member `to` or, without it, to any other, if this one is the leader.
    pub async fn transfer_leadership(&self, to: Option<Uuid>) {
        let node = self.clustered().node().expect("node");
        node.transfer_leadership(to).await;
    }

    fn settings(&self) -> NodeConfig {
        NodeConfig {
            db: "D".to_owned(),
            listen: vec![ListenAddress::Unix(self.listen.clone())],
            wire: Default::default(),
            log: Default::default(),
            announcement: Announcement::new([EXTENSION_MESSAGES, PRE_VOTE]),
        }
    }

    /// Starts the member. It must be registered before its data is served, or its database looks like a standalone one.
    async fn run(&mut self, file: ClusterFile) {
        let has_data = file.replayed().membership() == FileMembership::Member;
        let service = Service::new().expect("service");
        let members: Arc<LocalMembers> = Arc::default();
        let watched = (service.clone(), members.clone());
        let is_registered = std::thread::spawn(move || {
            let (service, members) = watched;
            // Poll without sleeping, to catch the short window between the two steps.
            let served = Wait::new("the data").every(Duration::ZERO).until(|| {
                std::thread::yield_now();
                Ok((!has_data || service.database("D").is_some()).then_some(()))
            });
            served.expect("served");
            !has_data || members.get("D").is_some()
        });
        let disk = Arc::new(Disk);
        let settings = self.settings();
        let clustered = ClusteredDatabase::start(service, members, file, disk, settings, None);
        self.running = Some(clustered.await.expect("started"));
        assert!(is_registered.join().expect("no panic"));
    }

    /// Submits an insert of a row with this number.
    pub fn submit(&self, n: i64) -> Reply {
        self.submit_with_permissions(n, false, None)
    }

    /// Submits an insert of a client with these permissions.
    pub fn submit_with_permissions(
        &self,
        n: i64,
        read_only: bool,
        role: Option<RbacRole>,
    ) -> Reply {
        let insert = format!(r#"{{"op":"insert","table":"T","row":{{"n":{n}}}}}"#);
        let database = self.clustered().database().expect("data");
        let (sender, receiver) = oneshot::channel();
        let answer = Arc::new(ReplySender(parking_lot::Mutex::new(Some(sender))));
        database.submit(Job {
            read_only,
            role: role.map(Arc::new),
            ..job(database, &insert, answer)
        });
        Reply(receiver)
    }

    pub async fn insert(&self, n: i64) -> String {
        self.submit(n).get().await
    }

    /// Returns the numbers of all rows, sorted. Empty if the member has no data yet.
    pub fn numbers(&self) -> Vec<i64> {
        let Some(database) = self.clustered().database() else {
            return Vec::new();
        };
        let version = database.committed().version.clone();
        let table = version.schema().find("T").expect("table");
        let column = version.schema().table(table).find("n").expect("column");
        let rows = version.table(table).rows();
        let number = |row: &Arc<ovsdb_engine::Row>| {
            let atoms = row.get(column).atoms();
            match atoms.first() {
                Some(ovsdb::Atom::Integer(n)) => *n,
                other => panic!("{other:?}"),
            }
        };
        let mut numbers: Vec<i64> = rows.map(number).collect();
        numbers.sort_unstable();
        numbers
    }
}

/// A cluster, and the directory with its files.
pub struct LocalCluster {
    dir: tempfile::TempDir,
    members: Vec<Member>,
}

impl LocalCluster {
    /// Creates a cluster with the default election timer. On a busy machine, its leader can change at any time.
    pub async fn start() -> LocalCluster {
        LocalCluster::start_with(None).await
    }

    /// Creates a cluster whose election timer is far longer than a test's deadline.
    pub async fn with_stable_leader() -> LocalCluster {
        LocalCluster::start_with(Some(600_000)).await
    }

    /// Creates a cluster with this election timer in milliseconds, and waits until all members have joined.
    async fn start_with(election_timer: Option<u64>) -> LocalCluster {
        const MEMBERS: usize = 3;
        if std::env::var_os("RUST_LOG").is_some() {
            let _ = tracing_subscriber::fmt::try_init();
        }
        let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
        let mut cluster = LocalCluster {
            members: Vec::new(),
            dir,
        };
        for n in 0..MEMBERS {
            let path = cluster.dir.path().join(format!("{n}.db"));
            let listen = path.with_extension("raft");
            let lock = Lock::acquire(&path).expect("lock");
            let server_id = Uuid::new_v4();
            let local_address = format!("unix:{}", listen.display());
            let new_file = match cluster.members.first() {
                None => {
                    let schema = Schema::from_text(SCHEMA.as_bytes()).expect("schema");
                    let spec = NewClusterSpec {
                        start_after: Position::default(),
                        server_id,
                        cluster_id: Uuid::new_v4(),
                        eid: Uuid::new_v4(),
                        local_address,
                        election_timer,
                        date: 0,
                        comment: None,
                    };
                    NewLogFile::new_cluster(spec, &Version::empty(Arc::new(schema)))
                }
                Some(first) => {
                    let identity = Identity {
                        server_id,
                        cluster_id: None,
                        name: "D".to_owned(),
                        local_address,
                    };
                    NewLogFile::joining(identity, vec![format!("unix:{}", first.listen.display())])
                }
            };
            let new_file = new_file.expect("new file");
            let file = ClusterFile::create(Arc::new(Disk), lock, &new_file).expect("file");
            let mut member = Member {
                path,
                listen,
                running: None,
            };
            member.run(file).await;
            cluster.members.push(member);
        }
        for member in cluster.members() {
            wait_until_async("all members in the configuration", || {
                let leadership = member.clustered().leadership().borrow().clone();
                let node = member.clustered().node().expect("node");
                let status = node.status();
                status.state != MemberState::Joining
                    && status.servers.len() == MEMBERS
                    && leadership.connected
                    && member.clustered().database().is_some()
            })
            .await;
        }
        cluster
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter()
    }

    pub fn member(&self, n: usize) -> &Member {
        &self.members[n]
    }

    /// Waits for a leader and returns its index.
    pub async fn leader(&self) -> usize {
        let mut leader = None;
        wait_until_async("leader", || {
            leader = self.members.iter().position(Member::is_leader);
            leader.is_some()
        })
        .await;
        leader.expect("leader")
    }

    pub async fn stop(&mut self, n: usize) {
        if let Some(running) = self.members[n].running.take() {
            running.stop().await;
        }
    }

    pub async fn restart(&mut self, n: usize) {
        let member = &mut self.members[n];
        let path = member.path.clone();
        let mut lock = None;
        wait_until_async("lock", || {
            lock = Lock::acquire(&path).ok();
            lock.is_some()
        })
        .await;
        let file = ClusterFile::open(Arc::new(Disk), lock.expect("lock")).expect("file");
        member.run(file).await;
    }

    pub async fn stop_all(mut self) {
        for n in 0..self.members.len() {
            self.stop(n).await;
        }
    }
}
