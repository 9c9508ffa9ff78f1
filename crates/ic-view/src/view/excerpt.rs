//! An *excerpt* is a view with only what one command needs, so that its size does not follow the number of zones.
//!
//! Its lists are shortened. Code that may get one must therefore count with [`View::totals`].

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Acceptance, Check, Connection, Finding, Reach, ReachCounts, Switch, View, Zone};

/// What the server has derived from the parts of the view that an excerpt lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Excerpt {
    pub totals: Totals,
    /// Whether zones are held back, or stay away from a database that lacks their data.
    pub misses_zones: bool,
    /// The names of zones and gateways that occur in the texts, and that a terminal has to cut or escape.
    pub names: Vec<String>,
    /// The same for the findings' subjects that occur in the verdict.
    pub verdict_names: Vec<String>,
    /// The numbers of all findings about each listed zone that has some.
    pub finding_numbers: BTreeMap<String, Vec<usize>>,
    /// The checks that `doctor` suggests.
    pub checks: Vec<Check>,
}

/// The lengths of the whole view's lists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Totals {
    pub findings: usize,
    pub pending: usize,
    /// The acceptances that have a finding.
    pub accepted: usize,
    pub zones: usize,
    pub connected_zones: usize,
    /// The zones that are known not to be connected.
    pub gone_zones: usize,
    pub events: usize,
    pub other_gateways: ReachCounts,
    pub silent_publishers: usize,
}

impl View {
    /// Returns the totals of the whole view, even if this is an excerpt.
    pub fn totals(&self) -> Totals {
        if let Some(excerpt) = &self.excerpt {
            return excerpt.totals;
        }
        let mut totals = Totals {
            findings: self.findings.len(),
            pending: self.pending.len(),
            accepted: self.accepted_findings().count(),
            zones: self.zones.len(),
            events: self.events.len(),
            ..Totals::default()
        };
        for zone in &self.zones {
            match zone.connection {
                Connection::Connected { .. } => totals.connected_zones += 1,
                Connection::Gone { .. } => totals.gone_zones += 1,
                Connection::Unknown => {}
            }
        }
        for zone in self.tunnels.iter().flat_map(|tunnels| &tunnels.zones) {
            totals.silent_publishers += zone.silent_publishers.len();
            for gateway in &zone.other_gateways {
                match gateway.state {
                    Reach::CutOff => totals.other_gateways.cut_off += 1,
                    Reach::NotTested => totals.other_gateways.not_tested += 1,
                    Reach::Reachable => totals.other_gateways.reachable += 1,
                }
            }
        }
        totals
    }

    /// Returns what a command needs to choose among the servers: these servers, and the findings about them. All other
    /// excerpts have that too.
    #[must_use]
    pub fn brief(&self) -> View {
        let about_members = |findings: &[Finding]| {
            let findings = findings.iter().filter(|finding| finding.is_about_member());
            findings.cloned().collect()
        };
        let is_about_member = |acceptance: &&Acceptance| {
            let finding = acceptance.finding.as_ref();
            finding.is_some_and(Finding::is_about_member)
        };
        let accepted = self.accepted.iter().filter(is_about_member);
        View {
            server: self.server.clone(),
            server_addresses: self.server_addresses.clone(),
            time: self.time,
            verdict: self.verdict.clone(),
            databases: self.databases.clone(),
            members: self.members.clone(),
            not_joined: self.not_joined.clone(),
            findings: about_members(&self.findings),
            pending: about_members(&self.pending),
            accepted: accepted.cloned().collect(),
            selection: self.selection.clone(),
            excerpt: Some(Excerpt {
                totals: self.totals(),
                misses_zones: self.misses_zones(),
                ..Excerpt::default()
            }),
            ..View::default()
        }
    }

    /// Returns the excerpt with the names of all zones and switches.
    #[must_use]
    pub fn names(&self) -> View {
        let zones = self.zones.iter().map(|zone| Zone {
            name: zone.name.clone(),
            ..Zone::default()
        });
        let switches = self.switches.iter().map(|switch| Switch {
            name: switch.name.clone(),
            ..Switch::default()
        });
        View {
            zones: zones.map(Arc::new).collect(),
            switches: switches.collect(),
            ..self.brief()
        }
    }
}
