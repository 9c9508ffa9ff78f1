//! Shortens a view to what a screen shows. Servers do that for the commands, which then print the same screen from the
//! excerpt as from the whole view.
//!
//! Each excerpt keeps all findings about servers, as [`View::brief`] does, because the choice of the server needs them.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use ic_view::text::Text;
use ic_view::tunnel_wording::{self, MAX_NAMES, directions};
use ic_view::unseen;
use ic_view::view::{
    Acceptance, Excerpt, Finding, Gateway, GuardView, OtherGateway, Port, Reach, Subject, Tunnels,
    View, Zone, ZoneTunnels,
};

use crate::names::{name_of, names_in, replaced_in, verdict_names};
use crate::status::{MAX_ACCEPTED, MAX_FINDINGS, MAX_PENDING, listed_zones};
use crate::tunnels::failing_pairs;
use crate::zones::finding_numbers;

/// Returns the excerpt for [`crate::status()`].
pub fn for_status(view: &View) -> View {
    let first = |findings: &[Finding], limit: usize| {
        let findings = findings.iter().enumerate();
        let kept =
            findings.filter(|(position, finding)| *position < limit || finding.is_about_member());
        kept.map(|(_, finding)| without_details(finding)).collect()
    };
    let mut accepted = Vec::new();
    for acceptance in &view.accepted {
        if let Some(finding) = &acceptance.finding
            && (accepted.len() < MAX_ACCEPTED || finding.is_about_member())
        {
            accepted.push(shown_acceptance(acceptance));
        }
    }
    let numbers = finding_numbers(view);
    let zones = listed_zones(view, &numbers);
    let mut part = View {
        findings: first(&view.findings, MAX_FINDINGS),
        pending: first(&view.pending, MAX_PENDING),
        accepted,
        zones: zones.iter().map(|zone| Arc::new(table_row(zone))).collect(),
        tunnels: view.tunnels.as_deref().map(failing_tunnels).map(Arc::new),
        ..view.brief()
    };

    let mut texts = vec![view.verdict.text.clone()];
    if let Some(tunnels) = &part.tunnels {
        texts.push(tunnels.text.clone());
        texts.extend(failing_pairs(tunnels).iter().map(tunnel_wording::note));
    }
    let names = replaced_in(names_in(view), texts.iter().chain(texts_of_findings(&part)));
    let excerpt = part.excerpt.get_or_insert_default();
    excerpt.names = Vec::from_iter(names);
    excerpt.verdict_names = Vec::from_iter(replaced_in(verdict_names(view), [&view.verdict.text]));
    excerpt.finding_numbers =
        BTreeMap::from_iter(zones.iter().filter_map(|zone| {
            Some((zone.name.clone(), numbers.get(zone.name.as_str())?.clone()))
        }));
    part
}

/// Returns the excerpt for [`crate::doctor()`], with the checks of [`unseen`]. It has all findings.
pub fn for_doctor(view: &View) -> View {
    let all = |findings: &[Finding]| findings.iter().cloned().map(shown_finding).collect();
    let mut part = View {
        findings: all(&view.findings),
        pending: all(&view.pending),
        accepted: view.accepted.iter().map(shown_acceptance).collect(),
        checks: view.checks.clone(),
        notes: view.notes.clone(),
        guard: view.guard.as_ref().map(|guard| GuardView {
            mode: guard.mode,
            ..GuardView::default()
        }),
        ..view.brief()
    };
    let mut checks = unseen::checks(view);
    unseen::add_key_flags(&mut checks, view.guard.as_ref(), &view.zones);
    part.excerpt = Some(Excerpt {
        names: Vec::from_iter(replaced_in(names_in(view), texts_of_findings(&part))),
        checks,
        ..part.excerpt.take().unwrap_or_default()
    });
    part
}

/// Returns the texts in which the names of all zones and gateways are looked for.
fn texts_of_findings(view: &View) -> impl Iterator<Item = &Text> {
    let findings = view.findings.iter().chain(&view.pending);
    let findings = findings.chain(view.accepted_findings());
    findings.flat_map(|finding| [&finding.what, &finding.evidence, &finding.effect])
}

/// Leaves out what no screen shows of a finding. Its subjects can be all zones.
fn shown_finding(mut finding: Finding) -> Finding {
    let texts = [
        &finding.what,
        &finding.remedy,
        &finding.evidence,
        &finding.effect,
    ];
    let names = replaced_in(finding.subjects.iter().map(name_of), texts);
    finding.subjects.retain(|subject| {
        matches!(subject, Subject::Member(_)) || names.contains(name_of(subject))
    });
    finding.switches.clear();
    finding.fingerprint.clear();
    finding
}

fn without_details(finding: &Finding) -> Finding {
    shown_finding(Finding {
        evidence: Text::new(),
        effect: Text::new(),
        commands: Vec::new(),
        ..finding.clone()
    })
}

fn shown_acceptance(acceptance: &Acceptance) -> Acceptance {
    Acceptance {
        finding: acceptance.finding.as_ref().map(without_details),
        ..acceptance.clone()
    }
}

/// Returns what the table of zones shows of a zone. It only counts the gateways.
fn table_row(zone: &Zone) -> Zone {
    let ports = zone.ports.iter().map(|port| Port {
        switch: port.switch.clone(),
        addresses: port.addresses.clone(),
        ..Port::default()
    });
    Zone {
        name: zone.name.clone(),
        connection: zone.connection,
        gateways: vec![Gateway::default(); zone.gateways.len()],
        ports: ports.collect(),
        subnets: zone.subnets.iter().take(1).cloned().collect(),
        subnet_count: zone.subnet_count.max(zone.subnets.len()),
        ..Zone::default()
    }
}

/// Returns the pairs that `status` lists, and the gateways that its sentences name.
fn failing_tunnels(tunnels: &Tunnels) -> Tunnels {
    let listed = Vec::from_iter(failing_pairs(tunnels).iter().flat_map(directions));
    // The order of the paths decides which direction of a pair comes first.
    let paths = tunnels.paths.iter();
    let paths = paths.filter(|path| listed.iter().any(|other| std::ptr::eq(*other, *path)));

    let (mut silent, mut others) = (0, [0; Reach::ALL.len()]);
    let mut zones = Vec::new();
    for zone in &tunnels.zones {
        let hosts = zone.silent_publishers.iter().take(MAX_NAMES - silent);
        let mut named = ZoneTunnels {
            zone: zone.zone.clone(),
            silent_publishers: hosts.cloned().collect(),
            ..ZoneTunnels::default()
        };
        silent += named.silent_publishers.len();
        for other in &zone.other_gateways {
            let count = &mut others[other.state.rank()];
            if *count < MAX_NAMES {
                *count += 1;
                named.other_gateways.push(OtherGateway {
                    note: Text::new(),
                    ..other.clone()
                });
            }
        }
        if !named.silent_publishers.is_empty() || !named.other_gateways.is_empty() {
            zones.push(named);
        }
    }
    Tunnels {
        text: tunnels.text.clone(),
        counts: tunnels.counts,
        zones,
        paths: paths.cloned().collect(),
        ..Tunnels::default()
    }
}
