//! The process of a node, which does for one database what `ovn-ic-db run` does.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use ic_files::local_file::{self, LocalFile};
use ic_node::member::ClusterMember;
use ic_node::member::own_contents::standalone_data;
use ic_node::member::pending_decisions::{self, Decisions};
use ic_settings::directories::Directories;
use ic_settings::{Environment, RunFlags, Settings};
use ovsdb_daemon::control::Commands;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_daemon::remote_reconciler::RemoteReconciler;
use ovsdb_daemon::tls_sources::TlsSources;
use ovsdb_net::tls::SharedTls;
use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::remotes::{DefaultOptions, RemoteManager, TcpAdmission};
use ovsdb_server::service::Service;
use tokio::task::JoinSet;
use tracing::Instrument;

use super::DATABASE;
use super::host::{SimulatedHost, accept_clients};
use super::watched_disk::WatchedDisk;
use crate::bootstrap::ip;
use crate::network::{ProcessLifetime, SimulatedNetwork};
use crate::trace::Trace;

/// The environment of a node's next process. Nodes are given by their numbers.
pub struct Variables {
    /// `NODE_IPS`, or nothing for a standalone server.
    pub nodes: Vec<usize>,
    /// `LEADER_IP`.
    pub leader: Option<usize>,
    /// In milliseconds.
    pub election_timer: u64,
}

pub struct Process {
    /// The `NODE_IPS` that it was started with.
    pub nodes: Vec<usize>,
    pub context: Arc<ServerContext>,
    pub commands: Arc<Commands>,
    pub lifetime: ProcessLifetime,
    /// Aborted when dropped.
    _tasks: JoinSet<()>,
}

impl Variables {
    fn settings(&self, own: usize) -> Settings {
        let nodes: Vec<String> = self.nodes.iter().map(|it| ip(*it).to_string()).collect();
        let variable = |name: &str| {
            let value = match name {
                _ if nodes.is_empty() => return None,
                "LOCAL_IP" => ip(own).to_string(),
                "NODE_IPS" => nodes.join(","),
                "LEADER_IP" => ip(self.leader?).to_string(),
                "OVN_IC_DB_ELECTION_TIMER" => self.election_timer.to_string(),
                _ => return None,
            };
            Some(OsString::from(value))
        };
        Settings::resolve(&RunFlags::default(), &Environment::new(&variable)).expect("settings")
    }
}

impl Process {
    pub fn start(
        variables: &Variables,
        disk: WatchedDisk,
        network: &SimulatedNetwork,
        trace: Trace,
    ) -> Process {
        let (number, lifetime) = (disk.node, disk.lifetime.clone());
        let settings = variables.settings(number);
        let cluster = settings.cluster.clone();
        let client_port = SocketAddr::new(ip(number), settings.port(DATABASE));
        let clients = network.interface(number, &format!("tcp:{client_port}"), &lifetime);
        let incoming = clients.listen(&client_port.into()).expect("a free port");
        let members = match &cluster {
            Some(cluster) => network.interface(number, &cluster.local_address(DATABASE), &lifetime),
            None => clients.clone(),
        };
        let disk = Arc::new(disk);
        let host = Arc::new(SimulatedHost {
            disk: disk.clone(),
            members,
            clients,
        });
        let (context, decisions) = (server_context(), Arc::<Decisions>::default());
        let mut commands = Commands::new("simulated");
        pending_decisions::register(&mut commands, &decisions, None);
        let member = ClusterMember::new(
            DATABASE,
            &directories(),
            &settings,
            None,
            decisions,
            context.clone(),
            host,
        );
        let service = context.service.clone();
        let run = async move {
            let local_file = local_file::open(disk, DATABASE, &database_file(), cluster.as_ref())?;
            let standalone = match &local_file {
                LocalFile::Standalone(file) => Some(file.version()),
                _ => None,
            };
            if cluster.is_none() {
                // Only the other nodes' queries reach this server, so it needs no log.
                if let Some(version) = standalone {
                    service.add(version.clone(), Box::new(InMemoryLog));
                }
                return std::future::pending().await;
            }
            let data = standalone_data([standalone, None], &settings.transit_switches);
            let member = member.with_standalone_data(data);
            anyhow::Ok(member.start(local_file).await?.await)
        };
        let own_lifetime = lifetime.clone();
        let run = async move {
            let (Ok(error) | Err(error)) = run.await;
            if !own_lifetime.has_ended() {
                trace.fault(format!("node {number} exits: {error:#}"));
            }
        };
        let mut tasks = JoinSet::new();
        tasks.spawn(run.instrument(tracing::error_span!("node", number)));
        tasks.spawn(accept_clients(incoming, context.service.clone()));
        Process {
            nodes: variables.nodes.clone(),
            context,
            commands: Arc::new(commands),
            lifetime,
            _tasks: tasks,
        }
    }
}

fn directories() -> Directories {
    let directory = PathBuf::from("/simulated");
    Directories {
        databases: directory.clone(),
        run: directory.clone(),
        logs: directory,
        notes: Vec::new(),
    }
}

pub fn database_file() -> PathBuf {
    directories().database(DATABASE)
}

/// Returns a server without sockets.
fn server_context() -> Arc<ServerContext> {
    let service = Service::new().expect("the database _Server");
    let (keys, tcp) = (SharedTls::default(), TcpAdmission::Plain);
    let remotes = RemoteManager::new(service.clone(), directories().run, keys, tcp, None);
    let options = DefaultOptions {
        probe_interval: None,
        watch_hosts: false,
    };
    let tls = TlsSources::default();
    Arc::new(ServerContext {
        remote_reconciler: RemoteReconciler::new(
            service.clone(),
            Arc::new(remotes),
            tls,
            options,
            true,
        ),
        service,
        databases: Arc::default(),
        members: Arc::default(),
        remotes: Vec::new(),
        accepts: Arc::default(),
    })
}
