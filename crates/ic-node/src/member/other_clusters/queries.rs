//! Asks other nodes at their client ports which cluster they belong to. An `ovsdb-server` answers that, too.

use std::sync::Arc;
use std::time::Duration;

use ic_protocol::membership_query::{Membership, is_unreachable, query_membership};
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::keys;
use ovsdb_raft::wire::ClusterId;
use tokio::task::JoinSet;

use super::ConflictContext;

/// Time limit for the reply to a query. A node that does not reply in time is queried again later.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that the start of a member waits for replies.
const MAX_START_DELAY: Duration = Duration::from_secs(1);

/// The address of a node, and the cluster that its server belongs to.
pub type MembershipReply = (Host, Membership);

impl ConflictContext {
    /// Queries all nodes before a member is started, and returns those with members of other clusters. The new member
    /// does not connect to them.
    ///
    /// Returns as soon as a node of this cluster is connected to its quorum, as that one handles conflicts already.
    pub async fn find_foreign_members(&self, own: ClusterId) -> Vec<MembershipReply> {
        let nodes = self.cluster.iter().flat_map(|cluster| {
            let others = cluster
                .nodes
                .all
                .iter()
                .filter(|node| **node != cluster.nodes.own);
            others.cloned()
        });
        let mut queries: JoinSet<Option<MembershipReply>> =
            nodes.map(|node| self.query(node)).collect();
        let mut foreign = Vec::new();
        let deadline = tokio::time::Instant::now() + MAX_START_DELAY;
        while let Ok(Some(reply)) = tokio::time::timeout_at(deadline, queries.join_next()).await {
            match reply {
                Ok(Some(reply)) if reply.1.cluster != own => foreign.push(reply),
                Ok(Some((_, membership))) if membership.connected => break,
                _ => {}
            }
        }
        foreign
    }

    /// Asks the server on a node which cluster it belongs to. Returns `None` if it does not reply or has no cluster.
    pub(super) fn query(
        &self,
        node: Host,
    ) -> impl Future<Output = Option<MembershipReply>> + Send + 'static {
        // If this node has keys, the others probably log or refuse each connection without TLS, and operators would look
        // for a client that lacks a certificate.
        let remotes = self.has_keys().then_some(true).into_iter().chain([false]);
        let remotes: Vec<Address> = remotes.map(|tls| self.server(&node, tls)).collect();
        let (database, host) = (self.database.database(), Arc::clone(&self.host));
        async move {
            for remote in remotes {
                let query =
                    async { query_membership(host.connect(&remote).await?, database).await };
                // Neither a timeout nor a closed port shows that the node lacks TLS.
                match tokio::time::timeout(REPLY_TIMEOUT, query).await.ok()? {
                    Ok(membership) => return membership.map(|membership| (node, membership)),
                    Err(error) if is_unreachable(&error) => return None,
                    Err(_) => {}
                }
            }
            None
        }
    }

    /// Returns whether this node has keys for the client port, from its settings or from its rows.
    pub fn has_keys(&self) -> bool {
        self.tls || keys::of_port(self.client_port).is_some()
    }

    /// Returns the client address of the server on a node.
    pub fn server(&self, node: &Host, tls: bool) -> Address {
        Address::Network {
            transport: match tls {
                true => Transport::Ssl,
                false => Transport::Tcp,
            },
            host: node.clone(),
            port: self.client_port,
        }
    }
}
