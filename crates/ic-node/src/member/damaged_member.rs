//! A member that waits for its cluster with a damaged file.
//!
//! If the others have a quorum, it joins them as a new server. If too many files are damaged for that, it continues with
//! the readable part, once `ovn-ic-db repair` has requested it and [`turn`] allows it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use ic_files::inspection::readable_log;
use ic_files::local_file::{DamagedFile, is_clustered};
use ic_files::repair::{EFFECT, command_for, request_path};
use ic_protocol::membership_query::query_membership;
use ic_settings::ClusterSettings;
use ovsdb_net::address::Host;
use ovsdb_net::client::{CallError, Client, quoted};
use ovsdb_net::names;
use ovsdb_raft::file::{Address, FileMembership, Replayed};
use ovsdb_raft::status::{FileDamage, MemberState, ReadableLog};
use ovsdb_raft::wire::ClusterId;
use ovsdb_server::report::{self, DatabaseStatus};
use ovsdb_util::blocking::run_blocking;
use ovsdb_util::text::shell_word;
use tokio::time::{sleep, timeout};

use super::repair_turn::{self, NodeFile, Turn};
use crate::member::other_clusters::ConflictContext;

/// Polling interval for the repair request and the other nodes' state.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of another node's reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// A member with a damaged file.
pub struct DamagedMember {
    context: ConflictContext,
    path: PathBuf,
    error: String,
    /// The offset of the damage, or `None` if no Raft record is readable.
    offset: Option<u64>,
    /// The end of the readable log, or `None` if the member cannot continue with it.
    readable: Option<ReadableLog>,
    /// The hosts of the members in the readable log.
    members: Vec<Host>,
}

impl DamagedMember {
    /// Reads the file up to the damage, and logs what to do.
    ///
    /// # Errors
    /// If the thread that reads the file fails.
    pub async fn new(
        file: &DamagedFile,
        context: ConflictContext,
    ) -> anyhow::Result<DamagedMember> {
        let path = file.lock.file().to_owned();
        let read = path.clone();
        let log = tokio::task::spawn_blocking(move || readable_log(&read).ok()).await?;
        let (log, offset) = log.unzip();
        let servers = log.iter().filter_map(Replayed::servers);
        let addresses = servers.flat_map(|servers| servers.values());
        let members: Vec<Host> = addresses.filter_map(|it| Host::of_address(it)).collect();
        let nodes = context.cluster.iter().flat_map(|it| &it.nodes.all);
        names::resolve_all(
            members.iter().chain(nodes).collect::<Vec<_>>(),
            REPLY_TIMEOUT,
        )
        .await;
        let readable = log
            .zip(context.cluster.as_ref())
            .and_then(|(log, cluster)| usable_end(&log, cluster));
        let member = DamagedMember {
            context,
            path,
            error: file.error.to_string(),
            offset: offset.flatten(),
            readable,
            members,
        };
        // If the files of all nodes are damaged, no node creates a cluster. Only this line explains why.
        tracing::error!(
            db = member.context.database.short(),
            "{}; waiting for a cluster of the other nodes, which has the data. {}",
            member.error,
            member.advice()
        );
        Ok(member)
    }

    fn advice(&self) -> String {
        let (command, file) = (command_for(&self.path), shell_word(&self.path));
        match (self.readable, self.offset) {
            (Some(_), _) => format!(
                "If too many files are damaged for a quorum, run `{command}`, which {EFFECT}"
            ),
            (None, Some(_)) => format!(
                "Run `ovn-ic-db status` on the other nodes. Only if none has a quorum or newer data, stop this server: \
                 `ovn-ic-db cluster recover --yes {file}` {EFFECT}"
            ),
            (None, None) if is_clustered(&self.path) => {
                "If no quorum is left, use the file of another node, or a backup".to_owned()
            }
            (None, None) => format!("If there is none, stop this server: `{command}` {EFFECT}"),
        }
    }

    /// Returns the damage for the member's status.
    pub fn report(&self) -> FileDamage {
        FileDamage {
            error: self.error.clone(),
            command: self.readable.map(|_| command_for(&self.path)),
            readable: self.readable,
        }
    }

    /// Waits until a repair is requested, and it is this member's turn to continue.
    pub async fn wait_for_turn(&self) {
        let (Some(offset), Some(cluster)) = (self.offset, &self.context.cluster) else {
            return std::future::pending().await;
        };
        let (request, mut logged) = (request_path(&self.path, offset), None);
        loop {
            if run_blocking(|| request.exists()) {
                let turn = match self.readable {
                    Some(log) => self.turn(cluster, log).await,
                    None => Turn::Impossible,
                };
                if turn == Turn::Continue {
                    return;
                }
                if logged.as_ref() != Some(&turn) {
                    let db = self.context.database.short();
                    tracing::warn!(db, "{}: repair requested: {turn}", self.path.display());
                    logged = Some(turn);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Removes the request, as the file is about to be replaced. Returns the offset of the damage, if it is known.
    pub fn withdraw_request(&self) -> Option<u64> {
        // Usually no request exists, so errors are ignored.
        let request = request_path(&self.path, self.offset?);
        let _ = run_blocking(|| std::fs::remove_file(request));
        self.offset
    }

    async fn turn(&self, cluster: &ClusterSettings, log: ReadableLog) -> Turn {
        let ask = async |node: Host| {
            let file = self.ask(&node, log.cluster_id).await;
            (node, file)
        };
        let others = join_all(cluster.nodes.others().into_iter().map(ask)).await;
        // Ties between equal logs are broken by host, so all nodes must use the same spelling, whatever their settings.
        let as_member = |node: &Host| {
            let member = names::find_host(node, self.members.iter());
            member.unwrap_or(node).clone()
        };
        let others = others.iter().map(|(node, file)| (as_member(node), *file));
        let own = as_member(&cluster.nodes.own);
        repair_turn::decide(&own, (log.term, log.index), &Vec::from_iter(others))
    }

    /// Asks a node for the state of its file, through its client port.
    async fn ask(&self, node: &Host, cluster: ClusterId) -> NodeFile {
        let name = self.context.database.database();
        for tls in [true, false]
            .into_iter()
            .filter(|tls| self.context.has_keys() || !tls)
        {
            let remote = self.context.server(node, tls);
            if let Ok(Ok(file)) = timeout(REPLY_TIMEOUT, query(&remote, name, cluster)).await {
                return file;
            }
        }
        NodeFile::Unknown
    }
}

async fn query(remote: &Address, database: &str, cluster: ClusterId) -> anyhow::Result<NodeFile> {
    let mut client = Client::connect(remote).await?;
    let reply = match client
        .call(report::METHOD, &format!("[{}]", quoted(database)))
        .await
    {
        // An `ovsdb-server` does not run with a damaged file.
        Err(CallError::UnknownMethod) => {
            let client = Client::connect(remote).await?;
            return Ok(match query_membership(client, database).await? {
                Some(membership) if membership.cluster == cluster => NodeFile::Intact,
                _ => NodeFile::Unknown,
            });
        }
        reply => reply?,
    };
    let Some(member) = serde_json::from_slice::<DatabaseStatus>(&reply)?.member else {
        return Ok(NodeFile::Unknown);
    };
    let is_member = matches!(
        member.state,
        MemberState::Member | MemberState::Disconnected
    );
    Ok(match member.damage.map(|damage| damage.readable) {
        Some(Some(log)) if log.cluster_id == cluster => NodeFile::Readable(log.term, log.index),
        Some(_) => NodeFile::Unusable,
        None if is_member && member.cluster_id == Some(cluster) => NodeFile::Intact,
        None => NodeFile::Unknown,
    })
}

/// Returns the end of a readable log if this node can continue with it: it must be this node's, and its members must be
/// the configured nodes. With an earlier, shorter list of members, the server could elect itself.
fn usable_end(log: &Replayed, cluster: &ClusterSettings) -> Option<ReadableLog> {
    let node_of = |address: &String| cluster.nodes.node_at(address);
    let (identity, servers) = (&log.header.identity, log.servers()?);
    let members: BTreeSet<Host> = servers.values().filter_map(node_of).collect();
    let nodes: BTreeSet<Host> = cluster
        .nodes
        .others()
        .into_iter()
        .chain([cluster.nodes.own.clone()])
        .collect();
    let is_usable = log.membership() == FileMembership::Member
        && node_of(&identity.local_address) == Some(cluster.nodes.own.clone())
        && servers.len() == nodes.len()
        && members == nodes;
    let last = log.entries.last();
    is_usable.then_some(ReadableLog {
        cluster_id: identity.cluster_id?,
        term: last.term,
        index: last.index,
    })
}
