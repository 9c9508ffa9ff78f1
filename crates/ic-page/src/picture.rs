//! The diagram of which zones learn routes from each other: transit switches as bars, zones as cards or tiles, and
//! lines between them.

use ic_view::learning::Learned;
use ic_view::view::{Connection, Finding, FindingKind, PathState, Port, Subject, View, Zone};
use ic_view::{format, learning, protection};
use maud::{Markup, html};

use crate::Page;
use crate::elements::{address, list, more, name, text, utc, visible};
use crate::layout::{self, Place};
use crate::marks::{class, mark, marks};
use crate::selection::{link, link_within, switches_of};
use crate::zone_words::{has, is_dead_path, words};
use crate::zones::{self, hidden_marks, learned_subnets, port_end, shown_subnets};

/// Maximum number of subnets in a card.
const MAX_SUBNETS: usize = 4;
/// Maximum number of subnets in the bar of a switch: one for each IP version.
const MAX_BAR_SUBNETS: usize = 2;
/// Maximum number of zones whose cards say what they learn.
const MAX_LEARNING_CARDS: usize = 4;
/// Maximum number of ports in a card without lines.
const MAX_PORTS: usize = 8;
/// Maximum number of tiles in a box. With more zones, a box has only those with findings, and the number of others.
const MAX_TILES: usize = 200;
/// Maximum number of switches in the heading of a box.
const MAX_NAMED_SWITCHES: usize = 8;
/// Maximum number of sentences below the picture.
const MAX_EFFECTS: usize = 20;

/// Returns the picture with what findings mean for traffic. Without zones, only which switches are protected.
pub fn picture(page: &Page) -> Markup {
    let layout = layout::arrange(&page.groups);
    let bars = format!("s{}", page.groups.switches.len());
    html! {
        @if page.view.zones.is_empty() { (protected_switches(page)) } @else {
            figure.map #map aria-labelledby="map-heading" {
                figcaption { h2 #map-heading { "Who learns from whom" } " " p { (caption(page, layout.has_cards)) } }
                @if layout.has_lines {
                    div.wires.(bars).flat[layout.is_flat()] {
                        (switches(page))
                        ul.zones aria-label="Zones" { @for place in &layout.places { (card_or_box(page, place, &layout)) } }
                    }
                } @else {
                    ul.plain aria-label="Zones" { @for place in &layout.places { (card_or_box(page, place, &layout)) } }
                }
                (effects(page))
                (protected_switches(page))
            }
        }
    }
}

fn caption(page: &Page, has_cards: bool) -> Markup {
    let lost = page
        .view
        .databases
        .iter()
        .filter(|database| !database.served);
    if let Some(since) = lost.filter_map(|database| database.leaderless_since).min() {
        return html! { "Last known state, as of " (utc(since, "%H:%M")) ". Zones keep their existing routes." };
    }
    html! {
        @if page.view.zones.len() == 1 { "Any zone that joins will be offered this zone's subnets." }
        @else if page.groups.all_share_a_switch() { "Each zone is offered the subnets of all others." }
        @else { "Each zone is offered the subnets of the zones that share a transit switch with it." }
        @if !has_cards { " Zones that are on the same switches share a box." }
    }
}

fn switches(page: &Page) -> Markup {
    let subnets = |name: &str| {
        let switch = page.view.switches.iter().find(|switch| switch.name == name);
        switch.map_or(&[][..], |switch| &switch.subnets)
    };
    let is_router = |name: &str| {
        let mut switches = page.view.switches.iter();
        switches.any(|switch| switch.name == name && switch.kind == "router")
    };
    html! {
        ul.switches aria-label="Transit switches" {
            @for (index, switch) in page.groups.switches.iter().enumerate() {
                li.{ "i" (index) } {
                    // A bar has one line.
                    b { (link_within(switch, format::NAME_COLUMNS)) }
                    @if is_router(switch) { " " span.soft { "router" } }
                    @for subnet in subnets(switch).iter().take(MAX_BAR_SUBNETS) { " " span.addr.soft { (visible(subnet)) } }
                    (more(subnets(switch).len().saturating_sub(MAX_BAR_SUBNETS)))
                    (marks(page.marks.switch(switch).iter().copied()))
                }
            }
        }
    }
}

/// Returns which switches are protected. These are sentences, as not every picture has bars.
fn protected_switches(page: &Page) -> Markup {
    let sentences = protection::sentences(&page.view.switches);
    html! {
        @if !sentences.is_empty() {
            p.protection { @for sentence in &sentences { (text(sentence)) " " } }
        }
    }
}

fn card_or_box(page: &Page, place: &Place, layout: &layout::Layout) -> Markup {
    let zones = place
        .zones
        .iter()
        .filter_map(|index| page.view.zones.get(*index));
    let zones: Vec<&Zone> = zones.map(AsRef::as_ref).collect();
    match zones.as_slice() {
        [zone] if layout.has_cards => card(page, zone, place.is_below, layout.has_lines),
        zones => group(page, zones, place, layout.has_lines),
    }
}

fn card(page: &Page, zone: &Zone, is_below: bool, has_lines: bool) -> Markup {
    let marked = page.marks.zone(&zone.name);
    let own = &marked.own;
    let shown = shown_subnets(zone, marked, MAX_SUBNETS);
    let left_out = zone.subnet_count.saturating_sub(shown.len());
    let trouble = own
        .iter()
        .filter_map(|finding| Some((*finding, words(page.view, zone, finding)?)))
        .min_by_key(|(finding, _)| finding.severity);
    let (is_gone, is_twin) = (
        has(own, FindingKind::ZoneGone),
        has(own, FindingKind::ZoneTwice),
    );
    html! {
        li.zone.gone[is_gone].twin[is_twin].down[is_below && has_lines] id={ "card-" (zones::anchor(zone)) } {
            h3 { a href={ "#" (zones::anchor(zone)) } { (name(&zone.name)) } (marks(own.iter().copied())) }
            ul {
                @for subnet in &shown {
                    li { (address(&subnet.network)) (switches_of(zone, subnet, 1)) (marks(marked.subnet(&subnet.network))) }
                }
                @if left_out > 0 { li { (more(left_out)) (marks(hidden_marks(marked, &shown))) } }
            }
            @if page.view.zones.len() <= MAX_LEARNING_CARDS { (learns(page, zone)) }
            @match (trouble, zone.gateways.as_slice()) {
                (Some((finding, words)), _) => p.by.what.(class(finding.severity)) { (words) },
                (None, []) => p.by { "no gateway" },
                (None, [first, others @ ..]) => p.by { (name(&first.host)) (more(others.len())) },
            }
            @for port in zone.ports.iter().take(MAX_PORTS) { (line(page, zone, port)) }
            @if zone.ports.len() > MAX_PORTS { p.port { span { (more(zone.ports.len() - MAX_PORTS)) } } }
        }
    }
}

/// Returns from whom a zone learns. The other cards have the subnets, so they are named only if some are not learned.
/// Nothing if it learns all subnets of all zones.
fn learns(page: &Page, zone: &Zone) -> Markup {
    let learned = learning::learned(page.view, zone);
    let is_whole = |it: &Learned| it.subnets.len() == it.from.subnets.len();
    let others = page.view.zones.iter().filter(|it| it.name != zone.name);
    let advertising = others.filter(|it| !it.subnets.is_empty()).count();
    let learns_all = learned.len() == advertising && learned.iter().all(is_whole);
    html! {
        @if !learns_all && !learned.is_empty() {
            ul.learns {
                li { "learns from" }
                @for one in &learned {
                    li { (name(&one.from.name)) @if !is_whole(one) { ": only " (learned_subnets(one)) } }
                }
            }
        }
    }
}

/// Returns the line from a card to a switch. It is dashed if nothing is exchanged over it.
fn line(page: &Page, zone: &Zone, port: &Port) -> Markup {
    let switch = page
        .groups
        .switches
        .iter()
        .position(|switch| *switch == port.switch);
    let is_off = matches!(zone.connection, Connection::Gone { .. })
        || zone.gateways.is_empty()
        || (port.gateway.is_none()
            && has(&page.marks.zone(&zone.name).own, FindingKind::NoGateway))
        || page.view.databases.iter().any(|database| !database.served);
    let marked = page.marks.zone(&zone.name).port(&port.switch);
    let dead = dead_class(page, zone, port);
    html! {
        p.port.{ "i" (switch.unwrap_or(0)) }.off[is_off || dead.is_some()].(dead.unwrap_or_default())[dead.is_some()] {
            @for finding in marked.iter().take(1) { (mark(finding)) }
            span { span.sw { (link(&port.switch)) " " } (port_end(port)) }
        }
    }
}

/// Returns the class of the zone's finding about a dead path, if such a path ends at this port.
fn dead_class(page: &Page, zone: &Zone, port: &Port) -> Option<&'static str> {
    let own = &page.marks.zone(&zone.name).own;
    let finding = own.iter().find(|it| is_dead_path(it))?;
    let paths = page.view.tunnels.as_ref()?.paths.iter();
    let mut down = paths.filter(|it| it.assumed_state() == PathState::Down);
    down.any(|it| it.from.port == port.name || it.to.port == port.name)
        .then(|| class(finding.severity))
}

/// Returns the box of all zones that are on the same switches.
fn group(page: &Page, zones: &[&Zone], place: &Place, has_lines: bool) -> Markup {
    let is_flagged = |zone: &&Zone| !page.marks.zone(&zone.name).all().is_empty();
    let (flagged, others): (Vec<&Zone>, Vec<&Zone>) = zones.iter().copied().partition(is_flagged);
    let on: Vec<usize> = place
        .switches
        .iter()
        .flat_map(|switches| switches.iter())
        .collect();
    let tiles = if zones.len() > MAX_TILES {
        0
    } else {
        others.len()
    };
    html! {
        li.zone.group.down[place.is_below && has_lines] {
            h3 { (format::counted(zones.len(), "zone")) " " (on_switches(page, place, &on)) }
            ul.tiles {
                @for zone in flagged.iter().take(MAX_TILES) { (flagged_tile(page, zone)) }
                @for zone in others.iter().take(tiles) {
                    li { a href={ "#" (zones::anchor(zone)) } { (name(&zone.name)) } }
                }
            }
            @let left_out = zones.len() - flagged.len().min(MAX_TILES) - tiles;
            // Without any tile, the heading has the number.
            @if left_out > 0 && left_out < zones.len() { p.by { (format::count(left_out as u64)) " more" } }
            @if has_lines {
                @for switch in &on {
                    p.port.{ "i" (switch) } {
                        span {
                            span.sw { (page.switch_name(*switch)) ": " }
                            (format::counted(zones.len(), "port"))
                        }
                    }
                }
            }
        }
    }
}

fn on_switches(page: &Page, place: &Place, on: &[usize]) -> Markup {
    let named = on
        .iter()
        .take(MAX_NAMED_SWITCHES)
        .map(|switch| page.switch_name(*switch));
    let mut named: Vec<Markup> = named.collect();
    html! {
        @if place.switches.is_none() { "on other switches" }
        @else if on.len() > MAX_NAMED_SWITCHES { "on " (list(named)) (more(on.len() - MAX_NAMED_SWITCHES)) }
        @else if let Some(last) = named.pop() {
            "on " (list(named)) @if on.len() > 1 { " and " } (last)
        }
        @else { "without a port" }
    }
}

fn flagged_tile(page: &Page, zone: &Zone) -> Markup {
    let findings = page.marks.zone(&zone.name).all();
    let severity = findings.iter().map(|finding| finding.severity).min();
    let class = severity.map_or("", class);
    let words = findings
        .iter()
        .find_map(|finding| words(page.view, zone, finding));
    html! {
        li.flagged.(class).gone[has(&findings, FindingKind::ZoneGone)] {
            a href={ "#" (zones::anchor(zone)) } { (name(&zone.name)) }
            (marks(findings))
            @if let Some(words) = words { " " span.what.(class) { (words) } }
        }
    }
}

/// Returns the findings whose effects stand below the picture.
pub fn explained(view: &View) -> Vec<&Finding> {
    let is_drawn =
        |subject: &Subject| !view.zones.is_empty() && !matches!(subject, Subject::Member(_));
    let findings = view
        .findings
        .iter()
        .filter(|finding| !finding.effect.is_empty() && finding.subjects.iter().any(is_drawn));
    findings.take(MAX_EFFECTS).collect()
}

/// Returns what the findings of the picture mean for traffic.
fn effects(page: &Page) -> Markup {
    let findings = explained(page.view);
    html! {
        @if !findings.is_empty() {
            ol.legend aria-label="What it means" {
                @for finding in findings { li { (mark(finding)) " " p { (text(&finding.effect)) } } }
            }
        }
    }
}
