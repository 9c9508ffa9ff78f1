//! Causes of lost packets that a zone's databases show, and their findings.

use ic_view::finding::{Issue, key_of, printable, tool_argument};
use ic_view::format::broken_paths;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Platform, Subject};

pub(crate) const EVIDENCE: &str = "This was found in the zone's own databases.";

/// The kinds of findings from the zones. They are in no metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A port or a chassis inside a zone has the name or the address of one of another zone, or a switch has the
    /// name of a transit switch.
    Collision,
    /// A zone has more switches and routers than `ovn-northd` has tunnel keys.
    OutOfKeys,
    /// A zone's copy of a transit switch or router lacks the tunnel key that the other zones use.
    MissingKey,
    /// No tunnel leads to a zone's port. The server has a finding for it, which takes the place of this one.
    NoGateway,
    /// A zone does not advertise a subnet that needs a route.
    NotAdvertised,
    /// An option keeps a zone from learning a route.
    NotLearned,
    /// A zone's databases and the interconnection databases differ without a reason.
    OutOfSync,
    /// A router has no route, or one that leads elsewhere.
    WrongRoute,
    /// `ovn-trace` shows that a packet is dropped or diverted.
    PacketLost,
    /// A tag rule keeps a router from learning a route. That is what such rules are for, so it is no finding.
    Filtered,
    /// A router has overlapping routes with different tags. It confirms a warning of the server.
    TagOverlap,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Collision => "zone_collision",
            Kind::OutOfKeys => "zone_out_of_keys",
            Kind::MissingKey => "tunnel_key_missing",
            Kind::NoGateway => "no_gateway",
            Kind::NotAdvertised => "subnet_not_advertised",
            Kind::NotLearned | Kind::Filtered => "route_not_learned",
            Kind::OutOfSync => "zone_out_of_sync",
            Kind::WrongRoute => "wrong_route",
            Kind::PacketLost => "packet_lost",
            Kind::TagOverlap => "subnet_overlap",
        }
    }

    /// Returns whether a sound zone shows such a fault while it applies a change.
    pub fn may_pass(self) -> bool {
        matches!(self, Kind::MissingKey | Kind::NoGateway | Kind::OutOfSync)
    }
}

/// Which packets a fault may be limited to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All that take the path.
    Path,
    /// Only the packets of certain pods. Other pods must be tried before the path counts as broken.
    Pods,
    /// Those that an ACL selects: certain pods or protocols, or a private subnet.
    Acl,
}

/// How many of several equal-cost paths are broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathCount {
    pub broken: usize,
    pub all: usize,
}

/// Why packets are lost in a zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub kind: Kind,
    /// The zone where it is, and then other zones that are part of the cause.
    pub zones: Vec<String>,
    /// What is wrong in the zone, as a part of a sentence.
    pub what: Text,
    pub remedy: Text,
    /// The arguments of `ovn-nbctl` that show it, or that mend it where the rows show that this does no harm.
    pub nbctl: Option<String>,
    pub scope: Scope,
    /// The kinds of the server's findings about the zone that are only symptoms of it, and whose advice would mislead.
    pub symptoms: &'static [FindingKind],
    /// `None` if there is only one path, or if no echo has met the fault.
    pub paths: Option<PathCount>,
}

impl Fault {
    pub fn new(kind: Kind, zone: &str, what: Text, remedy: Text) -> Fault {
        Fault {
            kind,
            zones: vec![zone.to_owned()],
            what,
            remedy,
            nbctl: None,
            scope: Scope::Path,
            symptoms: &[],
            paths: None,
        }
    }

    pub fn out_of_sync(zone: &str, what: Text) -> Fault {
        let remedy = text!(
            "Check that the `ovn-ic` of {:name} is running and can reach the zone's own databases, and check its log for errors.",
            zone
        );
        Fault::new(Kind::OutOfSync, zone, what, remedy)
    }

    /// Adds the command of `ovn-nbctl` that lists something of a router or a switch.
    pub fn listed_by(self, command: &str, name: &str) -> Fault {
        let nbctl = Some(format!("{command} {}", tool_argument(name)));
        Fault { nbctl, ..self }
    }

    pub fn zone(&self) -> &str {
        self.zones.first().map_or("", String::as_str)
    }

    pub fn commands(&self, platform: Platform) -> Vec<Command> {
        let commands = |words| platform.nbctl(self.zone(), |nbctl| format!("{nbctl} {words}"));
        printable(self.nbctl.iter().flat_map(commands).collect())
    }

    /// Returns whether other equal-cost paths are not broken.
    pub fn is_partial(&self) -> bool {
        self.paths.is_some_and(|it| it.broken < it.all)
    }

    /// Returns the sentence that counts the broken paths. `None` if there is only one path.
    pub fn path_count(&self) -> Option<Text> {
        self.paths.map(|it| broken_paths(it.broken, it.all).into())
    }

    /// Returns the issue of this fault, which stands for all others of its kind and zone.
    pub fn into_issue(self, others: &[Fault], platform: Platform) -> Option<Issue> {
        let kind: FindingKind = serde_json::from_value(self.kind.name().into()).ok()?;
        let key = key_of(&self.kind.name().replace('_', "-"), self.zone());
        let mut what = text!("In {:name}, {}", self.zone(), self.what);
        if !others.is_empty() {
            what = text!("{} (and {} more of this kind)", what, others.len());
        }
        let mut issue = Issue::critical(kind, key, what, self.remedy.clone());
        issue.evidence = EVIDENCE.into();
        issue.commands = self.commands(platform);
        // The terminal shows no effect, and an acceptance must not depend on the count.
        if let Some(count) = self.path_count() {
            issue.remedy = text!("{} {}", count, issue.remedy);
        }
        issue.details = others.iter().map(|it| it.what.to_string()).collect();
        issue.subjects = self.zones.into_iter().map(Subject::Zone).collect();
        Some(issue)
    }
}
