//! Asks other nodes, through their client ports, which cluster they belong to. This also works with `ovsdb-server`.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ic_bootstrap::lineage::replaces;
use ic_protocol::membership_query::{Membership, is_unreachable, query_membership};
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::{CallError, Client, keys};
use ovsdb_raft::wire::ClusterId;
use tokio::task::JoinSet;

use super::ConflictContext;

/// Time limit for the reply to a query. A node that does not reply in time is queried again later.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that a starting member waits for replies.
const MAX_START_DELAY: Duration = Duration::from_secs(1);

/// The address of a node, and the cluster that its server belongs to.
pub type MembershipReply = (Host, Membership);

/// Why a query has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoReply {
    Unreachable,
    /// The server accepted the connection and then closed it, because its guard or TLS settings reject this node.
    Closed,
}

fn is_closed(error: &CallError) -> bool {
    let kinds: [ErrorKind; 2] = [ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
    matches!(error, CallError::Closed)
        || matches!(error, CallError::Io(error) if kinds.contains(&error.kind()))
}

/// What the other nodes reply before a member is started.
#[derive(Debug, Default)]
pub struct Survey {
    /// The nodes with members of other clusters. The new member does not connect to them.
    pub foreign: Vec<MembershipReply>,
    /// Whether another node belongs to the member's own cluster.
    pub has_cluster_peer: bool,
    /// Whether such a node is connected to a quorum.
    pub has_leader: bool,
}

impl ConflictContext {
    /// Queries all nodes before a member is started.
    ///
    /// Returns early if a node of this cluster is connected to its quorum, because that node already handles conflicts.
    pub async fn survey(&self, own: ClusterId) -> Survey {
        let nodes = self.cluster.iter().flat_map(|cluster| {
            let others = cluster
                .nodes
                .all
                .iter()
                .filter(|node| **node != cluster.nodes.own);
            others.cloned()
        });
        let mut queries: JoinSet<Option<MembershipReply>> =
            nodes.map(|node| self.query(node, own)).collect();
        let mut survey: Survey = Survey::default();
        let deadline = tokio::time::Instant::now() + MAX_START_DELAY;
        while let Ok(Some(reply)) = tokio::time::timeout_at(deadline, queries.join_next()).await {
            match reply {
                Ok(Some(reply)) if reply.1.cluster != own => survey.foreign.push(reply),
                Ok(Some((_, membership))) => {
                    (survey.has_cluster_peer, survey.has_leader) = (true, membership.connected);
                    if membership.connected {
                        break;
                    }
                }
                _ => {}
            }
        }
        survey
    }

    /// Asks the server on a node which cluster it belongs to. Returns `None` if it does not reply or has no cluster.
    ///
    /// A successor of `own` stops this member, so a node that refuses plaintext accepts that reply only over TLS.
    pub(super) fn query(
        &self,
        node: Host,
        own: ClusterId,
    ) -> impl Future<Output = Option<MembershipReply>> + Send + 'static {
        let database = self.database.database();
        let query = move |client| query_membership(client, database);
        let asking = self.ask(&node, query);
        let needs_tls = self.refuses_plaintext
            || self
                .tls_rows
                .as_ref()
                .is_some_and(|it| it.refuses_plaintext());
        let with_tls = needs_tls.then(|| self.ask_at(vec![self.server(&node, true)], query));
        async move {
            let membership = asking.await.ok()??;
            match with_tls.filter(|_| replaces(membership.cluster, own)) {
                Some(asking) => Some((node, asking.await.ok()??)),
                None => Some((node, membership)),
            }
        }
    }

    /// Connects to the client port of a node, and runs `query` there.
    pub(in crate::member) fn ask<T, Q, F>(
        &self,
        node: &Host,
        query: Q,
    ) -> impl Future<Output = Result<T, NoReply>> + Send + use<T, Q, F>
    where
        Q: Fn(Client) -> F + Send + Sync,
        F: Future<Output = Result<T, CallError>> + Send,
    {
        // Try TLS first. If this node has keys, the others probably log or refuse each plaintext connection, and
        // operators would go looking for a client without a certificate.
        let remotes = self.has_keys().then_some(true).into_iter().chain([false]);
        self.ask_at(remotes.map(|tls| self.server(node, tls)).collect(), query)
    }

    /// Runs `query` at the first of one port's addresses that works.
    fn ask_at<T, Q, F>(
        &self,
        remotes: Vec<Address>,
        query: Q,
    ) -> impl Future<Output = Result<T, NoReply>> + Send + use<T, Q, F>
    where
        Q: Fn(Client) -> F + Send + Sync,
        F: Future<Output = Result<T, CallError>> + Send,
    {
        let host = Arc::clone(&self.host);
        async move {
            let mut failure: NoReply = NoReply::Unreachable;
            for remote in remotes {
                let asking = async { query(host.connect(&remote).await?).await };
                // Neither a timeout nor a closed port shows that the node lacks TLS.
                let Ok(result) = tokio::time::timeout(REPLY_TIMEOUT, asking).await else {
                    return Err(NoReply::Unreachable);
                };
                match result {
                    Ok(reply) => return Ok(reply),
                    Err(error) if is_unreachable(&error) => return Err(NoReply::Unreachable),
                    Err(error) if is_closed(&error) => failure = NoReply::Closed,
                    Err(_) => {}
                }
            }
            Err(failure)
        }
    }

    /// Returns whether this node has keys for the client port, from its settings or from its rows.
    pub fn has_keys(&self) -> bool {
        self.tls || keys::of_port(self.client_port).is_some()
    }

    /// Returns the client address of the server on a node.
    pub fn server(&self, node: &Host, tls: bool) -> Address {
        Address::Network {
            transport: if tls { Transport::Ssl } else { Transport::Tcp },
            host: node.clone(),
            port: self.client_port,
        }
    }
}
