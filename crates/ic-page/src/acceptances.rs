//! Accepted findings, dimmed below the others.

use ic_view::view::{Acceptance, View};
use maud::{Markup, html};

use crate::commands::code;
use crate::elements::{ago, name, text, visible};
use crate::marks;

/// Returns the list of acceptances. Nothing if there are none.
pub fn acceptances(view: &View) -> Markup {
    html! {
        @if !view.accepted.is_empty() {
            section.accepted.soft #accepted aria-labelledby="accepted-heading" {
                h2 #accepted-heading { "Accepted" }
                ul { @for acceptance in &view.accepted { (item(view, acceptance)) } }
            }
        }
    }
}

fn item(view: &View, acceptance: &Acceptance) -> Markup {
    // A link to a finding stays right when it is accepted.
    let anchor = acceptance.finding.as_ref().map(|it| marks::anchor(&it.key));
    html! {
        li id=[anchor] {
            h3 {
                @match &acceptance.finding {
                    Some(finding) => (text(&finding.what)),
                    None => (view.why_unused(acceptance)),
                }
            }
            p {
                (code(&acceptance.key)) " was accepted"
                @if let Some(time) = acceptance.time { " " (ago(view, time)) }
                @if !acceptance.user.is_empty() { " by " (name(&acceptance.user)) }
                @if acceptance.reason.is_empty() { "." } @else { ": " bdi { (visible(&acceptance.reason)) } }
            }
            p { (acceptance.end(view.time)) }
        }
    }
}
