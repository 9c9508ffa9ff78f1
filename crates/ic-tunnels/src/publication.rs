//! What a gateway sends to a server, and what the members pass on. `docs/dev/methods.md` describes the JSON.

use std::collections::HashMap;
use std::net::IpAddr;
use std::ops::Not;
use std::sync::Arc;
use std::time::Duration;

use ic_view::view::{Figures, PathCounts, PathState};
use serde::{Deserialize, Serialize};

use crate::causes::{Bypass, Cause};
use crate::pairs::PeerReport;

/// Time between two publications of a gateway whose paths keep their states.
pub const INTERVAL: Duration = Duration::from_secs(3);
/// Maximum number of paths that a gateway lists. The others are counted.
pub const MAX_LISTED: usize = 100;
/// Maximum number of a far gateway's tunnel addresses that are tried.
pub const MAX_ADDRESSES: usize = 8;
/// Maximum length of the listed paths as JSON, in bytes. A server takes parameters of 64 KiB.
const MAX_LENGTH: usize = 48 << 10;
/// Number of paths that are listed although they have never answered, or have no result. Spokes can have many.
const MAX_DOUBTFUL: usize = 20;
/// Number of paths that are up, which all zones together list. This bounds the work of a server while all is well.
const LISTED_UP_BY_ALL: usize = 2000;

/// The results of one gateway.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Publication {
    pub zone: String,
    /// The chassis name.
    pub gateway: String,
    /// The worst first. Empty on a standby.
    #[serde(default)]
    pub paths: Vec<PathResult>,
    /// The paths that are not listed.
    #[serde(default)]
    pub unlisted: PathCounts,
    /// The worst figures of the paths that are not listed.
    #[serde(default)]
    pub unlisted_figures: Figures,
    /// The smallest MTU of the gateway's OVN ports. `None` if its Open vSwitch was never read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_mtu: Option<u16>,
    /// What may hide tunnel packets on the gateway. `None` if there is no sign of such a thing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bypass: Option<Bypass>,
    /// Which marked packets it has heard. `None` if it exchanges none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<PeerReport>,
}

/// The result of one path.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathResult {
    /// The names of the gateway's own port and of the far one.
    pub from: String,
    pub to: String,
    /// The chassis name of the far gateway. Empty if the far port has none.
    pub gateway: String,
    pub state: PathState,
    pub figures: Figures,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Whether the far port has ever answered this publisher, at any gateway.
    pub has_answered: bool,
    /// Whether the far host does not answer a plain ping.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_host_silent: bool,
    /// Whether echoes keep being lost. A path that keeps failing and returning has this while it is down too.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_lossy: bool,
    /// The tunnel addresses of the far gateway that do not answer. Empty if it has only one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub silent_addresses: Vec<IpAddr>,
}

impl Publication {
    /// Reads the parameters of a call, which have one publication or none. In a large outage this is most of a server's
    /// work. The parser is generic, so it is called here, in a crate that is optimized for speed.
    pub fn from_params(params: &str) -> serde_json::Result<Vec<Publication>> {
        serde_json::from_str(params)
    }

    /// Lists the worst paths of a gateway, and counts the others. `zones` is the number of all zones.
    pub fn new(zone: String, gateway: String, paths: Vec<PathResult>, zones: usize) -> Publication {
        // A path that has stopped answering must not be pushed out by those that are isolated on purpose.
        let is_urgent = |it: &PathResult| it.state.is_failing() && it.has_answered;
        // Nor may the many tenants of one tunnel push out another tunnel. So each far gateway has its first path in
        // a state listed before any has its second.
        let mut seen: HashMap<(String, PathState, bool), usize> = HashMap::new();
        let mut paths = Vec::from_iter(paths.into_iter().map(|path| {
            let key = (path.gateway.clone(), path.state, is_urgent(&path));
            let number = seen.entry(key).or_default();
            *number += 1;
            (*number, path)
        }));
        paths.sort_by_key(|(number, it)| {
            (
                !is_urgent(it),
                it.state == PathState::Up,
                *number,
                it.state.rank(),
                it.silent_addresses.is_empty(),
            )
        });
        let mut paths = Vec::from_iter(paths.into_iter().map(|(_, path)| path));
        let urgent = paths.iter().filter(|it| is_urgent(it)).count();
        let others = paths.iter().filter(|it| it.state != PathState::Up).count() - urgent;
        let wanted = (urgent + others.min(MAX_DOUBTFUL))
            .max(LISTED_UP_BY_ALL / zones.max(1))
            .min(MAX_LISTED);
        let mut length = 0;
        let fitting = paths.iter().take(wanted).take_while(|path| {
            length += serde_json::to_vec(path).map_or(0, |it| it.len() + 1);
            length <= MAX_LENGTH
        });
        let unlisted = paths.split_off(fitting.count());
        let figures = unlisted.iter().map(|it| it.figures);
        Publication {
            zone,
            gateway,
            paths,
            unlisted_figures: figures.fold(Figures::default(), Figures::worst),
            unlisted: unlisted.iter().map(|it| it.state).collect(),
            ..Publication::default()
        }
    }

    /// Returns the number of its paths in each state, listed or not.
    pub fn counts(&self) -> PathCounts {
        let listed = self.paths.iter().map(|it| it.state).collect();
        [listed, self.unlisted].into_iter().sum()
    }
}

/// A server's reply to a publication.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Receipt {
    /// Whether the server has a quorum. Otherwise its rows may be outdated, and another server should be tried.
    pub served: bool,
}

/// The publications that a member has received itself, for the other members.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Batch {
    /// The number to ask with for the next batch.
    pub last: u64,
    /// Each has its age in milliseconds, as the members' clocks may differ.
    pub publications: Vec<(u64, Arc<Publication>)>,
    /// The age and the chassis name of each publication that did not fit, so that its gateway does not count as silent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<(u64, String)>,
}

impl Batch {
    /// Reads a member's reply. This is here for the same reason as [`Publication::from_params`].
    pub fn from_reply(reply: &[u8]) -> serde_json::Result<Batch> {
        serde_json::from_slice(reply)
    }
}
