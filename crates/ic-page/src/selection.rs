//! Selects one transit switch: the links to its view, the list of all switches, and the line that says what is shown.

use std::collections::HashMap;

use ic_view::format;
use ic_view::view::{Finding, Subnet, View, Zone};
use maud::{Markup, html};

use crate::Page;
use crate::elements::{NAME_COLUMNS, list, more, name_within, text, visible};
use crate::marks::marks;

/// Maximum number of switches in the list. Those with findings come first.
const MAX_LISTED: usize = 1000;

/// Returns the name of a switch, which leads to its view.
pub fn link(switch: &str) -> Markup {
    link_within(switch, NAME_COLUMNS)
}

/// Like [`link`], in a number of columns.
pub fn link_within(switch: &str, columns: usize) -> Markup {
    let query = form_urlencoded::byte_serialize(switch.as_bytes()).collect::<String>();
    html! { a.switch href={ "?switch=" (query) } { (name_within(switch, columns)) } }
}

/// Returns the first switches of a subnet. Nothing unless its zone has several.
pub fn switches_of(zone: &Zone, subnet: &Subnet, limit: usize) -> Markup {
    let links = subnet
        .switches
        .iter()
        .take(limit)
        .map(|switch| link(switch));
    html! {
        @if zone.has_several_switches() {
            " " span.soft { "on " (list(links)) } (more(subnet.switches.len().saturating_sub(limit)))
        }
    }
}

/// Returns the line that names the selected switch, and leads back to all. Nothing without a selection.
pub fn banner(view: &View) -> Markup {
    html! {
        @if let Some(selection) = &view.selection {
            p.selection #selection {
                @match view.selection_error() {
                    Some(why) => b.warn { (text(why)) },
                    None => (text(&selection.text())),
                }
                " " a href="?" { "Show all" }
            }
        }
    }
}

/// Returns the command that shows the same as the page. It has a placeholder for a name that the page cannot show.
pub fn status_command(view: &View) -> String {
    let Some(selection) = &view.selection else {
        return "ovn-ic-db status".to_owned();
    };
    let is_shown = visible(&selection.switch) == selection.switch;
    let switch = if is_shown { &selection.switch } else { "NAME" };
    format!("ovn-ic-db status {}", ic_view::unseen::switch_flag(switch))
}

/// Returns whether the page lists the switches, because the picture has no room for a bar for each.
pub fn has_list(page: &Page) -> bool {
    page.groups.switches.len() > crate::layout::MAX_BARS
}

/// Returns the list of all switches, each with the numbers of the findings that are limited to it.
pub fn switches(page: &Page) -> Markup {
    if !has_list(page) {
        return Markup::default();
    }
    let mut findings: HashMap<&str, Vec<&Finding>> = HashMap::new();
    for finding in &page.view.findings {
        for switch in &finding.switches {
            findings.entry(switch).or_default().push(finding);
        }
    }
    let of = |switch: &str| {
        let limited = findings.get(switch).into_iter().flatten();
        Vec::from_iter(page.marks.switch(switch).iter().chain(limited).copied())
    };
    let mut all: Vec<_> = page
        .groups
        .switches
        .iter()
        .map(|switch| (*switch, of(switch)))
        .collect();
    all.sort_by_key(|(_, findings)| findings.is_empty());
    html! {
        section.wide.tenants #switches aria-labelledby="switches-heading" {
            h2 #switches-heading { (format::count(all.len() as u64)) " transit switches" }
            ul.tiles {
                @for (switch, findings) in all.iter().take(MAX_LISTED) {
                    li { (link(switch)) (marks(findings.iter().copied())) }
                }
                @if all.len() > MAX_LISTED { li { (more(all.len() - MAX_LISTED)) } }
            }
        }
    }
}
