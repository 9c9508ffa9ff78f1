//! Decides which node of a new cluster creates it, and which nodes join.
//!
//! [`Bootstrap`] decides this for one node and one database. It is a pure state machine: events and the time go in,
//! decisions and reports to the other nodes come out. `docs/dev/clusters.md` describes its rule. [`Discovery`] runs
//! it on real connections: it connects to all other nodes as a server that wants to join.
//!
//! [`Decision::CreateCluster`] is final. [`Decision::Join`] can change until a leader adds the node: if the members of
//! that cluster lose their disks meanwhile, this node may have to create a new one.
//!
//! Members keep reporting their state ([`NodeReport::member`]). [`conflict`] decides what a member does when the nodes
//! belong to two clusters, and [`replacement`] what it does when a recovery has replaced its own.

mod claim;
mod cluster_choice;
pub mod conflict;
mod decision;
mod discovery;
pub mod lineage;
mod node_report;
mod nodes;
mod obstacles;
mod peer;
mod peer_links;
mod referrals;
pub mod replacement;
mod state_machine;
#[cfg(test)]
mod tests;
mod wait_reason;

pub use claim::{Claim, StandaloneData, StandaloneServer};
pub use decision::{BootstrapEvent, BootstrapUpdate, Decision};
pub use discovery::{Discovery, DiscoveryConfig, DiscoveryResult, DiscoveryStep};
pub use node_report::{
    ClusterData, LISTED_FACT, NodeReport, PeerState, connected_nodes, member_nodes,
};
pub use nodes::{ClusterNodes, MemberAddresses};
pub use obstacles::Obstacles;
pub use state_machine::Bootstrap;
pub use wait_reason::{NodeNames, Reachability, WaitReason};

/// The membership of a node's server, by the local database file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalFileState {
    /// There is no file.
    Missing,
    /// A standalone database. A cluster that this node creates has its rows.
    Standalone,
    /// A server that has yet to join: a cluster existed when the file was created.
    Joining,
    /// A member. Nothing is to be decided.
    Member,
    /// A server that left its cluster, or was removed from it.
    Left,
    /// The file cannot be read.
    Damaged,
}
