//! Limits a view to one transit switch, which is how operators look at one tenant.
//!
//! The findings keep their keys and numbers, so that `doctor` and `doctor accept` mean the same ones.

use std::collections::HashSet;
use std::sync::Arc;

use ic_paths::analysis::Analysis;
use ic_paths::selection::find_part;
use ic_view::finding::{Issue, printable};
use ic_view::text::{Span, text};
use ic_view::view::{Event, Finding, FindingKind, Selection, Subject, Tunnels, View};

use crate::sessions::zone_list::with_subnets;
use crate::verdict::tracker::Tracker;
use crate::verdict::{reservations, sentence};

/// Returns a view with only the zones, ports, subnets and tunnels of a switch. It keeps the findings about these, about
/// those zones' connections, and about the servers. `tunnels` returns the paths over a switch.
pub fn select(
    mut view: View,
    analysis: &mut Analysis,
    typed: &str,
    tunnels: impl FnOnce(&str) -> Option<Tunnels>,
) -> View {
    let issues = analysis.issues();
    let (switch, unknown) = match analysis.find_switch(typed) {
        Ok(switch) => (switch, None),
        // The zones still have such a switch, and its finding is what the user needs to see.
        Err(_) if is_lost(&view, typed) => (typed, None),
        Err(why) => (typed, Some(why)),
    };
    let all_zones = std::mem::take(&mut view.zones);
    let zones = all_zones.iter().filter_map(|zone| {
        let mut own = with_subnets(zone, analysis.zone_on(&zone.name, switch)?);
        for writer in &mut own.writers {
            writer.ports.retain(|port| port.switch == switch);
            writer
                .subnets
                .retain(|network| own.subnets.iter().any(|subnet| subnet.network == *network));
        }
        Some(Arc::new(own))
    });
    view.zones = zones.collect();
    view.switches.retain(|other| other.name == switch);
    view.tunnels = tunnels(switch).map(Arc::new);
    // These sentences of `doctor` speak of all switches.
    (view.checks, view.notes) = Default::default();

    let names: HashSet<String> = view.zones.iter().map(|zone| zone.name.clone()).collect();
    if let Some(guard) = &mut view.guard {
        guard.zones.retain(|zone| names.contains(&zone.name));
    }
    let mut filter = FindingFilter {
        analysis,
        issues: &issues,
        switch,
        zones: &names,
        own_issues: None,
    };
    let count = view.findings.len();
    view.findings.retain_mut(|finding| filter.keep(finding));
    view.pending.retain_mut(|finding| filter.keep(finding));
    view.accepted.retain_mut(|acceptance| {
        acceptance
            .finding
            .as_mut()
            .is_some_and(|finding| filter.keep(finding))
    });
    keep_own_events(&mut view, switch, |name| {
        analysis.zone_id(name).is_some() || analysis.has_switch(name)
    });
    view.selection = Some(Selection {
        switch: switch.to_owned(),
        unknown,
        other_findings: count - view.findings.len(),
    });
    with_verdict(view, analysis, &issues, switch)
}

fn is_lost(view: &View, switch: &str) -> bool {
    let mut subjects = view
        .findings
        .iter()
        .chain(&view.pending)
        .flat_map(|finding| &finding.subjects);
    view.missing_switches.iter().any(|name| name == switch)
        || subjects.any(|subject| matches!(subject, Subject::Switch(name) if name == switch))
}

/// Decides which findings concern a switch.
struct FindingFilter<'a> {
    analysis: &'a Analysis,
    /// The present issues of all rows.
    issues: &'a [Issue],
    switch: &'a str,
    /// The zones on the switch.
    zones: &'a HashSet<String>,
    /// See [`Analysis::issues_on`]. `None` until they are needed.
    own_issues: Option<Vec<Issue>>,
}

impl FindingFilter<'_> {
    /// Returns whether a finding concerns the switch, and leaves the other switches out of its texts.
    fn keep(&mut self, finding: &mut Finding) -> bool {
        // A server of 0.12.0 does not name the switches.
        if finding.switches.is_empty()
            && let Some(issue) = self.issues.iter().find(|issue| issue.key == finding.key)
        {
            finding.switches.clone_from(&issue.switches);
        }
        if finding.switches.is_empty() {
            return self.has_subject(finding);
        }
        let is_shared = finding.switches.len() > 1;
        finding.switches.retain(|switch| switch == self.switch);
        if is_shared && !finding.switches.is_empty() && !finding.kind.is_about_tunnels() {
            self.reword(finding);
        }
        !finding.switches.is_empty()
    }

    fn has_subject(&self, finding: &Finding) -> bool {
        let is_own = |subject: &Subject| match subject {
            Subject::Member(_) => true,
            Subject::Switch(switch) | Subject::Port { switch, .. } => switch == self.switch,
            Subject::Zone(zone) | Subject::Subnet { zone, .. } => {
                self.zones.contains(zone) && finding.kind != FindingKind::SwitchDeleted
            }
        };
        // A held zone gets no change of any switch.
        finding.kind == FindingKind::EmptyDatabase
            || finding.subjects.is_empty()
            || finding.subjects.iter().any(is_own)
    }

    /// A zone has one finding for all its ports with the same fault, which names the first, perhaps another tenant's.
    fn reword(&mut self, finding: &mut Finding) {
        let issues = self
            .own_issues
            .get_or_insert_with(|| self.analysis.issues_on(self.switch));
        if let Some(issue) =
            find_part(issues, &finding.key, finding.kind, &finding.subjects).cloned()
        {
            (finding.what, finding.remedy) = (issue.what, issue.remedy);
            (finding.effect, finding.evidence) = (issue.effect, issue.evidence);
            (finding.subjects, finding.commands) = (issue.subjects, printable(issue.commands));
            finding.severity = issue.severity;
        }
    }
}

/// Keeps the events that name nothing but the switch, what is on it, and the servers.
fn keep_own_events(view: &mut View, switch: &str, is_zone_or_switch: impl Fn(&str) -> bool) {
    let mut own = HashSet::from([switch]);
    for zone in &view.zones {
        own.insert(&zone.name);
        own.extend(zone.ports.iter().map(|port| port.name.as_str()));
        own.extend(zone.subnets.iter().map(|subnet| subnet.network.as_str()));
        own.extend(
            zone.gateways
                .iter()
                .flat_map(|gateway| [&*gateway.host, &*gateway.chassis]),
        );
    }
    own.extend(view.members.iter().map(|member| member.host.as_str()));
    let is_own = |event: &Event| {
        let is_other = |span: &Span| match span {
            Span::Name(name) => !own.contains(name.as_str()),
            Span::Address(address) => address.contains('/') && !own.contains(address.as_str()),
            Span::Plain(_) | Span::Code(_) => false,
        };
        if !is_zone_or_switch(&event.subject) {
            return !event.what.0.iter().any(|span| matches!(span, Span::Name(name) if is_zone_or_switch(name) && is_other(span)));
        }
        own.contains(event.subject.as_str()) && !event.what.0.iter().any(is_other)
    };
    view.events.retain(is_own);
}

/// Gives the view the verdict of what it still shows. That of a server that does not serve holds for each switch.
fn with_verdict(mut view: View, analysis: &Analysis, issues: &[Issue], switch: &str) -> View {
    if !view.is_served() {
        return view;
    }
    let own = issues
        .iter()
        .filter(|issue| issue.switches.iter().any(|name| name == switch));
    let kept = view.pending.iter().chain(view.accepted_findings());
    let of_rows = kept.filter(|finding| issues.iter().any(|issue| issue.key == finding.key));
    let severity = own
        .map(|issue| issue.severity)
        .chain(of_rows.map(|finding| finding.severity))
        .min();
    view.verdict = sentence::verdict(
        view.time,
        &view.server,
        &view.databases,
        &view.members,
        view.zones.iter().map(AsRef::as_ref),
        analysis.reach_on(switch, severity),
        &Tracker::of(view.findings.clone()),
    );
    if view.zones.is_empty() {
        view.verdict.text = text!("No zone has a port on {:name}.", switch);
    }
    reservations::qualify_verdict(view)
}
