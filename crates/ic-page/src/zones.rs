//! The table of zones. Each zone has a summary row, and below it an expandable row with all its details.

use ic_view::finding::shell_argument;
use ic_view::format;
use ic_view::learning::{self, Learned};
use ic_view::view::{Connection, Evidence, FindingKind, Port, Subnet, Writer, Zone};
use maud::{Markup, Render, html};

use crate::commands::code;
use crate::elements::{
    NAME_COLUMNS, address, age, ago, list, more, name, time, utc, visible, whole_name,
};
use crate::marks::{ZoneMarks, class, marks};
use crate::selection::{link, switches_of};
use crate::zone_words::{has, is_about_tunnel, words};
use crate::{FlaggedZone, MAX_DETAILED_ZONES, Page};

/// Maximum number of ports in a row.
const MAX_PORTS: usize = 4;
/// Maximum number of subnets in a row.
const MAX_SUBNETS: usize = 4;
/// Maximum number of zones of which the subnets are listed that others learn from them.
const MAX_LISTED_ZONES: usize = 8;
/// Maximum number of zones with findings in that list, if there are more zones.
const MAX_FLAGGED: usize = 8;
/// Maximum number of gateways, ports or subnets below a row.
const MAX_DETAILS: usize = 20;

/// Room for a zone's rows in the page, in bytes. Longer rows make the page's buffer grow.
const ROW_BYTES: usize = 2048;

/// The table, in which zones with findings come first. It is written straight into the page, as it is most of a large one.
pub struct ZoneTable<'a>(pub &'a Page<'a>);

impl Render for ZoneTable<'_> {
    fn render_to(&self, out: &mut String) {
        let page = self.0;
        if page.view.zones.is_empty() {
            return;
        }
        out.reserve(page.view.zones.len() * ROW_BYTES);
        out.push_str(r#"<section class="wide" id="zones" aria-labelledby="zones-heading">"#);
        out.push_str(r#"<h2 id="zones-heading">Zones</h2><table class="zones-table">"#);
        let headings = [
            "Zone",
            "Connection",
            "Gateways",
            "Ports",
            "Advertises",
            "Last change",
        ];
        html! { thead { tr { @for heading in headings { th scope="col" { (heading) } } } } }
            .render_to(out);
        let mut zones = Vec::from_iter(&page.view.zones);
        zones.sort_by_cached_key(|zone| page.marks.zone(&zone.name).all().is_empty());
        for (place, zone) in zones.into_iter().enumerate() {
            rows(page, zone, place < MAX_DETAILED_ZONES).render_to(out);
        }
        out.push_str("</table></section>");
    }
}

/// Returns a zone's place in the page.
pub fn anchor(zone: &Zone) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let name = if zone.name.len() <= 64 && zone.name.chars().all(is_plain) {
        zone.name.as_str()
    } else {
        zone.id.get(..8).unwrap_or(&zone.id)
    };
    format!("zone-{name}")
}

fn rows(page: &Page, zone: &Zone, has_details: bool) -> Markup {
    let marked = page.marks.zone(&zone.name);
    let anchor = anchor(zone);
    html! {
        tbody.brief[!has_details] id=(anchor) {
            tr {
                th scope="row" { a href={ "#" (anchor) } { (name(&zone.name)) } (marks(marked.own.iter().copied())) }
                td.health data-is="connection" { (connection(page, zone, marked)) }
                td data-is="gateways" { (gateways(zone, marked)) (tunnel(page, zone, marked)) }
                td data-is="ports" { (ports(zone, marked)) }
                td data-is="advertises" { (subnets(zone, marked)) }
                td.health data-is="changed" {
                    @if let Some(changed) = zone.changed { (ago(page.view, changed)) }
                    @else { span.soft { "unknown" } }
                }
            }
            tr.detail { td colspan="6" { div {
                @if has_details { (details(page, zone)) } @else { (without_details(zone)) }
            } } }
        }
    }
}

/// Returns the command that shows a zone's details. It has a placeholder for a name that the page cannot show as it is.
fn without_details(zone: &Zone) -> Markup {
    let whole = whole_name(&zone.name);
    let argument = if whole == zone.name { &whole } else { "NAME" };
    html! {
        p.whole { bdi { (whole) } }
        p { "More: " (code(&format!("ovn-ic-db zone show {}", shell_argument(argument)))) }
    }
}

fn connection(page: &Page, zone: &Zone, marked: &ZoneMarks) -> Markup {
    match zone.connection {
        Connection::Unknown => html! { span.soft { "unknown" } },
        Connection::Connected { since } => html! {
            "connected for " (age(page.view, since))
            @if zone.evidence == Some(Evidence::Count) { " (by count)" }
        },
        Connection::Gone { since } if has(&marked.own, FindingKind::ZoneGone) => {
            html! { b.crit { "disconnected for " (age(page.view, since)) } }
        }
        Connection::Gone { since } => html! { "disconnected for " (age(page.view, since)) },
    }
}

/// Returns the first gateway and how many more there are. Several clusters under one name have one each.
fn gateways(zone: &Zone, marked: &ZoneMarks) -> Markup {
    if has(&marked.own, FindingKind::ZoneTwice) {
        let first = zone
            .writers
            .iter()
            .filter_map(|writer| writer.gateways.first());
        let first: Vec<&str> = first.map(|gateway| gateway.host.as_str()).collect();
        if let [one, other, ..] = first.as_slice() {
            return html! { (name(one)) " or " (name(other)) };
        }
    }
    match zone.gateways.as_slice() {
        [] if has(&marked.own, FindingKind::NoGateway) => html! { b.crit { "none" } },
        [] => html! { "none" },
        [first, others @ ..] => html! { (name(&first.host)) (more(others.len())) },
    }
}

/// Returns the words for the zone's worst finding about a tunnel. Nothing if it has none.
fn tunnel(page: &Page, zone: &Zone, marked: &ZoneMarks) -> Markup {
    let findings = marked.own.iter().filter(|it| is_about_tunnel(it));
    let Some(finding) = findings.min_by_key(|it| it.severity) else {
        return Markup::default();
    };
    // The words follow the name of the active gateway, but these two findings are mostly about another one.
    let words = match finding.kind {
        FindingKind::GatewaySilent => html! { "(a gateway is silent)" },
        FindingKind::GatewayCutOff => html! { "(a gateway is cut off)" },
        _ => words(page.view, zone, finding).unwrap_or_default(),
    };
    html! { " " b.tunnel.(class(finding.severity)) { (words) } }
}

/// Returns a port's address, of which only the end is shown.
pub fn port_end(port: &Port) -> Markup {
    html! {
        @if !port.addresses.is_empty() {
            span.addr title=(visible(&port.addresses.join(", "))) { (format::port_end(port)) }
        }
    }
}

fn ports(zone: &Zone, marked: &ZoneMarks) -> Markup {
    let ports = zone.ports.iter().take(MAX_PORTS).map(|port| {
        html! { (link(&port.switch)) " " (port_end(port)) (marks(marked.port(&port.switch))) }
    });
    html! {
        @if zone.ports.is_empty() { "none" }
        (list(ports)) (more(zone.ports.len().saturating_sub(MAX_PORTS)))
    }
}

/// Returns the subnets of a zone that are shown if there is room for `count`: those with findings first.
pub fn shown_subnets<'a>(zone: &'a Zone, marked: &ZoneMarks, count: usize) -> Vec<&'a Subnet> {
    let mut subnets: Vec<&Subnet> = zone.subnets.iter().collect();
    if subnets.len() > count && !marked.subnets.is_empty() {
        subnets.sort_by_key(|subnet| marked.subnet(&subnet.network).is_empty());
    }
    subnets.truncate(count);
    subnets
}

fn subnets(zone: &Zone, marked: &ZoneMarks) -> Markup {
    let shown = shown_subnets(zone, marked, MAX_SUBNETS);
    let left_out = zone.subnet_count.saturating_sub(shown.len());
    let parts = shown.iter().map(|subnet| {
        html! { (address(&subnet.network)) (switches_of(zone, subnet, 1)) (marks(marked.subnet(&subnet.network))) }
    });
    html! {
        @if zone.subnet_count == 0 { "none" }
        (list(parts)) (more(left_out)) (marks(hidden_marks(marked, &shown)))
    }
}

/// Returns findings about subnets that are not shown. They are marked behind the others.
pub fn hidden_marks<'a>(
    marked: &ZoneMarks<'a>,
    shown: &[&Subnet],
) -> Vec<&'a ic_view::view::Finding> {
    let is_hidden = |network: &str| shown.iter().all(|subnet| subnet.network != network);
    let hidden = marked
        .subnets
        .iter()
        .filter(|(network, _)| is_hidden(network));
    let mut findings: Vec<_> = hidden.map(|(_, finding)| *finding).collect();
    findings.dedup_by_key(|finding| finding.number);
    findings
}

fn details(page: &Page, zone: &Zone) -> Markup {
    let whole = whole_name(&zone.name);
    html! {
        @if whole.len() > NAME_COLUMNS || !whole.is_ascii() {
            p.whole { bdi { (whole) } }
        }
        section { h3 { "Learns from" } (learned(page, zone)) }
        @if zone.subnet_count > MAX_SUBNETS || zone.has_several_switches() {
            section {
                h3 { "Advertises" }
                (items(zone.subnet_count, zone.subnets.iter().map(|subnet| html! {
                    (address(&subnet.network)) (switches_of(zone, subnet, MAX_PORTS))
                })))
            }
        }
        section {
            h3 { "Gateways" }
            (items(zone.gateways.len(), zone.gateways.iter().map(|gateway| html! {
                (name(&gateway.host)) @for one in &gateway.addresses { " " (address(one)) }
            })))
        }
        section {
            h3 { "Ports" }
            (items(zone.ports.len(), zone.ports.iter().map(|port| html! {
                (link(&port.switch)) @for one in &port.addresses { " " (address(one)) }
            })))
        }
        section {
            h3 { "ovn-ic" }
            @if zone.writers.is_empty() { ul { li { "not seen yet" } } }
            @else { (items(zone.writers.len(), zone.writers.iter().enumerate().map(|(index, one)| writer(index, one)))) }
        }
    }
}

/// Returns a list of the first items. `count` is how many there are.
fn items(count: usize, items: impl Iterator<Item = impl Render>) -> Markup {
    let mut shown = 0;
    html! {
        ul {
            @if count == 0 { li { "none" } }
            @for item in items.take(MAX_DETAILS) {
                li { (item) }
                @let () = shown += 1;
            }
            @if count > shown { li.soft { (format::count((count - shown) as u64)) " more" } }
        }
    }
}

fn writer(index: usize, writer: &Writer) -> Markup {
    html! {
        @if index > 0 { "and " }
        @if !writer.connected { "last " }
        "from " (address(&writer.host))
        @if let Some(since) = writer.since { ", since " (time(since, utc(since, "%-d %b, %H:%M"))) }
    }
}

/// Returns from whom a zone learns what. Of many zones only those with findings are named.
fn learned(page: &Page, zone: &Zone) -> Markup {
    let on = page.groups.switches_of(zone);
    if page.view.zones.len() <= MAX_LISTED_ZONES {
        let learned = learning::learned(page.view, zone);
        let count = learned.len();
        let zones = learned.iter().map(|learned| {
            html! {
                b { (name(&learned.from.name)) } " " (learned_subnets(learned))
                (marks(page.marks.zone(&learned.from.name).all()))
            }
        });
        return items(count, zones);
    }
    let total = page.totals.get(&on).copied().unwrap_or_default();
    let subnets = total.subnets.saturating_sub(zone.subnet_count);
    let zones = total
        .zones
        .saturating_sub(usize::from(zone.subnet_count > 0));
    let flagged = page.flagged.iter().filter(|other| other.name != zone.name);
    let flagged = flagged.filter(|other| other.switches.intersects(&on));
    let flagged: Vec<&FlaggedZone> = flagged.take(MAX_FLAGGED + 1).collect();
    html! {
        ul {
            li {
                (format::count(subnets as u64)) " subnets from " (format::count(zones as u64)) " zones"
                @if !flagged.is_empty() { ", among them" }
            }
            @for other in flagged.iter().take(MAX_FLAGGED) {
                li { (other.marked) }
            }
            @if flagged.len() > MAX_FLAGGED { li { "…" } }
        }
    }
}

/// Returns the first subnets that a zone learns from another one.
pub fn learned_subnets(learned: &Learned) -> Markup {
    let shown = learned.subnets.iter().take(MAX_SUBNETS);
    let hidden = learned.subnets.len().saturating_sub(MAX_SUBNETS) + learned.hidden;
    html! { (list(shown.map(|subnet| address(&subnet.network)))) (more(hidden)) }
}
