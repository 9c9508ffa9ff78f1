//! Renders a [`View`] as the status page: a single HTML document that includes its style sheet and script.

mod acceptances;
mod commands;
mod databases;
mod elements;
mod events;
mod findings;
mod guard;
mod layout;
mod marks;
mod overlap;
mod picture;
mod policy;
mod selection;
mod switch_groups;
mod trace;
mod tunnels;
mod verdict;
mod zone_words;
mod zones;

#[cfg(test)]
mod tests;

use std::collections::HashMap;

use ic_view::view::{View, Zone};
use maud::{DOCTYPE, Markup, PreEscaped, html};

use self::marks::FindingBadges;
use self::switch_groups::{Advertised, SwitchGroups, SwitchSet};

pub use self::policy::content_policy;
pub use self::trace::{TraceQuery, with_trace};

/// The sign of the page: a transit switch with two lines.
const ICON: &str = "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Cpath \
    d='M4 1v6M12 15V9' stroke='%234d7fb5' stroke-width='2'/%3E%3Crect x='1' y='6' width='14' height='4' rx='1.5' \
    fill='%234d7fb5'/%3E%3C/svg%3E";
/// The sign while the server does not answer: a red cross.
const STALE_ICON: &str = "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Cpath \
    d='M2 2l12 12M14 2L2 14' stroke='%23d93025' stroke-width='3'/%3E%3C/svg%3E";
/// Seconds after which a browser without script loads the page again.
const RELOAD_SECONDS: u32 = 30;
/// Maximum number of zones with details below their rows, which are most of the page. With more zones, details do not
/// repeat the findings of other zones either.
const MAX_DETAILED_ZONES: usize = 100;

/// A view with what several parts of the page need.
struct Page<'a> {
    view: &'a View,
    marks: FindingBadges<'a>,
    groups: SwitchGroups<'a>,
    /// How much all zones together advertise over the switches of each group of zones.
    totals: HashMap<SwitchSet, Advertised>,
    /// The zones with findings. Empty beyond [`MAX_DETAILED_ZONES`].
    flagged: Vec<FlaggedZone<'a>>,
}

/// A zone with findings, which the details of all other zones mention.
struct FlaggedZone<'a> {
    name: &'a str,
    switches: SwitchSet,
    /// The name with the numbers of its findings.
    marked: Markup,
}

impl<'a> Page<'a> {
    fn new(view: &'a View) -> Page<'a> {
        let marks = FindingBadges::new(view);
        let groups = SwitchGroups::new(view);
        let totals = groups
            .groups
            .keys()
            .map(|on| (on.clone(), groups.total(on)));
        let zones = view.zones.iter().map(AsRef::as_ref);
        let flagged = zones.filter_map(|zone: &Zone| {
            let findings = marks.zone(&zone.name).all();
            (!findings.is_empty()).then(|| FlaggedZone {
                name: &zone.name,
                switches: groups.switches_of(zone),
                marked: html! { b { (elements::name(&zone.name)) } (marks::marks(findings)) },
            })
        });
        let flagged = if view.zones.len() <= MAX_DETAILED_ZONES {
            flagged.collect()
        } else {
            Vec::new()
        };
        Page {
            totals: totals.collect(),
            flagged,
            view,
            marks,
            groups,
        }
    }

    /// Returns the name of a switch by its place in [`SwitchGroups::switches`].
    fn switch_name(&self, place: usize) -> Markup {
        selection::link(self.groups.switches.get(place).unwrap_or(&""))
    }
}

/// Returns the page as HTML. [`content_policy`] has to be sent with it.
pub fn render(view: &View) -> String {
    let page = Page::new(view);
    let title = elements::unmarked(&view.verdict.text);
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                link rel="icon" href=(ICON) data-stale=(STALE_ICON);
                noscript { meta http-equiv="refresh" content=(RELOAD_SECONDS); }
                style { (PreEscaped(policy::STYLE)) }
            }
            body {
                main.page aria-labelledby="verdict" {
                    (header(&page))
                    (selection::banner(view))
                    (verdict::verdict(view))
                    div.glance.two[!view.findings.is_empty() && !view.zones.is_empty()] {
                        (findings::findings(view))
                        (picture::picture(&page))
                    }
                    (findings::pending(view))
                    (acceptances::acceptances(view))
                    (selection::switches(&page))
                    (tunnels::tunnels(view))
                    (trace::form(view))
                    (zones::ZoneTable(&page))
                    (guard::guard(view))
                    div.pair { (databases::databases(&page)) (events::events(view)) }
                    footer.bar {
                        span { "The same in a terminal: " (commands::code(&selection::status_command(view))) } " "
                        span { "For programs: " code { "/api/v1/interconnection" } ", " code { "/metrics" } }
                    }
                }
                script { (PreEscaped(policy::SCRIPT)) }
            }
        }
    };
    document.into_string()
}

fn header(page: &Page) -> Markup {
    let view = page.view;
    let sections = [
        ("switches", "Switches", selection::has_list(page)),
        ("tunnels", "Tunnels", view.tunnels.is_some()),
        ("trace", "Trace", !view.zones.is_empty()),
        ("zones", "Zones", !view.zones.is_empty()),
        ("guard", "Guard", guard::active(view).is_some()),
        ("databases", "Databases", true),
        ("events", "Events", !view.events.is_empty()),
    ];
    html! {
        header.bar {
            span { b { "ovn-ic-db" } " on " (elements::address(&view.server)) } " "
            span.as-of { "as of " (elements::time(view.time, elements::utc(view.time, "%H:%M:%S UTC"))) }
            nav aria-label="On this page" {
                @for (id, label, _) in sections.iter().filter(|(_, _, exists)| *exists) {
                    a href={ "#" (id) } { (label) } " "
                }
            }
        }
    }
}
