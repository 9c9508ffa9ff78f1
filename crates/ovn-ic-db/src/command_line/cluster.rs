//! The flags of `cluster`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use ic_addresses::unquoted;
use ovsdb_net::address::Host;

use super::{DatabaseFilter, OutputFormat, QueryFlags};

/// The subcommands of `cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show the members of both databases' clusters
    #[command(aliases = ["status", "list", "show"])]
    Members(QueryFlags),
    /// Let a new node join the clusters of both databases, and print its settings
    ///
    /// Run this on any member, while there is a quorum. No other node needs a restart, also while the guard is enforcing.
    Add(AddNodeFlags),
    /// Remove a member from the clusters of both databases
    ///
    /// Run this on any member, while there is a quorum. It is refused if too few of the remaining members answer. It
    /// also takes back `cluster add`, whether or not the node has joined.
    Remove(RemoveMemberFlags),
    /// Check whether the other members would keep both quorums without this node
    ///
    /// Exit status: 0 if they would, 1 if they would not, 2 if that is unknown, and 3 if this node has no quorum to
    /// lose: it is standalone, is not a member, or has lost the quorum already.
    OkToStop(LocalMemberFlags),
    /// Transfer the leadership of both databases to another member
    ///
    /// Run this on any member. Without HOST, it moves the leadership away from this machine.
    TransferLeader(TransferLeaderFlags),
    /// Create a new cluster from the files of one server, if the old cluster has lost its quorum permanently
    ///
    /// Stop the server first. The old files are renamed to FILE.old-cluster-DATE.
    #[command(alias = "found-from")]
    Recover(RecoverFlags),
    /// If this server waits for a decision: replace the data of the other cluster by the data of this server
    ///
    /// The data of the other cluster is saved next to this server's file as FILE.backupVERSION-CKSUM.
    KeepThis(DecisionFlags),
    /// If this server waits for a decision: discard its data and join the other cluster
    ///
    /// The data is saved next to its file as FILE.gave-way-DATE.
    JoinOther(DecisionFlags),
}

/// The flags of commands that check or change the cluster through the control sockets of this machine's server.
#[derive(Debug, Clone, Args)]
pub struct LocalMemberFlags {
    /// Only one of the databases
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Directory of the server's sockets [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
    /// Seconds to wait for the result
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout: u64,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: OutputFormat,
}

/// The flags of `cluster add`.
#[derive(Debug, Clone, Args)]
pub struct AddNodeFlags {
    /// IP address or host name of the new node: its LOCAL_IP
    #[arg(value_name = "ADDRESS", value_parser = parse_node)]
    pub host: String,
    /// The member that is asked.
    #[command(flatten)]
    pub local: LocalMemberFlags,
}

/// Parses the host of a node. Returns an address in its usual spelling, and a name in lower case.
fn parse_node(text: &str) -> Result<String, &'static str> {
    match Host::parse(unquoted(text)) {
        Some(host) => Ok(host.to_canonical().to_string()),
        None => Err("must be one IP address or host name, without a port or a prefix length"),
    }
}

/// The flags of `cluster remove`.
#[derive(Debug, Clone, Args)]
pub struct RemoveMemberFlags {
    /// Host of the member, as `cluster members` shows it
    #[arg(value_name = "HOST")]
    pub host: String,
    /// Remove the member even if the cluster loses its quorum by that
    #[arg(long)]
    pub force: bool,
    /// The member that is asked.
    #[command(flatten)]
    pub local: LocalMemberFlags,
}

/// The flags of `cluster transfer-leader`.
#[derive(Debug, Clone, Args)]
pub struct TransferLeaderFlags {
    /// Host of the next leader [default: the member with the newest data]
    #[arg(value_name = "HOST")]
    pub host: Option<String>,
    /// The member that is asked.
    #[command(flatten)]
    pub local: LocalMemberFlags,
}

/// The flags of `cluster keep-this` and `cluster join-other`.
#[derive(Debug, Clone, Args)]
pub struct DecisionFlags {
    /// Only one of the databases [default: all that wait for a decision]
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Directory of the control sockets [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
    /// Seconds to wait for the servers, and then for each of their replies
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout: u64,
}

/// The flags of `cluster recover`.
#[derive(Debug, Clone, Args)]
pub struct RecoverFlags {
    /// Database files of the server to recover from [default: both files in the database directory]
    #[arg(value_name = "FILE", conflicts_with_all = ["only", "db_dir"])]
    pub files: Vec<PathBuf>,
    /// Only one of the databases
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Directory of the database files [default: /etc/ovn]
    #[arg(long, value_name = "DIR")]
    pub db_dir: Option<OsString>,
    /// Raft address of the new cluster's first member [default: unchanged]; required for a standalone file
    #[arg(long, value_name = "tcp:IP:PORT")]
    pub local_address: Option<String>,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
}
