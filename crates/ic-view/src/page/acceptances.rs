//! Accepted findings, dimmed below the others.

use maud::{Markup, html};

use super::commands::code;
use super::elements::{ago, name, text, visible};
use super::marks;
use crate::view::{Acceptance, View};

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
        }
    }
}
