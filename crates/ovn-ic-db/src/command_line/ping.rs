//! The flags of `ping`.

use clap::Args;
use ic_client::flags::QueryFlags;
use ic_ping::packet::MIN_SIZE;

/// The flags of `ping`.
#[derive(Debug, Clone, Args)]
pub struct PingFlags {
    /// Zone whose router to ping, or an IP address in another zone [default: the routers of all other zones]
    #[arg(value_name = "ZONE|ADDRESS")]
    pub target: Option<String>,
    /// IP packet size, excluding tunnel headers [default: find the largest size that gets through]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u16).range(i64::from(MIN_SIZE)..=65_000))]
    pub size: Option<u16>,
    /// Ping only over this transit switch
    #[arg(long, value_name = "NAME", value_parser = super::view::parse_switch)]
    pub switch: Option<String>,
    /// Keep pinging until you press Ctrl-C
    #[arg(long)]
    pub watch: bool,
    /// Keep testing the tunnels of this gateway, and send the results to the servers, which show them and raise findings
    #[arg(long, conflicts_with_all = ["target", "size", "switch", "watch", "format"])]
    pub publish: bool,
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}
