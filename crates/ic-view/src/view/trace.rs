//! The paths between two addresses, subnets or zones.

use serde::{Deserialize, Serialize};

use super::{Command, Finding, FindingKind, PathState, Severity, SourceRouter, Timestamp};
use crate::text::{Span, Text, text};

/// Whether there is a path.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Each link that the rows show is there, in both directions.
    Path,
    /// A link is missing.
    NoPath,
    /// The rows cannot show it. An answer that only a later version knows is read as this one.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The paths between two ends, there and back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trace {
    /// When it was made.
    pub time: Timestamp,
    /// The ends, as they were understood.
    pub from: String,
    pub to: String,
    /// The transit switch that has selected the source's router. `None` if none was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switch: Option<String>,
    /// The first routers that the source can be behind. Empty if there is only one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routers: Vec<SourceRouter>,
    /// The number of these routers, listed or not. 0 if there is only one.
    pub router_count: usize,
    pub answer: Answer,
    /// Whether the answer is [`Answer::Path`]. The manual shows it to scripts.
    pub has_path: bool,
    /// The result, as a sentence.
    pub text: Text,
    /// The way there. Unless a link of it is missing, also the way back from each zone that it leads to.
    pub ways: Vec<Way>,
    /// What a look into the zones adds, and which of them were left out.
    pub notes: Vec<Text>,
    /// The key of the finding about the missing link. `None` if there is none.
    pub finding: Option<String>,
    /// What to do about the missing link. Empty if nothing is known to help.
    pub remedy: Text,
    pub commands: Vec<Command>,
    /// With a path: the commands that show what the rows cannot.
    pub checks: Vec<Check>,
}

impl Trace {
    /// Sets the answer, and the sentence that gives it.
    pub fn conclude(&mut self, answer: Answer, text: Text) {
        (self.answer, self.has_path, self.text) = (answer, answer == Answer::Path, text);
        self.checks.retain(|_| self.has_path);
    }

    /// Records the selected switch, and adds it to the commands that repeat the trace.
    pub fn select(&mut self, switch: Option<String>) {
        if let Some(switch) = &switch {
            let commands = self.commands.iter_mut().map(|command| &mut command.line);
            for line in commands.chain(self.checks.iter_mut().map(|check| &mut check.line)) {
                crate::unseen::add_switch(line, switch);
            }
        }
        self.switch = switch;
    }

    /// Returns the sentence that counts the routers that are not listed. `None` if there are none.
    pub fn unlisted_routers(&self) -> Option<Text> {
        match self.router_count.saturating_sub(self.routers.len()) {
            0 => None,
            1 => Some("1 more router is not listed.".into()),
            count => Some(text!("{} more routers are not listed.", count)),
        }
    }

    /// Concludes that the answer is unknown. The reason is the second half of a sentence.
    pub fn conclude_unknown(&mut self, reason: &Text) {
        let text = text!(
            "The databases do not show whether there is a path from {:name} to {:name}: {}.",
            self.from,
            self.to,
            reason
        );
        self.conclude(Answer::Unknown, text);
    }

    /// Returns whether a tunnel on the way was measured as dead.
    pub fn has_dead_tunnel(&self) -> bool {
        let mut legs = self.ways.iter().flat_map(|way| &way.legs);
        legs.any(|leg| leg.tunnel_state == Some(PathState::Down))
    }

    /// Returns a critical finding after which the rows of a zone on the way may differ from what the zone does.
    pub fn unreliable_rows<'a>(&self, findings: &'a [Finding]) -> Option<&'a Finding> {
        use FindingKind::{
            OvnIcTooOld, TunnelAddressTwice, WriteLoop, WritesRejected, ZoneSilent, ZoneTwice,
        };
        findings.iter().find(|finding| {
            let legs = self.ways.iter().flat_map(|way| &way.legs);
            let ends = self.ways.iter().flat_map(|way| [&way.from, &way.to]);
            let mut zones = ends.chain(legs.map(|leg| &leg.to));
            let is_unreliable = [
                WritesRejected,
                OvnIcTooOld,
                TunnelAddressTwice,
                ZoneTwice,
                ZoneSilent,
            ]
            .contains(&finding.kind)
                || finding.kind == WriteLoop && self.uses_port_of(finding);
            is_unreliable
                && finding.severity == Severity::Critical
                && zones.any(|zone| finding.is_about(zone))
        })
    }

    /// Returns whether a finding names a port on the way. A route that is rewritten does not affect other routes.
    fn uses_port_of(&self, finding: &Finding) -> bool {
        let legs = self.ways.iter().flat_map(|way| &way.legs);
        let switches = legs
            .flat_map(|leg| &leg.links)
            .filter(|it| it.kind == LinkKind::Switch);
        let mut spans = switches.flat_map(|link| &link.text.0);
        spans.any(|span| matches!(span, Span::Name(_)) && finding.what.0.contains(span))
    }

    /// Takes back a path whose links are all in the rows, if one of these findings makes the rows unreliable.
    pub fn check_against(&mut self, findings: &[Finding]) {
        if let Some(finding) = self.unreliable_rows(findings).filter(|_| self.has_path) {
            self.conclude_unknown(&"a zone on the path has a critical finding".into());
            self.finding = Some(finding.key.clone());
            self.remedy = text!("{}. {}", finding.what, finding.remedy);
            self.commands.clone_from(&finding.commands);
        }
    }
}

/// One direction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Way {
    /// The zone where it begins.
    pub from: String,
    /// The zone or zones that it is to lead to.
    pub to: String,
    /// Legs from the same zone are equal-cost paths. A leg from another zone goes on from a hub.
    pub legs: Vec<Leg>,
    /// Why no route leads further. `None` if one does, or if a leg has a missing link.
    pub missing: Option<Text>,
    /// What else there is to know, as sentences.
    pub notes: Vec<Text>,
}

impl Way {
    /// Returns the word and the zone that stand before a leg. `None` if it is an equal-cost path to the one before.
    pub fn leg_label(&self, place: usize) -> Option<(&'static str, &str)> {
        let Some(before) = place.checked_sub(1).and_then(|it| self.legs.get(it)) else {
            return Some(("To", &self.to));
        };
        let from = &self.legs.get(place)?.from;
        (before.from != *from).then_some(("from", from))
    }
}

/// The way from one zone to the next one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Leg {
    pub from: String,
    pub to: String,
    pub prefix: String,
    pub next_hop: String,
    /// `Route.origin`. `None` for an address on the switch itself.
    pub origin: Option<String>,
    /// Empty for the main one.
    pub route_table: String,
    /// The route's `ic-route-tag`. Empty if it has none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tag: String,
    pub switch: String,
    /// Its links, up to the first one that is missing.
    pub links: Vec<Link>,
    /// What a gateway has last measured of its tunnel. `None` unless a gateway runs `ping --publish`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnel_state: Option<PathState>,
}

impl Leg {
    /// Returns whether one of its links is a tunnel that was measured as dead.
    pub fn is_dead(&self, link: &Link) -> bool {
        link.kind == LinkKind::Tunnel && self.tunnel_state == Some(PathState::Down)
    }
}

/// A link of a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub kind: LinkKind,
    pub is_missing: bool,
    /// What it is, or why it is missing.
    pub text: Text,
    /// Since when it is missing. `None` until that is a finding.
    pub since: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LinkKind {
    Route,
    Switch,
    Tunnel,
    /// What happens inside a zone. Only a command with `--zone` adds it.
    Zone,
}

impl LinkKind {
    pub fn name(self) -> &'static str {
        match self {
            LinkKind::Route => "route",
            LinkKind::Switch => "switch",
            LinkKind::Tunnel => "tunnel",
            LinkKind::Zone => "zone",
        }
    }
}

/// A command that shows what the rows cannot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
    /// The cluster or host where it is typed.
    pub at: String,
    pub line: String,
    /// What it answers.
    pub question: String,
}

impl Check {
    /// The sentence before a list of checks.
    pub const INTRODUCTION: &str = "If packets are lost, check what this command did not cover:";
    /// The word that stands for the addresses of the interconnection's servers.
    pub const SERVER: &str = "IC_DB_HOST";
    /// The flags that stand for the databases of two zones.
    pub const ZONES: &str = "--zone OVN_DB_HOST_1 --zone OVN_DB_HOST_2";

    /// Returns whether the command reads the zones' own databases.
    pub fn is_about_zones(&self) -> bool {
        self.line.contains(Check::ZONES)
    }
}
