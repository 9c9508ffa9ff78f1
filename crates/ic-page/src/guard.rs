//! The routes that the guard withholds and the clients that it refuses.

use ic_view::guard_wording;
use ic_view::view::{GuardMode, GuardView, View};
use maud::{Markup, html};

use crate::commands::code;
use crate::elements::{address, age, ago, name, text};
use crate::policy::short_hash;

/// Maximum number of zones whose withheld routes are listed.
const MAX_ZONES: usize = 20;

/// Returns the guard of a view, unless it is off.
pub fn active(view: &View) -> Option<&GuardView> {
    view.guard.as_ref().filter(|it| it.mode != GuardMode::Off)
}

/// Returns the withheld routes and the refused clients. Nothing while the guard is off.
pub fn guard(view: &View) -> Markup {
    let Some(guard) = active(view) else {
        return html! {};
    };
    let zones = guard.zones.iter().filter(|zone| zone.withheld_count > 0);
    html! {
        section.wide #guard aria-labelledby="guard-heading" {
            h2 #guard-heading { "Guard" }
            p { (guard_wording::summary(guard)) " Its rules: " (code("ovn-ic-db guard")) }
            @if zones.clone().next().is_some() || !guard.refusals.is_empty() {
                ol.events {
                    @for zone in zones.take(MAX_ZONES) {
                        li id={ "withheld-" (short_hash(&zone.name)) } {
                            (age(view, zone.withheld_since.unwrap_or(view.time))) " "
                            p {
                                b { (name(&zone.name)) }
                                @for route in &zone.withheld {
                                    " " (address(&route.network)) ": " (text(&guard_wording::reason_in(zone, route))) "."
                                }
                                @if let Some(unnamed) = guard_wording::unnamed(zone) { " " (unnamed) "." }
                            }
                        }
                    }
                    @for refusal in &guard.refusals {
                        @let client = format!("{:?} {}", refusal.kind, refusal.host);
                        li id={ "refused-" (short_hash(&client)) } {
                            span.soft { (ago(view, refusal.last)) } " "
                            p { b { (address(&refusal.host)) } " " (text(&guard_wording::refusal(refusal))) "." }
                        }
                    }
                }
            }
        }
    }
}
