//! What was seen of a path that does not answer. A gateway publishes it, so it has only numbers.

use std::net::IpAddr;

use ic_view::text::{Text, text};
use serde::{Deserialize, Serialize};

use crate::advice::Advice;

/// Why a path is down, or why its result is inconclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Cause {
    /// The local Open vSwitch lacks a tunnel to this address.
    NoTunnel { address: IpAddr },
    /// The local flows have another key for the far port than the rows.
    OutdatedKey { in_flows: u16, in_rows: i64 },
    /// Open vSwitch would drop the replies for their source address.
    ReplySource { seen: IpAddr, expected: IpAddr },
    /// The same for their UDP port.
    ReplyPort { seen: u16, expected: u16 },
    /// The same for the keys of the switch and the port.
    ReplyKeys {
        seen: (u32, u16),
        expected: (u32, u16),
    },
    /// The same for their UDP checksum.
    WrongChecksum,
    /// The kernel refuses to send the echo.
    NotSent { source: IpAddr, is_behind_nat: bool },
    /// The far gateway answers for another port.
    SilentPort,
    /// The gateways send to different UDP ports.
    PortsDiffer { near: u16, far: u16 },
    /// The local Open vSwitch does not send from the gateway's tunnel address.
    OtherSource {
        source: IpAddr,
        own: IpAddr,
        host_answers: bool,
    },
    /// The far host answers a plain ping.
    SilentTunnel { udp_port: u16 },
    /// It does not.
    SilentHost { udp_port: u16 },
    /// Answers may not pass the kernel.
    Hidden { by: Bypass },
    /// The echoes pass, but Open vSwitch could not be read, and may use another source.
    UnknownSource { own: IpAddr, possible: IpAddr },
    /// A cause that only a later version knows.
    #[serde(other)]
    Other,
}

/// What may take tunnel packets before the kernel sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bypass {
    Dpdk,
    Xdp,
    #[serde(other)]
    Offload,
}

impl Bypass {
    pub(crate) fn words(self) -> &'static str {
        match self {
            Bypass::Dpdk => "DPDK",
            Bypass::Xdp => "AF_XDP",
            Bypass::Offload => "hardware offload",
        }
    }
}

impl Cause {
    /// Returns whether packets are known to be wrong. Any other cause may be an isolation on purpose.
    pub fn is_proven_fault(self) -> bool {
        matches!(
            self,
            Cause::OutdatedKey { .. }
                | Cause::ReplySource { .. }
                | Cause::ReplyPort { .. }
                | Cause::ReplyKeys { .. }
                | Cause::WrongChecksum
        )
    }

    /// Returns whether it holds for all paths between the two gateways, and not only for one port.
    pub(crate) fn is_of_whole_tunnel(self) -> bool {
        !matches!(
            self,
            Cause::SilentPort | Cause::OutdatedKey { .. } | Cause::ReplyKeys { .. } | Cause::Other
        )
    }

    /// Returns what the measuring gateway has seen of the port `port` on the gateway `host`.
    pub fn note(self, host: &str, port: &str) -> Text {
        match self {
            Cause::NoTunnel { address } => text!(
                "this gateway's Open vSwitch has no tunnel to {:address}",
                address
            ),
            Cause::OutdatedKey { in_flows, in_rows } => text!(
                "this gateway's flows have the key {} for port {:name}, not {}",
                in_flows,
                port,
                in_rows
            ),
            Cause::ReplySource { seen, expected } => text!(
                "answers of {:name} come from {:address}, not from its tunnel address {:address}",
                host,
                seen,
                expected
            ),
            Cause::ReplyPort { seen, expected } => text!(
                "answers of {:name} arrive at UDP {}, not {}",
                host,
                seen,
                expected
            ),
            Cause::ReplyKeys { seen, expected } => text!(
                "answers of {:name} have the tunnel keys {}/{}, not {}/{}",
                host,
                seen.0,
                seen.1,
                expected.0,
                expected.1
            ),
            Cause::WrongChecksum => text!(
                "answers of {:name} have a wrong UDP checksum, as with faulty offload",
                host
            ),
            Cause::NotSent { source, .. } => text!("not sent from {:address}", source),
            Cause::SilentPort => text!("no answer, but {:name} answers for another port", host),
            Cause::PortsDiffer { near, far } => text!(
                "no answer; this gateway sends to UDP {}, and {:name} to {}",
                near,
                host,
                far
            ),
            Cause::OtherSource { source, own, .. } => text!(
                "no answer; Open vSwitch sends from {:address}, not from its tunnel address {:address}",
                source,
                own
            ),
            Cause::SilentTunnel { .. } => {
                text!("no answer, but {:name} answers a plain ping", host)
            }
            Cause::SilentHost { .. } => {
                text!("no answer, nor does {:name} answer a plain ping", host)
            }
            Cause::Hidden { by } => text!("no answer was seen, but {} may hide it", by.words()),
            Cause::UnknownSource { own, possible } => text!(
                "echoes from {:address} pass, but Open vSwitch may send from {:address}",
                own,
                possible
            ),
            Cause::Other => "no answer".into(),
        }
    }

    /// Returns the possible causes that remain, the most likely first.
    pub fn advice(self) -> Vec<Advice> {
        match self {
            Cause::NoTunnel { .. } => vec![Advice::NoTunnel],
            Cause::OutdatedKey { .. } | Cause::ReplyKeys { .. } => {
                vec![Advice::Keys, Advice::StaleFlows]
            }
            Cause::ReplySource { .. }
            | Cause::UnknownSource { .. }
            | Cause::OtherSource {
                host_answers: true, ..
            } => vec![Advice::Source],
            Cause::OtherSource { .. } => vec![Advice::Source, Advice::SilentHost],
            Cause::ReplyPort { .. } | Cause::PortsDiffer { .. } => vec![Advice::UdpPort],
            Cause::NotSent {
                is_behind_nat: true,
                ..
            } => vec![Advice::Nat],
            Cause::WrongChecksum => vec![Advice::Checksum],
            Cause::SilentPort => vec![Advice::SilentPort, Advice::StaleFlows],
            Cause::SilentTunnel { udp_port } => {
                vec![Advice::SilentTunnel(udp_port), Advice::StaleFlows]
            }
            Cause::SilentHost { udp_port } => vec![
                Advice::SilentHost,
                Advice::SilentTunnel(udp_port),
                Advice::StaleFlows,
            ],
            Cause::NotSent { .. } | Cause::Hidden { .. } | Cause::Other => Vec::new(),
        }
    }
}
