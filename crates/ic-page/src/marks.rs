//! Marks the zones, subnets and other items on the page with the numbers of the findings that concern them.

use std::collections::HashMap;

use ic_view::view::{Finding, Severity, Subject, View};
use maud::{Markup, html};

use crate::elements::unmarked;
use crate::zone_words::is_dead_path;

/// Maximum number of findings in the list. Numbers of further ones are shown without a link.
pub const MAX_LISTED: usize = 100;
/// Maximum number of findings that are marked at one place.
const MAX_AT_ONE_PLACE: usize = 5;
/// Maximum length of a finding's key that is used as an address.
const MAX_ANCHOR: usize = 100;

/// Findings by what they are about.
#[derive(Default)]
pub struct FindingBadges<'a> {
    zones: HashMap<&'a str, ZoneMarks<'a>>,
    members: HashMap<&'a str, Vec<&'a Finding>>,
    switches: HashMap<&'a str, Vec<&'a Finding>>,
}

/// Findings about a zone and what belongs to it.
#[derive(Default)]
pub struct ZoneMarks<'a> {
    /// Findings about the zone itself.
    pub own: Vec<&'a Finding>,
    /// Findings about one of its subnets, with the network.
    pub subnets: Vec<(&'a str, &'a Finding)>,
    /// Findings about one of its ports, with the transit switch.
    pub ports: Vec<(&'a str, &'a Finding)>,
}

static NO_MARKS: ZoneMarks<'static> = ZoneMarks {
    own: Vec::new(),
    subnets: Vec::new(),
    ports: Vec::new(),
};

impl<'a> FindingBadges<'a> {
    /// Sorts findings by their subjects. A dead path is marked while its finding is still pending, once for each zone.
    pub fn new(view: &'a View) -> FindingBadges<'a> {
        let mut marks = FindingBadges::default();
        for finding in &view.findings {
            for subject in &finding.subjects {
                marks.add(subject, finding);
            }
        }
        for finding in view.pending.iter().filter(|it| is_dead_path(it)) {
            for zone in finding.subjects.iter().filter_map(Subject::zone) {
                let own = &mut marks.zones.entry(zone).or_default().own;
                if own.last().is_none_or(|it| it.number > 0) {
                    own.push(finding);
                }
            }
        }
        marks
    }

    fn add(&mut self, subject: &'a Subject, finding: &'a Finding) {
        match subject {
            Subject::Zone(zone) => self.zones.entry(zone).or_default().own.push(finding),
            Subject::Subnet { zone, network } => {
                let zone = self.zones.entry(zone).or_default();
                zone.subnets.push((network, finding));
            }
            Subject::Port { zone, switch } => {
                let zone = self.zones.entry(zone).or_default();
                zone.ports.push((switch, finding));
            }
            Subject::Member(host) => self.members.entry(host).or_default().push(finding),
            Subject::Switch(name) => self.switches.entry(name).or_default().push(finding),
        }
    }

    /// Returns the findings about a zone.
    pub fn zone(&self, name: &str) -> &ZoneMarks<'a> {
        self.zones.get(name).unwrap_or(&NO_MARKS)
    }

    /// Returns the findings about a server.
    pub fn member(&self, host: &str) -> &[&'a Finding] {
        self.members.get(host).map_or(&[], Vec::as_slice)
    }

    /// Returns the findings about a transit switch.
    pub fn switch(&self, name: &str) -> &[&'a Finding] {
        self.switches.get(name).map_or(&[], Vec::as_slice)
    }
}

impl<'a> ZoneMarks<'a> {
    /// Returns the findings about one of the zone's subnets.
    pub fn subnet(&self, network: &str) -> Vec<&'a Finding> {
        of_place(&self.subnets, network)
    }

    /// Returns the findings about the zone's port on a transit switch.
    pub fn port(&self, switch: &str) -> Vec<&'a Finding> {
        of_place(&self.ports, switch)
    }

    /// Returns all findings about the zone by their numbers, each of them once.
    pub fn all(&self) -> Vec<&'a Finding> {
        let places = self.subnets.iter().chain(&self.ports);
        let places = places.map(|(_, finding)| *finding);
        let mut all: Vec<&Finding> = self.own.iter().copied().chain(places).collect();
        all.sort_by_key(|finding| finding.number);
        all.dedup_by_key(|finding| finding.number);
        all
    }
}

fn of_place<'a>(marks: &[(&'a str, &'a Finding)], place: &str) -> Vec<&'a Finding> {
    let marks = marks.iter().filter(|(marked, _)| *marked == place);
    marks.map(|(_, finding)| *finding).collect()
}

/// Returns the class of findings of a severity.
pub fn class(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "crit",
        Severity::Warning => "warn",
    }
}

/// Returns a finding's number, which leads to the finding. A pending one has a question mark.
pub fn mark(finding: &Finding) -> Markup {
    let Finding {
        number, severity, ..
    } = finding;
    let class = class(*severity);
    let what = unmarked(&finding.what);
    let label = format!("{} {number}: {what}", severity.name());
    html! {
        @if *number == 0 {
            a.no.pending.(class) href="#pending" aria-label={ "pending: " (what) } { "?" }
        } @else if *number <= MAX_LISTED {
            a.no.(class) href={ "#" (anchor(&finding.key)) } aria-label=(label) { (number) }
        } @else {
            span.no.(class) title=(label) { (number) }
        }
    }
}

/// Returns the numbers of findings, with a space before each.
pub fn marks<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Markup {
    let mut findings = findings.into_iter();
    html! {
        @for finding in findings.by_ref().take(MAX_AT_ONE_PLACE) { " " (mark(finding)) }
        @if findings.next().is_some() { " …" }
    }
}

/// Returns the address of a finding in the page. It stays the same while the finding lasts.
pub fn anchor(key: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:".contains(c);
    if key.len() <= MAX_ANCHOR && key.chars().all(is_plain) {
        return key.to_owned();
    }
    // The kind is at the beginning, and the rest may contain anything.
    let kind = key.chars().take_while(char::is_ascii_lowercase);
    format!(
        "{}-{}",
        kind.collect::<String>(),
        crate::policy::short_hash(key)
    )
}
