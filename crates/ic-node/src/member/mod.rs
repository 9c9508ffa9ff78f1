//! Runs the Raft member of one database: opens its file, discovers a cluster if necessary, and starts the member.
//!
//! While the member runs, [`other_clusters`] watches for a second cluster on the nodes. `give_way` renames the file to
//! `FILE.gave-way-DATE` if that cluster wins.

mod connections;
mod damaged_member;
pub mod file;
mod give_way;
mod host;
pub mod leadership_transfer;
mod member_list;
mod old_copy;
pub mod other_clusters;
pub mod own_contents;
pub mod own_name;
pub mod pending_decisions;
mod repair_turn;
mod schema_upgrader;
mod standalone_servers;
mod transports;
mod unjoined;

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use ic_bootstrap::{Discovery, DiscoveryResult, LISTED_FACT, LocalFileState, StandaloneData};
use ic_files::local_file::LocalFile;
use ic_files::repair;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::switches::DesiredSwitches;
use ic_settings::{ClusterSettings, Settings};
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_net::tls::Tls;
use ovsdb_raft::file::{ClusterFile, FileMembership};
use ovsdb_raft::node::JoinConnections;
use ovsdb_raft::wire::extension::HAND_OVER_FEATURES;
use ovsdb_raft::wire::{Announcement, ClusterId};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::blocking::spawn_blocking_work;
use parking_lot::Mutex;
use tracing::Instrument;

use self::damaged_member::DamagedMember;
use crate::hints;
use crate::member::file::FileBuilder;
use crate::member::give_way::BackupReason;
use crate::member::other_clusters::{ConflictContext, MembershipReply, Survey};
use crate::member::pending_decisions::{CommandReply, Decisions};
use crate::member::schema_upgrader::SchemaUpgrader;
use crate::member::unjoined::UnjoinedMember;
use crate::schemas::Schemas;
use crate::tls_rows::TlsRows;
use crate::transit_switches::agreement;
use crate::transit_switches::reconciler::SwitchReconciler;

pub use host::{Connecting, Host, ThisHost};

/// The configuration and state of the Raft member of one database.
pub struct ClusterMember {
    database: IcDatabase,
    path: PathBuf,
    /// The cluster settings, or `None` if only the database file makes this node a member.
    cluster: Option<ClusterSettings>,
    /// Whether `OVN_IC_DB_RAFT_TLS` is set to true, so that the node joins again with TLS after a removal.
    rejoins_with_tls: bool,
    /// What the member announces, without the facts about its cluster and schemas.
    features: Announcement,
    schemas: Arc<Schemas>,
    switches: DesiredSwitches,
    switch_interval: Duration,
    blocked_deletion: Arc<agreement::SharedBlockedDeletion>,
    protects_zones: bool,
    /// The kind of data that this node's standalone files contained at startup.
    standalone_data: StandaloneData,
    tls: Option<Arc<Tls>>,
    /// The client port, which is the same on all nodes.
    client_port: u16,
    /// The client ports of the northbound and the southbound database.
    client_ports: [u16; 2],
    /// Whether TLS is configured, so that servers that only accept TLS can be queried.
    client_tls: bool,
    /// Whether the settings refuse clients without TLS.
    refuses_plaintext: bool,
    run_directory: PathBuf,
    /// Replies from members of other clusters, received before the current member was started.
    replies: Mutex<Vec<MembershipReply>>,
    /// The decisions that wait for an administrator.
    decisions: Arc<Decisions>,
    /// The TLS configuration that database rows set for the client port, or `None` without such a port.
    tls_rows: Option<Arc<TlsRows>>,
    context: Arc<ServerContext>,
    host: Arc<dyn Host>,
}

impl ClusterMember {
    /// Creates the member of `database`. [`ClusterMember::start`] starts it.
    pub fn new(
        database: IcDatabase,
        directories: &Directories,
        settings: &Settings,
        tls: Option<Arc<Tls>>,
        decisions: Arc<Decisions>,
        context: Arc<ServerContext>,
        host: Arc<dyn Host>,
    ) -> Self {
        let mut features = crate::guard::announcement();
        if settings.hand_over {
            features
                .features
                .extend(HAND_OVER_FEATURES.map(str::to_owned));
        }
        // The real list needs the database. Without any list, a removed node would assume that this member admits
        // every node.
        let features = features.with_fact(LISTED_FACT, "");
        ClusterMember {
            features: agreement::announce(features, &settings.transit_switches),
            rejoins_with_tls: settings
                .tls
                .as_ref()
                .is_some_and(|it| it.is_cluster_set && it.cluster),
            database,
            path: directories.database(database),
            cluster: settings.cluster.clone(),
            schemas: Arc::new(Schemas::new(settings.schemas)),
            switches: settings.transit_switches.clone(),
            switch_interval: settings.leader_probe_interval,
            blocked_deletion: Arc::default(),
            protects_zones: settings.protects_zones,
            standalone_data: StandaloneData::None,
            client_port: settings.port(database),
            client_ports: IcDatabase::BOTH.map(|it| settings.port(it)),
            client_tls: tls.is_some(),
            refuses_plaintext: settings
                .tls
                .as_ref()
                .is_some_and(|it| it.plaintext == Plaintext::Refuse),
            run_directory: directories.run.clone(),
            replies: Mutex::default(),
            tls,
            decisions,
            tls_rows: None,
            context,
            host,
        }
    }

    /// Shares the state of the schemas with the node's other database and with its view.
    #[must_use]
    pub fn with_schemas(mut self, schemas: Arc<Schemas>) -> Self {
        self.schemas = schemas;
        self
    }

    /// Shares with the node's view which members keep this one from deleting transit switches.
    #[must_use]
    pub(crate) fn with_blocked_deletion(
        mut self,
        shared: Arc<agreement::SharedBlockedDeletion>,
    ) -> Self {
        self.blocked_deletion = shared;
        self
    }

    /// Lets this node create the cluster if its standalone files have more data than those of the other nodes.
    #[must_use]
    pub fn with_standalone_data(mut self, data: StandaloneData) -> Self {
        self.standalone_data = data;
        self
    }

    /// Applies the TLS rows that the member receives from its cluster to the client port.
    #[must_use]
    pub(crate) fn with_tls_rows(mut self, tls_rows: Arc<TlsRows>) -> Self {
        self.tls_rows = Some(tls_rows);
        self
    }

    /// Starts with this node's existing file. Returns a future that discovers a cluster and runs the member. The future
    /// ends only with an error, when the database can no longer be served.
    ///
    /// # Errors
    /// If the file or the settings do not allow a start.
    pub async fn start(
        mut self,
        local_file: LocalFile,
    ) -> anyhow::Result<impl Future<Output = anyhow::Error> + Send> {
        self.adopt_transport(&local_file)?;
        // Name resolution can take arbitrarily long, and must not delay the other database's startup.
        let phase = if self.has_names(&local_file) {
            Err(local_file)
        } else {
            Ok(self.first_phase(local_file).await?)
        };
        Ok(async move {
            let Err(error) = async {
                let phase = match phase {
                    Ok(phase) => phase,
                    Err(local_file) => {
                        self.wait_for_names(&local_file).await?;
                        self.first_phase(local_file).await?
                    }
                };
                self.run(phase).await
            }
            .await;
            error.context(self.database.database())
        })
    }

    /// Starts the member that the file belongs to, or else starts cluster discovery.
    async fn first_phase(&self, local_file: LocalFile) -> anyhow::Result<MemberPhase> {
        let state = local_file.state();
        Ok(match local_file {
            LocalFile::Damaged(damaged) if self.cluster.is_none() => return Err(damaged.error),
            LocalFile::Clustered(file)
                if self.cluster.is_none() || state == LocalFileState::Member =>
            {
                if self.ask_other_nodes(&file).await.has_cluster_peer
                    && old_copy::is_alone(file.replayed())
                {
                    MemberPhase::OldCopy(file)
                } else {
                    MemberPhase::Member(self.launch_member(*file, None).await?)
                }
            }
            local_file => self.discovery_phase(local_file)?,
        })
    }

    fn discovery_phase(&self, local_file: LocalFile) -> anyhow::Result<MemberPhase> {
        let cluster: &ClusterSettings = self.cluster.as_ref().context("no cluster is set")?;
        let discovery: Discovery = self.discover(cluster, &local_file)?;
        Ok(MemberPhase::Discovery(Box::new(discovery), local_file))
    }

    /// Runs the member until an error occurs. If its file is renamed to a backup, a new member follows.
    async fn run(&self, phase: MemberPhase) -> anyhow::Result<Infallible> {
        let mut phase = phase;
        loop {
            let member = match phase {
                MemberPhase::Member(member) => member,
                MemberPhase::OldCopy(file) => {
                    phase = self.examine_old_copy(*file).await?;
                    continue;
                }
                MemberPhase::Discovery(discovery, local_file) => {
                    self.find_cluster(*discovery, local_file).await?
                }
            };
            let (reason, renamed) = self.run_member(&member).await?;
            phase = self.give_way(&member, reason, renamed).await?;
        }
    }

    fn conflict_context(&self) -> ConflictContext {
        ConflictContext {
            database: self.database,
            path: self.path.clone(),
            cluster: self.cluster.clone(),
            features: self.features.clone(),
            switches: self.switches.clone(),
            schemas: Arc::clone(&self.schemas),
            client_port: self.client_port,
            tls: self.client_tls,
            refuses_plaintext: self.refuses_plaintext,
            tls_rows: self.tls_rows.clone(),
            decisions: Arc::clone(&self.decisions),
            run_directory: self.run_directory.clone(),
            replies: self.replies.lock().clone(),
            host: Arc::clone(&self.host),
        }
    }

    /// Runs the background tasks of a member until its file has to be renamed to a backup. Returns the same values as
    /// [`ConflictContext::watch`].
    async fn run_member(
        &self,
        member: &Arc<ClusteredDatabase>,
    ) -> anyhow::Result<(BackupReason, Option<CommandReply>)> {
        let conflicts = self.conflict_context();
        let mut following_rows = std::pin::pin!(async {
            if let Some(tls_rows) = &self.tls_rows {
                tls_rows.follow_member(member).await?;
            }
            std::future::pending::<anyhow::Result<Infallible>>().await
        });
        loop {
            let switches = self.maintain_switches(member);
            let upgrader = SchemaUpgrader {
                database: self.database,
                path: &self.path,
                member,
                schemas: &self.schemas,
            };
            tokio::select! {
                () = switches => {}
                () = withdraw_when_left(member) => {}
                Err(error) = &mut following_rows => return Err(error),
                result = upgrader.run() => result?,
                outcome = conflicts.watch(member) => return Ok(outcome),
            }
        }
    }

    /// Waits until a leader adds this server, or this node creates the cluster.
    async fn find_cluster(
        &self,
        mut discovery: Discovery,
        local_file: LocalFile,
    ) -> anyhow::Result<Arc<ClusteredDatabase>> {
        let cluster = self.cluster.clone().context("no cluster is set")?;
        let database = self.database;
        let server = discovery.server();
        let damaged = match &local_file {
            LocalFile::Damaged(file) => {
                Some(DamagedMember::new(file, self.conflict_context()).await?)
            }
            _ => None,
        };
        let damage = damaged.as_ref().map(DamagedMember::report);
        let unjoined = Arc::new(UnjoinedMember::new(database, &discovery, &cluster, damage));
        unjoined.register(&self.context);
        let may_continue = async {
            match &damaged {
                Some(damaged) => damaged.wait_for_turn().await,
                None => std::future::pending().await,
            }
        };
        let learning = self.learn_transports(cluster.nodes.others(), discovery.transports());
        // A node with a file from a cluster never creates another one.
        let may_create = !matches!(
            local_file.state(),
            LocalFileState::Left | LocalFileState::Damaged
        );
        let others = Some(cluster.nodes.others()).filter(|_| may_create);
        let watching =
            self.find_standalone_servers(others.unwrap_or_default(), discovery.serving_nodes());
        let search = discovery.run_until(|decision| unjoined.set_decision(decision), may_continue);
        let found = tokio::select! {
            biased;
            found = search => found.ok(),
            never = learning => match never {},
            never = watching => match never {},
        };
        let offset = damaged.as_ref().and_then(DamagedMember::withdraw_request);
        let builder = self.file_builder()?;
        let (file, connections) = match found {
            None => {
                let cut = move || repair::cut_member_file(database, local_file, offset);
                (self.create_file(cut).await?, None)
            }
            Some(DiscoveryResult::CreateCluster) => {
                let create = move || file::create_cluster(&builder, local_file, server);
                (self.create_file(create).await?, None)
            }
            Some(DiscoveryResult::Join(connections)) => {
                let create = move || file::join_cluster(&builder, local_file, server);
                (self.create_file(create).await?, Some(connections))
            }
        };
        self.start_member(file, connections).await
    }

    /// Starts the member for `file`. `connections` are the connections opened during discovery, if any.
    async fn start_member(
        &self,
        file: ClusterFile,
        connections: Option<JoinConnections>,
    ) -> anyhow::Result<Arc<ClusteredDatabase>> {
        self.ask_other_nodes(&file).await;
        self.launch_member(file, connections).await
    }

    /// Asks the other nodes whether they are in the same cluster as `file`, and records those that are in other
    /// clusters.
    async fn ask_other_nodes(&self, file: &ClusterFile) -> Survey {
        let cluster: Option<ClusterId> = file
            .replayed()
            .header
            .identity
            .cluster_id
            .filter(|_| file.replayed().membership() == FileMembership::Member);
        let survey: Survey = match cluster {
            Some(cluster) => self.conflict_context().survey(cluster).await,
            None => Survey::default(),
        };
        self.replies.lock().clone_from(&survey.foreign);
        survey
    }

    /// Starts a member after [`ClusterMember::ask_other_nodes`].
    async fn launch_member(
        &self,
        file: ClusterFile,
        connections: Option<JoinConnections>,
    ) -> anyhow::Result<Arc<ClusteredDatabase>> {
        let identity = file.replayed().header.identity.clone();
        let mut settings = self.node_settings(&identity.local_address)?;
        let conflicts: ConflictContext = self.conflict_context();
        let foreign = conflicts.replies.iter().map(|(node, _)| node.clone());
        settings.wire.avoided = conflicts.members_at(&foreign.collect());
        let path = file.path().to_owned();
        if let Some(tls_rows) = &self.tls_rows {
            tls_rows.before_member_starts(file.replayed()).await?;
        }
        let start = self.context.add_member(file, settings, connections);
        let span = ovsdb_daemon::logging::of_database(self.database.short());
        let member = start.instrument(span).await;
        let member = member.map_err(|error| hints::with_file_hint(error, &path))?;
        let cluster = match identity.cluster_id {
            Some(cluster) => format!("cluster {cluster}"),
            None => "a cluster that it has yet to join".to_owned(),
        };
        tracing::info!(
            db = self.database.short(),
            "{}: {}, server {} at {} of {cluster}, on {}",
            identity.name,
            path.display(),
            identity.server_id,
            identity.local_address,
            self.context.fixed_remotes().join(", ")
        );
        Ok(member)
    }

    /// Maintains the transit switches while this member leads the northbound database. Never returns.
    async fn maintain_switches(&self, member: &Arc<ClusteredDatabase>) {
        if self.database == IcDatabase::Northbound {
            let mut leadership = member.leadership();
            // A member that leads has a database.
            let is_leader = leadership
                .wait_for(|leadership| leadership.leading.is_some())
                .await
                .is_ok();
            if is_leader && let Some(database) = member.database() {
                let database = Arc::clone(database);
                let switches = self.switches.clone();
                let reconciler = SwitchReconciler::new(database, switches, self.switch_interval);
                reconciler
                    .run_while_leader(member, &self.blocked_deletion)
                    .await;
            }
        }
        std::future::pending().await
    }

    fn file_builder(&self) -> anyhow::Result<FileBuilder> {
        Ok(FileBuilder {
            fs: self.host.file_system(),
            database: self.database,
            cluster: self.cluster.clone().context("no cluster is set")?,
            schemas: Arc::clone(&self.schemas),
            now: SystemTime::now(),
            protects_zones: self.protects_zones,
        })
    }

    /// Runs `create` on a blocking thread. Adds a hint to a disk error.
    async fn create_file(
        &self,
        create: impl FnOnce() -> anyhow::Result<ClusterFile> + Send + 'static,
    ) -> anyhow::Result<ClusterFile> {
        let created = spawn_blocking_work(create).await?;
        created.map_err(|error| hints::with_file_hint(error, &self.path))
    }
}

/// Stops offering the database when its member has left the cluster. Never returns.
async fn withdraw_when_left(member: &ClusteredDatabase) {
    if let Some(node) = member.node()
        && node.left().await
    {
        member.withdraw();
    }
    std::future::pending().await
}

/// The phase in which [`ClusterMember::run`] starts.
enum MemberPhase {
    /// The member runs.
    Member(Arc<ClusteredDatabase>),
    /// The file lists only this node, but other nodes belong to its cluster too.
    OldCopy(Box<ClusterFile>),
    /// This node has no cluster yet. Holds the node's current file.
    Discovery(Box<Discovery>, LocalFile),
}
