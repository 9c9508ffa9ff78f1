//! The list of findings. Each shows the problem and the remedy, and expands to show the evidence and the commands.

use ic_view::view::{Finding, Severity, View};
use ic_view::{format, kube_ovn};
use maud::{Markup, html};

use crate::commands::{code, command};
use crate::elements::{age, text};
use crate::marks::{self, MAX_LISTED};
use crate::{overlap, picture};

/// Returns the list. Nothing without findings.
pub fn findings(view: &View) -> Markup {
    let left_out = view.findings.len().saturating_sub(MAX_LISTED);
    let explained = picture::explained(view);
    let is_explained = |finding: &Finding| explained.iter().any(|it| it.key == finding.key);
    html! {
        @if !view.findings.is_empty() {
            section.findings #findings aria-labelledby="findings-heading" {
                h2 #findings-heading { (counts(view)) }
                ol {
                    @for (index, finding) in view.findings.iter().take(MAX_LISTED).enumerate() {
                        (item(view, finding, index == 0, !is_explained(finding)))
                    }
                }
                @if let Some(note) = kube_ovn::note(&view.findings) { p.soft { (note) } }
                @if left_out > 0 {
                    p.soft { (format::count(left_out as u64)) " more: " (code("ovn-ic-db doctor")) }
                }
            }
        }
    }
}

/// Returns the list of pending findings. Nothing if there are none.
pub fn pending(view: &View) -> Markup {
    html! {
        @if !view.pending.is_empty() {
            section.accepted #pending aria-labelledby="pending-heading" {
                h2 #pending-heading { (format::count(view.pending.len() as u64)) " pending" }
                p.soft { (Finding::PENDING) }
                ul {
                    @for finding in view.pending.iter().take(MAX_LISTED) {
                        li id={ "pending-" (marks::anchor(&finding.key)) } {
                            h3 { (text(&finding.what)) " " span.soft { (duration(view, finding)) } }
                            p.soft { (text(&finding.remedy)) }
                        }
                    }
                }
            }
        }
    }
}

/// Returns how long a finding has lasted. Nothing if its sentence ends with a duration, such as `for 9 s`.
fn duration(view: &View, finding: &Finding) -> Markup {
    let what = finding.what.to_string();
    let end: Vec<&str> = what.rsplit(' ').take(3).collect();
    let has_duration =
        matches!(end[..], [_, number, "for"] if number.starts_with(|c: char| c.is_ascii_digit()));
    html! { @if !has_duration { (age(view, finding.since)) } }
}

/// Returns how many findings of each severity there are: `5 critical, 1 warning`.
fn counts(view: &View) -> String {
    let warnings = view.count_findings(Severity::Warning);
    let word = if warnings == 1 { "warning" } else { "warnings" };
    match (view.count_findings(Severity::Critical), warnings) {
        (critical, 0) => format!("{critical} critical"),
        (0, _) => format!("{warnings} {word}"),
        (critical, _) => format!("{critical} critical, {warnings} {word}"),
    }
}

fn item(view: &View, finding: &Finding, is_open: bool, with_effect: bool) -> Markup {
    let class = marks::class(finding.severity);
    html! {
        li id=(marks::anchor(&finding.key)) {
            details open[is_open] {
                summary {
                    span.no.(class) {
                        span.vh { (finding.severity.name()) " " }
                        (finding.number)
                    }
                    " " h3 { (text(&finding.what)) }
                    " " (duration(view, finding))
                    p {
                        (text(&finding.remedy))
                        " " span.how aria-hidden="true" { "How" }
                    }
                }
                div.more {
                    @if let Some(picture) = overlap::picture(finding) { (picture) }
                    @if with_effect && !finding.effect.is_empty() { p { (text(&finding.effect)) } }
                    @if !finding.evidence.is_empty() { p { (text(&finding.evidence)) } }
                    @for line in &finding.commands { (command(&line.at, &line.line)) }
                    @if view.can_accept() {
                        p { "If it is intended:" }
                        (command("", &format!("ovn-ic-db doctor accept {}", finding.key)))
                    }
                }
            }
        }
    }
}
