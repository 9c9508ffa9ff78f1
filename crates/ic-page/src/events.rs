//! The list of recent events, newest first.

use ic_view::view::View;
use maud::{Markup, html};

use crate::elements::{day_time, name, sentence};

/// Maximum number of events.
const MAX_EVENTS: usize = 12;

/// Returns the latest events. Nothing without events.
pub fn events(view: &View) -> Markup {
    html! {
        @if !view.events.is_empty() {
            section #events aria-labelledby="events-heading" {
                h2 #events-heading { "Events" }
                ol.events {
                    @for event in view.events.iter().rev().take(MAX_EVENTS) {
                        li id={ "event-" (event.number) } {
                            (day_time(view, event.time)) " "
                            p { b { (name(&event.subject)) } " " (sentence(&event.what)) }
                        }
                    }
                }
            }
        }
    }
}
