//! Merges what the zones show into the server's view, so that each cause has one finding.

use std::collections::{BTreeMap, HashSet};

use ic_view::acceptance::StoredAcceptance;
use ic_view::finding::MAX_SENTENCES;
use ic_view::text::{Text, text};
use ic_view::view::{Check, Finding, FindingKind, Severity, Subject, View};

use crate::Evidence;
use crate::fault::{EVIDENCE, Fault, Kind};
use crate::tag_overlaps::TagOverlap;

/// The result of comparing the zones with the interconnection.
#[derive(Debug, Default)]
pub struct Examination {
    /// Whether each database was read, and each run of `ovn-trace` has succeeded. The notes have the errors.
    pub is_complete: bool,
    /// The commands that repeat the examination in the zones that need their own `ovn-trace`.
    pub further: Vec<Check>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) tag_overlaps: Vec<TagOverlap>,
    /// The zones that answer the echoes of all their neighbors.
    pub(crate) reached_zones: HashSet<String>,
    pub(crate) checks: Vec<Text>,
    pub(crate) notes: Vec<Text>,
}

impl Examination {
    /// Adds the findings, checks and notes to a view. Acceptances hold for them as for those of the server.
    pub fn add_to(mut self, view: &mut View, evidence: &Evidence) {
        self.end_no_subnet(view);
        self.remove_symptoms(view);
        self.settle_tag_overlaps(view, evidence);
        let mut groups: BTreeMap<(String, Kind), Vec<Fault>> = BTreeMap::new();
        let mut seen = HashSet::new();
        for fault in self.faults {
            if seen.insert((fault.zone().to_owned(), fault.what.to_string())) {
                groups
                    .entry((fault.zone().to_owned(), fault.kind))
                    .or_default()
                    .push(fault);
            }
        }
        // The causes come first, as the server's findings do.
        let mut groups: Vec<_> = groups.values().filter_map(|it| it.split_first()).collect();
        groups.retain(|(first, _)| !confirm(view, evidence, first));
        groups.sort_by_key(|(first, _)| first.kind);
        for (first, others) in groups {
            if let Some(issue) = first
                .clone()
                .into_issue(others, evidence.platform(first.zone()))
            {
                add(view, evidence, issue.into_finding(view.time));
            }
        }
        view.findings.sort_by_key(|it| it.severity);
        for (finding, number) in view.findings.iter_mut().zip(1..) {
            finding.number = number;
        }
        view.checks.extend(self.checks);
        view.notes.extend(self.notes);
    }

    /// Removes the findings and faults that another fault explains. The commands of `no_port`, for example, would give
    /// a zone a second port, after which the server could no longer see that anything is wrong.
    fn remove_symptoms(&mut self, view: &mut View) {
        let mut symptoms: HashSet<(String, FindingKind)> = HashSet::new();
        for fault in &self.faults {
            let kinds = fault.symptoms.iter();
            symptoms.extend(kinds.map(|kind| (fault.zone().to_owned(), *kind)));
        }
        let is_symptom = |zone: &str, kind| symptoms.contains(&(zone.to_owned(), kind));
        for findings in [&mut view.findings, &mut view.pending] {
            findings.retain_mut(|finding| {
                let kind = finding.kind;
                finding
                    .commands
                    .retain(|command| !is_symptom(&command.at, kind));
                let mut zones = finding.subjects.iter().filter_map(Subject::zone).peekable();
                zones.peek().is_none() || !zones.all(|zone| is_symptom(zone, kind))
            });
        }
        self.faults.retain(|fault| {
            fault.kind != Kind::NoGateway || !is_symptom(fault.zone(), FindingKind::NoPort)
        });
    }

    /// Confirms or clears the server's warnings about overlaps between tags. One stays if an unread zone may learn both.
    fn settle_tag_overlaps(&mut self, view: &mut View, evidence: &Evidence) {
        let overlaps = &self.tag_overlaps;
        let proof = |finding: &Finding| overlaps.iter().find(|overlap| overlap.is_part_of(finding));
        let mut confirmed = Vec::new();
        for acceptance in &mut view.accepted {
            confirmed.extend(
                acceptance
                    .finding
                    .take_if(|it| it.is_overlap_of_tags() && proof(it).is_some()),
            );
        }
        for findings in [&mut view.findings, &mut view.pending] {
            findings.retain(|finding| {
                if !finding.is_overlap_of_tags() {
                    return true;
                }
                if proof(finding).is_some() {
                    confirmed.push(finding.clone());
                    return false;
                }
                let unread = evidence.unread_learner(finding);
                // Without the interconnection's rows, no zone was looked into.
                let is_cleared = unread.is_none() && !evidence.zones.is_empty();
                if is_cleared {
                    self.checks.push(text!(
                        "{}, but with different tags, and no router has both.",
                        finding.what
                    ));
                }
                self.notes.extend(unread.map(|zone| {
                    text!(
                        "{}. To see whether the tags keep them apart, read {:name} too.",
                        finding.what,
                        zone
                    )
                }));
                !is_cleared
            });
        }
        for finding in confirmed {
            if let Some(overlap) = proof(&finding) {
                add(view, evidence, overlap.confirm(finding, evidence));
            }
        }
        let within_zone = overlaps.iter().find(|overlap| !overlap.is_between_zones());
        self.notes.extend(within_zone.map(|overlap| {
            text!(
                "{} Unless both lead to the same network, traffic reaches the wrong tenant.",
                overlap.text()
            )
        }));
    }

    /// Removes the findings about zones that advertise nothing, and are reached all the same.
    fn end_no_subnet(&mut self, view: &mut View) {
        let is_ended = |finding: &mut Finding| {
            let mut zones = finding.subjects.iter().filter_map(Subject::zone).peekable();
            finding.kind == FindingKind::NoSubnet
                && zones.peek().is_some()
                && zones.all(|it| self.reached_zones.contains(it))
        };
        for findings in [&mut view.findings, &mut view.pending] {
            let ended = findings.extract_if(.., is_ended);
            self.checks
                .extend(ended.map(|it| text!("{}, but the static routes work.", it.what)));
        }
    }
}

/// Returns whether the server has a finding for the same cause as a fault. If that is still pending, it counts from now
/// on, as the zones show that packets are lost.
fn confirm(view: &mut View, evidence: &Evidence, fault: &Fault) -> bool {
    use FindingKind::{NoGateway, NoPort, NoSubnet, NoSwitch, SwitchDeleted};
    let kinds: &[FindingKind] = match fault.kind {
        Kind::NoGateway => &[NoGateway, NoPort, NoSwitch, SwitchDeleted],
        Kind::NotAdvertised => &[NoSubnet],
        _ => return false,
    };
    let is_same = |it: &Finding| {
        kinds.contains(&it.kind) && it.severity == Severity::Critical && it.is_about(fault.zone())
    };
    let pending: Vec<Finding> = view.pending.extract_if(.., |it| is_same(it)).collect();
    for finding in pending {
        add(view, evidence, finding);
    }
    let Some(finding) = view.findings.iter_mut().find(|it| is_same(it)) else {
        return view.accepted_findings().any(is_same);
    };
    // The server can only list the possible reasons.
    if fault.kind == Kind::NotAdvertised {
        let reason: Text = text!("In {:name}, {}.", fault.zone(), fault.what);
        if finding.remedy.sentences() < MAX_SENTENCES {
            finding.remedy = text!("{} {}", reason, finding.remedy);
        } else {
            view.notes.push(reason);
        }
    }
    true
}

/// Returns whether only a look into the zones shows a finding, so that a server cannot tell when it is over.
pub fn is_from_zones(finding: &Finding) -> bool {
    finding.evidence.to_string() == EVIDENCE
}

fn add(view: &mut View, evidence: &Evidence, finding: Finding) {
    let mut stored = evidence.interconnection.acceptances.iter();
    let is_accepted = stored.any(|(key, value)| {
        let stored = || StoredAcceptance::from_value(value);
        *key == finding.key && stored().covers(&finding) && !stored().has_expired(view.time)
    });
    match view
        .accepted
        .iter_mut()
        .find(|it| is_accepted && it.key == finding.key)
    {
        Some(acceptance) => acceptance.finding = Some(finding),
        None => view.findings.push(finding),
    }
}
