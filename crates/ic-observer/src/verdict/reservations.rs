//! Qualifies a verdict with what the active findings do not show.

use ic_view::text::{Text, text};
use ic_view::view::{Severity, Verdict, View};

/// Returns the view with a verdict that claims no more than this server knows. A removed node knows nothing of the
/// quorum, and a pending or accepted finding may be a broken path.
pub fn qualify_verdict(mut view: View) -> View {
    let accepted = view.accepted_findings().count();
    if view.is_removed() {
        view.verdict = Verdict {
            severity: Some(Severity::Critical),
            text: Text::from("This node was removed from its cluster: it is not a member."),
        };
    } else if let (None, Some(pending)) = (view.verdict.severity, view.pending_summary()) {
        view.verdict.text = text!("{} {}", view.verdict.text, pending);
    } else if accepted > 0 && view.verdict.severity.is_none() {
        let verb = if accepted == 1 { "is" } else { "are" };
        let text = format!("No findings, apart from {accepted} that {verb} accepted.");
        view.verdict.text = Text::from(text);
    }
    view
}
