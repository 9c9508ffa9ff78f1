//! The flags of `cluster`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use ic_addresses::unquoted;
use ic_client::flags::{OutputFormat, QueryFlags};
use ovsdb_net::address::Host;

use super::DatabaseFilter;

/// The subcommands of `cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the members of the northbound and southbound clusters
    ///
    /// `cluster status` is another name for this command.
    #[command(aliases = ["status", "list", "show"])]
    Members(QueryFlags),
    /// Allow a new node to join both clusters, and print the settings it needs
    ///
    /// Run this on an existing member while the cluster has quorum. You do not have to restart the existing nodes, even
    /// if the guard is enforcing its rules.
    Add(AddNodeFlags),
    /// Remove a member from both clusters
    ///
    /// Run this on any member while the cluster has quorum. The command refuses a removal that would break
    /// quorum. You can also use this command to undo `cluster add`, whether or not the node has joined.
    ///
    /// Before it removes a running member, the command watches the others for twice the election timer plus 2.5 s.
    Remove(RemoveMemberFlags),
    /// Check whether this node can be stopped without either cluster losing quorum
    OkToStop(LocalMemberFlags),
    /// Transfer leadership of both databases to another member
    ///
    /// Run this on any member. If you omit HOST, leadership moves away from the local node.
    TransferLeader(TransferLeaderFlags),
    /// Recover from permanent quorum loss by creating a new cluster from one server's files
    ///
    /// Stop the server first. The command refuses if the other members have a quorum, or may have one. The old files are
    /// renamed to FILE.old-cluster-DATE.
    Recover(RecoverFlags),
    /// Resolve a conflict between two clusters by replacing the other cluster's data with this server's data
    ///
    /// Use this when `status` shows that the server is waiting for a decision. The other cluster's data is saved next
    /// to this server's database file as FILE.backupVERSION-CKSUM. If `cluster recover` has replaced this server's
    /// cluster and the new cluster is gone, the command brings the old one back.
    KeepThis(DecisionFlags),
    /// Resolve a conflict between two clusters by discarding this server's data and joining the other cluster
    ///
    /// Use this when `status` shows "waiting for a decision". The discarded data is saved as FILE.gave-way-DATE.
    JoinOther(DecisionFlags),
}

/// The flags of commands that check or change the cluster through the control sockets of this machine's server.
#[derive(Debug, Clone, Args)]
pub struct LocalMemberFlags {
    /// Operate on one database only
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Directory containing the local server's sockets [default: /var/run/ovn]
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
    /// IP address or host name of the new node (its LOCAL_IP)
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
    /// Host to remove, as listed by `cluster members`
    #[arg(value_name = "HOST")]
    pub host: String,
    /// Remove the member even if the cluster would lose quorum, or serve no zone
    #[arg(long)]
    pub force: bool,
    /// Succeed, and print "unchanged: ...", if HOST is neither a member nor allowed to join
    #[arg(long)]
    pub if_exists: bool,
    /// The member that is asked.
    #[command(flatten)]
    pub local: LocalMemberFlags,
}

/// The flags of `cluster transfer-leader`.
#[derive(Debug, Clone, Args)]
pub struct TransferLeaderFlags {
    /// Host that should become the leader [default: the most up-to-date member]
    #[arg(value_name = "HOST")]
    pub host: Option<String>,
    /// The member that is asked.
    #[command(flatten)]
    pub local: LocalMemberFlags,
}

/// The flags of `cluster keep-this` and `cluster join-other`.
#[derive(Debug, Clone, Args)]
pub struct DecisionFlags {
    /// Operate on one database only [default: every database with an unresolved cluster conflict]
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Directory containing the control sockets [default: /var/run/ovn]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<OsString>,
    /// Seconds to wait for a connection to the servers, and then for each reply
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout: u64,
}

/// The flags of `cluster recover`.
#[derive(Debug, Clone, Args)]
pub struct RecoverFlags {
    /// Database files to recover from [default: both files in the database directory]
    #[arg(value_name = "FILE", conflicts_with_all = ["only", "db_dir"])]
    pub files: Vec<PathBuf>,
    /// Operate on one database only
    #[arg(long, value_name = "nb|sb")]
    pub only: Option<DatabaseFilter>,
    /// Database directory [default: /etc/ovn]
    #[arg(long, value_name = "DIR")]
    pub db_dir: Option<OsString>,
    /// Raft address of the new cluster's first member [default: unchanged]; required for a standalone file
    #[arg(long, value_name = "tcp:IP:PORT")]
    pub local_address: Option<String>,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub yes: bool,
    /// Recover without asking the other members whether they have a quorum; they then stop serving
    #[arg(long)]
    pub force: bool,
}
