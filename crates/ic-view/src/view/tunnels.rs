//! What the gateways that run `ping --publish` have measured.
//!
//! A *path* leads from a router's port on a transit switch to that of another zone, through the tunnel between their
//! gateways. Its echo ends at the far router, so no word here says that pods reach each other.

use std::collections::HashMap;
use std::iter::Sum;

use serde::{Deserialize, Serialize};

use super::{OtherGateway, Reach, ReachCounts, Timestamp};
use crate::text::{Text, text};

/// The paths between all zones.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tunnels {
    /// One sentence that says whether the tunnels answer, and how many paths were tested.
    pub text: Text,
    /// All paths, listed or not.
    pub counts: PathCounts,
    /// The number of paths that have a [`TunnelPath::last_fault`], listed or not.
    pub unmeasured_faults: usize,
    /// The pairs of gateways that have no path, but that a transit router, or a port that is not a router's, may use.
    #[serde(skip_serializing_if = "ReachCounts::is_empty")]
    pub without_path: ReachCounts,
    /// The zones that have a tunnel to test or a publisher, by name.
    pub zones: Vec<ZoneTunnels>,
    /// The paths that the gateways have listed, the worst first. A large interconnection has more.
    pub paths: Vec<TunnelPath>,
}

/// The paths of a zone.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ZoneTunnels {
    pub zone: String,
    /// The paths that begin in the zone.
    pub counts: PathCounts,
    /// The number of listed paths that end in the zone and are down.
    pub down_inbound: usize,
    /// The worst figures of the paths that begin in the zone.
    #[serde(flatten)]
    pub figures: Figures,
    /// The host names of the gateways that publish, including standbys.
    pub publishers: Vec<String>,
    /// The host names of the gateways that have stopped publishing.
    pub silent_publishers: Vec<String>,
    /// The gateways with tunnels that no path measures, the worst first.
    pub other_gateways: Vec<OtherGateway>,
}

/// One direction between two ports.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TunnelPath {
    pub switch: String,
    /// The end that has measured the path.
    pub from: PathEnd,
    pub to: PathEnd,
    pub state: PathState,
    /// All are `None` for a path that its gateway has only counted.
    #[serde(flatten)]
    pub figures: Figures,
    /// When the result arrived.
    pub measured: Timestamp,
    /// What was seen, in lower case and without a full stop. Empty if the state says it all.
    pub note: Text,
    /// The state of a lasting fault that has had no conclusive result since `measured`.
    pub last_fault: Option<PathState>,
}

impl TunnelPath {
    /// Returns the state that its findings assume: the last fault, or else the present one.
    pub fn assumed_state(&self) -> PathState {
        self.last_fault.unwrap_or(self.state)
    }
}

/// A port and its gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathEnd {
    pub zone: String,
    pub port: String,
    /// The gateway's host name.
    pub gateway: String,
}

/// The measurements of a path. Each is `None` if it is not known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    pub loss_percent: Option<u8>,
    /// The shortest recent round trip.
    pub time_ms: Option<f64>,
    /// The largest IP packet that passes, in bytes and without the tunnel's headers.
    pub largest_packet: Option<u16>,
}

impl Figures {
    /// Returns the worse value of each figure.
    #[must_use]
    pub fn worst(self, other: Figures) -> Figures {
        let sizes = self.largest_packet.into_iter().chain(other.largest_packet);
        Figures {
            loss_percent: self.loss_percent.max(other.loss_percent),
            time_ms: self
                .time_ms
                .into_iter()
                .chain(other.time_ms)
                .reduce(f64::max),
            largest_packet: sizes.min(),
        }
    }
}

/// What is known of a path.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PathState {
    /// No source port gets an answer that Open vSwitch would accept.
    Down,
    /// Echoes keep being lost.
    Loss,
    /// Packets of the size that the pods at both ends can send do not pass.
    SmallPackets,
    /// Echoes were sent, but they do not tell whether real packets pass.
    Inconclusive,
    Up,
    /// No echo was sent. A state that only a later version knows is read as this one.
    #[default]
    #[serde(other)]
    NotTested,
}

/// The MTU of Kube-OVN's pods with Geneve over IPv4, in bytes. It is assumed where a gateway's own is not known.
pub const MIN_PACKET: u16 = 1400;

impl PathState {
    /// All states, the worst first.
    pub const ALL: [PathState; 6] = [
        PathState::Down,
        PathState::Loss,
        PathState::SmallPackets,
        PathState::Inconclusive,
        PathState::NotTested,
        PathState::Up,
    ];

    /// Returns its place in [`PathState::ALL`].
    pub fn rank(self) -> usize {
        PathState::ALL.iter().take_while(|it| **it != self).count()
    }

    /// Returns the name that JSON and metrics have.
    pub fn name(self) -> &'static str {
        match self {
            PathState::Down => "down",
            PathState::Loss => "loss",
            PathState::SmallPackets => "small_packets",
            PathState::Inconclusive => "inconclusive",
            PathState::NotTested => "not_tested",
            PathState::Up => "up",
        }
    }

    /// Returns the words for it.
    pub fn words(self) -> String {
        self.name().replace('_', " ")
    }

    /// Returns whether echoes are answered, all or some.
    pub fn answers(self) -> bool {
        matches!(
            self,
            PathState::Up | PathState::Loss | PathState::SmallPackets
        )
    }

    /// Returns whether a fault was measured.
    pub fn is_failing(self) -> bool {
        matches!(
            self,
            PathState::Down | PathState::Loss | PathState::SmallPackets
        )
    }
}

/// The number of paths in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathCounts {
    pub down: usize,
    pub loss: usize,
    pub small_packets: usize,
    pub inconclusive: usize,
    pub not_tested: usize,
    pub up: usize,
}

impl PathCounts {
    fn of_mut(&mut self, state: PathState) -> &mut usize {
        match state {
            PathState::Down => &mut self.down,
            PathState::Loss => &mut self.loss,
            PathState::SmallPackets => &mut self.small_packets,
            PathState::Inconclusive => &mut self.inconclusive,
            PathState::NotTested => &mut self.not_tested,
            PathState::Up => &mut self.up,
        }
    }

    pub fn of(mut self, state: PathState) -> usize {
        *self.of_mut(state)
    }

    /// Counts further paths. It saturates, as a publisher may send any number.
    pub fn add(&mut self, state: PathState, number: usize) {
        let count = self.of_mut(state);
        *count = count.saturating_add(number);
    }

    pub fn total(self) -> usize {
        let counts = PathState::ALL.map(|it| self.of(it));
        counts.into_iter().fold(0, usize::saturating_add)
    }

    /// Returns the number of paths that are known to answer or to be down.
    pub fn tested(self) -> usize {
        let unknown = self.not_tested.saturating_add(self.inconclusive);
        self.total().saturating_sub(unknown)
    }
}

impl Sum for PathCounts {
    fn sum<I: Iterator<Item = PathCounts>>(parts: I) -> PathCounts {
        let mut all = PathCounts::default();
        for part in parts {
            for state in PathState::ALL {
                all.add(state, part.of(state));
            }
        }
        all
    }
}

impl FromIterator<PathState> for PathCounts {
    fn from_iter<I: IntoIterator<Item = PathState>>(states: I) -> PathCounts {
        let mut counts = PathCounts::default();
        for state in states {
            counts.add(state, 1);
        }
        counts
    }
}

/// Both directions between two ports.
#[derive(Debug, Clone, Copy)]
pub struct PathPair<'a> {
    /// The worse direction. A direction that answers comes before one without a result.
    pub first: &'a TunnelPath,
    /// `None` if the other side has not listed it.
    pub back: Option<&'a TunnelPath>,
}

impl<'a> PathPair<'a> {
    fn new(worse: &'a TunnelPath, other: Option<&'a TunnelPath>) -> PathPair<'a> {
        match other {
            Some(up)
                if up.state == PathState::Up
                    && !worse.assumed_state().is_failing()
                    && worse.state != up.state =>
            {
                PathPair {
                    first: up,
                    back: Some(worse),
                }
            }
            back => PathPair { first: worse, back },
        }
    }

    /// Returns `up` if both sides have measured that, and otherwise such as `up from az1`.
    pub fn words(&self) -> Text {
        if let Some(fault) = self.first.last_fault {
            return text!(
                "{} {}",
                if fault == PathState::Down {
                    "was"
                } else {
                    "had"
                },
                fault.words()
            );
        }
        let state = self.first.state;
        let is_result = state.answers() || state.is_failing();
        if is_result && self.back.is_none_or(|it| it.state != state) {
            text!("{} from {:name}", state.words(), self.first.from.zone)
        } else {
            state.words().into()
        }
    }
}

impl Tunnels {
    /// Returns whether something was measured, and nothing has failed.
    pub fn is_sound(&self) -> bool {
        (self.counts.up > 0 || self.without_path.reachable > 0)
            && self.counts.up == self.counts.tested()
            && self.unmeasured_faults == 0
            && self.without_path.cut_off == 0
    }

    /// Returns the other gateways of all zones, each with the name of its zone.
    pub fn other_gateways(&self) -> impl Iterator<Item = (&str, &OtherGateway)> {
        let zones = self.zones.iter();
        zones.flat_map(|zone| zone.other_gateways.iter().map(|it| (&*zone.zone, it)))
    }

    /// Returns the listed paths with their ways back, the worst first.
    pub fn pairs(&self) -> Vec<PathPair<'_>> {
        let by_ports = self
            .paths
            .iter()
            .map(|it| ((&it.from.port, &it.to.port), it));
        let mut left: HashMap<_, _> = by_ports.collect();
        let pairs = self.paths.iter().filter_map(|path| {
            left.remove(&(&path.from.port, &path.to.port))?;
            Some(PathPair::new(
                path,
                left.remove(&(&path.to.port, &path.from.port)),
            ))
        });
        pairs.collect()
    }

    /// Returns whether two results differ in more than their figures and times, which always change.
    pub fn differ(&self, other: &Tunnels) -> bool {
        fn states(it: &Tunnels) -> impl Iterator<Item = (&PathEnd, &PathEnd, PathState)> {
            it.paths.iter().map(|it| (&it.from, &it.to, it.state))
        }
        fn publishers(it: &Tunnels) -> impl Iterator<Item = &Vec<String>> {
            it.zones.iter().map(|it| &it.publishers)
        }
        fn reaches(it: &Tunnels) -> impl Iterator<Item = Reach> {
            it.other_gateways().map(|(_, it)| it.state)
        }
        self.counts != other.counts
            || self.unmeasured_faults != other.unmeasured_faults
            || self.without_path != other.without_path
            || reaches(self).ne(reaches(other))
            || states(self).ne(states(other))
            || publishers(self).ne(publishers(other))
    }
}

#[cfg(test)]
mod tests {
    use super::PathState::*;
    use super::*;

    #[test]
    fn pair_has_a_state_of_its_own_only_if_both_sides_have_measured_it() {
        let end = |zone: &str| PathEnd {
            zone: zone.to_owned(),
            port: format!("ts-{zone}"),
            gateway: String::new(),
        };
        for (states, expected) in [
            (&[Up, Up][..], "up"),
            (&[Up], "up from az1"),
            (&[NotTested, Up], "up from az2"),
            (&[Inconclusive, Up], "up from az2"),
            (&[Down, Up], "down from az1"),
            (&[Down, Down], "down"),
            (&[Inconclusive], "inconclusive"),
            (&[NotTested, NotTested], "not tested"),
        ] {
            let ends = [("az1", "az2"), ("az2", "az1")];
            let paths = states
                .iter()
                .zip(ends)
                .map(|(state, (from, to))| TunnelPath {
                    from: end(from),
                    to: end(to),
                    state: *state,
                    ..TunnelPath::default()
                });
            let tunnels = Tunnels {
                paths: paths.collect(),
                ..Tunnels::default()
            };
            let words = tunnels.pairs().into_iter().map(|it| it.words().to_string());
            assert_eq!(Vec::from_iter(words), [expected]);
        }
    }

    #[test]
    fn names_are_those_of_json() {
        for state in PathState::ALL {
            assert_eq!(serde_json::json!(state), state.name());
        }
        assert_eq!(serde_json::from_str(r#""later""#).ok(), Some(NotTested));
    }
}
