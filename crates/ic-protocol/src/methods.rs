//! The program's own JSON-RPC methods and their replies. `docs/dev/methods.md` describes them.

use std::net::IpAddr;

use ic_view::text::Text;
use ic_view::view::Trace;
use serde::{Deserialize, Serialize};
/// Returns the view, or the part of it that `[PART]` names: see [`ViewPart`].
pub const INTERCONNECTION: &str = "ovn_ic_db.interconnection";
/// Returns the events, or with `[{"after": NUMBER}]` those with higher numbers.
pub const EVENTS: &str = "ovn_ic_db.events";
/// Returns this server's report, for the other members.
pub const REPORT: &str = "ovn_ic_db.report";
/// Tells a standalone server that the caller's cluster expects a member at its address.
pub const EXPECTED: &str = "ovn_ic_db.expected";
/// Adds an event with a text, for commands of operators.
pub const RECORD: &str = "ovn_ic_db.record";
/// Takes `[[PORT, ...]]`, the ports that a restore has brought back.
pub const RESTORED_PORTS: &str = "ovn_ic_db.restored_ports";
/// Returns the paths between `[{"from": END, "to": END}]`, as a [`TraceReply`]. `"switch"` is optional.
pub const TRACE: &str = "ovn_ic_db.trace";
/// Takes `[PUBLICATION]` from a gateway, and returns a `Receipt`. With `[]`, it only says whether the caller may publish.
pub const PUBLISH: &str = "ovn_ic_db.publish";
/// Returns a `Batch` of the publications that follow `[{"after": NUMBER}]`, for the other members.
pub const PUBLICATIONS: &str = "ovn_ic_db.publications";
/// Returns the `TunnelMemory`, for a member that has been away.
pub const TUNNEL_MEMORY: &str = "ovn_ic_db.tunnel_memory";
/// Returns the `PortMtus`, which tell a gateway how large the packets to each other one can be.
pub const PORT_MTUS: &str = "ovn_ic_db.port_mtus";

/// Returns the `GuardClients`.
pub const GUARD: &str = "ovn_ic_db.guard";

/// Returns an [`AccessReport`] about the database of the port.
pub const ACCESS: &str = "ovn_ic_db.access";

/// The JSON-RPC method that returns the `StartupSettings`.
pub const SETTINGS: &str = "ovn_ic_db.settings";

/// How the error begins that a server replies with in the place of a view that has stopped.
pub const VIEW_STOPPED_PREFIX: &str = "the view stopped";

/// The words with which a server rejects parameters that it does not know, as 0.12.0 does a switch.
pub const UNKNOWN_PARAMETERS: &str = "request params must be";

/// The parameter of [`INTERCONNECTION`]. The default is the whole view. 0.12.0 knows only `zone`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ViewPart {
    /// The zone that is to have all its subnets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The transit switch that the view is limited to. It excludes `zone`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switch: Option<String>,
    /// The excerpt to return. `None` if nothing is to be left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<ExcerptKind>,
    /// Whether the result is to be [packed](crate::compression::pack). [`EVENTS`] and [`TRACE`] take this too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub gzip: bool,
}

/// What a command needs an excerpt of the view for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExcerptKind {
    /// To tell which server has the best view, or to show the members.
    Choice,
    /// To look up the name of a zone or switch.
    Names,
    /// The screen of `status`.
    Status,
    /// The screen of `doctor`.
    Doctor,
}

impl From<ExcerptKind> for ViewPart {
    fn from(kind: ExcerptKind) -> ViewPart {
        ViewPart {
            excerpt: Some(kind),
            ..ViewPart::default()
        }
    }
}

/// Maximum length of a recorded text, in characters. A longer one is rejected.
pub const MAX_TEXT: usize = 200;

/// The result of [`TRACE`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum TraceReply {
    /// An end is not an address, a subnet or the name of a zone.
    Invalid {
        /// A sentence that says so.
        invalid: Text,
    },
    /// The paths, or why there are none.
    Trace(Box<Trace>),
}

/// What a client is by the stored rules, in any mode.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Caller {
    /// Its address, or `None` on the Unix socket.
    pub address: Option<IpAddr>,
    /// The common name of its certificate.
    pub certificate: Option<String>,
    /// Whether it may do everything.
    pub operator: bool,
    /// Whether it may read everything, and change nothing.
    pub reader: bool,
    /// Whether it is on a node of the cluster, and so may read.
    pub member: bool,
    /// The zones whose rights it has.
    pub zones: Vec<String>,
    /// Whether the withheld routes of other zones are hidden from it.
    pub filtered: bool,
}

/// What a command has to know before it relies on its connection, or enforces the rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessReport {
    pub caller: Caller,
    /// See `Guard::members_without_guard`.
    pub members_without_guard: Vec<String>,
    /// See `Guard::unlisted_member_sources`.
    pub unlisted_member_sources: Vec<IpAddr>,
}

impl From<Result<Trace, Text>> for TraceReply {
    fn from(result: Result<Trace, Text>) -> TraceReply {
        match result {
            Ok(trace) => TraceReply::Trace(Box::new(trace)),
            Err(invalid) => TraceReply::Invalid { invalid },
        }
    }
}
