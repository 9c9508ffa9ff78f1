//! The screen of `doctor`.

use ic_view::format::counted;
use ic_view::kube_ovn;
use ic_view::view::{Check, Severity, View};

use crate::acceptances::write_acceptances;
use crate::findings::{write_findings, write_pending, write_tools_hint};
use crate::names::sentence;
use crate::style::{BOLD, DIM};
use crate::trace::write_checks;
use crate::wrap::{write_item, write_paragraph};

/// Returns the screen of `doctor`: all findings with the commands that help, and what was found in order. It ends
/// with the checks in `further`. `is_complete` is false if a look into the zones has failed.
pub fn doctor(view: &View, further: &[Check], is_complete: bool) -> String {
    let mut out = String::new();
    let accepted = match view.accepted_findings().count() {
        0 => String::new(),
        count => format!(" {count} accepted."),
    };
    let summary = if is_complete {
        summary(view)
    } else {
        format!(
            "The state of the zones is unknown, because a check inside them failed. The other checks show {}",
            summary(view).replacen("No ", "no ", 1)
        )
    };
    write_paragraph(&mut out, &(summary + &accepted), BOLD);
    write_findings(&mut out, &Vec::from_iter(&view.findings), view, true);
    if !view.findings.is_empty() && view.can_accept() {
        let hint = "If a finding is intended: ovn-ic-db doctor accept KEY --reason TEXT";
        write_paragraph(&mut out, hint, DIM);
    }
    write_pending(&mut out, &Vec::from_iter(&view.pending), view, true);
    if let Some(note) = kube_ovn::note(view.findings.iter().chain(&view.pending)) {
        write_paragraph(&mut out, note, DIM);
    }
    let findings = view.findings.iter().chain(&view.pending);
    write_tools_hint(&mut out, findings.flat_map(|it| &it.commands));
    write_acceptances(&mut out, view, view.accepted.iter());
    if !view.accepted.is_empty() {
        let hint = "To revoke an acceptance: ovn-ic-db doctor revoke KEY";
        write_paragraph(&mut out, hint, DIM);
    }
    if !view.checks.is_empty() {
        out.push('\n');
    }
    for check in &view.checks {
        write_item(&mut out, "ok  ", &sentence(check, &[]));
    }
    for note in &view.notes {
        out.push('\n');
        write_item(&mut out, "", &sentence(note, &[]));
    }
    crate::guard::write_hint(&mut out, view);
    write_checks(&mut out, further);
    out
}

fn summary(view: &View) -> String {
    let count = |severity| view.count_findings(severity);
    let pending = view.pending_summary().map(|text| text.to_string());
    let counts = match (count(Severity::Critical), count(Severity::Warning)) {
        (0, 0) => return pending.unwrap_or("No findings.".to_owned()),
        (0, warnings) => format!("{}.", counted(warnings, "warning")),
        (critical, 0) => format!("{}.", counted(critical, "critical finding")),
        (critical, warnings) => {
            let critical = counted(critical, "critical finding");
            format!("{critical}, {}.", counted(warnings, "warning"))
        }
    };
    pending.iter().fold(counts, |text, more| text + " " + more)
}
