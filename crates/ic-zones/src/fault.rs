//! Causes of lost packets that a zone's databases show, and their findings.

use ic_view::finding::{Issue, key_of};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Severity, Subject};
use ovsdb_util::text::shell_word;

/// The kinds of findings from the zones. A server never has them, so they are in no metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A port or a chassis inside a zone has the name or the address of one of another zone.
    Collision,
    /// An option keeps a zone from learning a route.
    NotLearned,
    /// A zone's databases and the interconnection databases differ without a reason.
    OutOfSync,
    /// A router has no route, or one that leads elsewhere.
    WrongRoute,
    /// `ovn-trace` shows that a packet is dropped or diverted.
    PacketLost,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Collision => "zone_collision",
            Kind::NotLearned => "route_not_learned",
            Kind::OutOfSync => "zone_out_of_sync",
            Kind::WrongRoute => "wrong_route",
            Kind::PacketLost => "packet_lost",
        }
    }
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
}

impl Fault {
    pub fn new(kind: Kind, zone: &str, what: Text, remedy: Text) -> Fault {
        Fault {
            kind,
            zones: vec![zone.to_owned()],
            what,
            remedy,
            nbctl: None,
        }
    }

    pub fn out_of_sync(zone: &str, what: Text) -> Fault {
        let remedy = text!(
            "See whether the `ovn-ic` of {:name} runs and reaches the zone's own databases, and whether its log has errors.",
            zone
        );
        Fault::new(Kind::OutOfSync, zone, what, remedy)
    }

    /// Adds the command of `ovn-nbctl` that lists something of a router or a switch.
    pub fn listed_by(self, command: &str, name: &str) -> Fault {
        let nbctl =
            Some(format!("{command} {}", shell_word(name))).filter(|_| !name.starts_with('-'));
        Fault { nbctl, ..self }
    }

    pub fn zone(&self) -> &str {
        self.zones.first().map_or("", String::as_str)
    }

    pub fn commands(&self) -> Vec<Command> {
        let command = |nbctl| Command::new(self.zone(), format!("ovn-nbctl {nbctl}"));
        self.nbctl.iter().map(command).collect()
    }

    /// Returns the issue of this fault, which stands for all others of its kind and zone.
    pub fn into_issue(self, others: &[Fault]) -> Option<Issue> {
        let kind: FindingKind = serde_json::from_value(self.kind.name().into()).ok()?;
        let key = key_of(&self.kind.name().replace('_', "-"), self.zone());
        let mut what = text!("In {:name}, {}", self.zone(), self.what);
        if !others.is_empty() {
            what = text!("{} (and {} more of this kind)", what, others.len());
        }
        let mut issue = Issue::new(kind, Severity::Critical, key, what, self.remedy.clone());
        issue.evidence = "The zone's own databases show it.".into();
        issue.commands = self.commands();
        issue.details = others.iter().map(|it| it.what.to_string()).collect();
        issue.subjects = self.zones.into_iter().map(Subject::Zone).collect();
        Some(issue)
    }
}
