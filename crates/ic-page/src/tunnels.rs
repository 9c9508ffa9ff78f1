//! What the gateways have measured: a table of the tunnels between all zones, and who publishes.

use ic_view::tunnel_wording::{self, directions};
use ic_view::view::{FindingKind, PathEnd, PathPair, PathState, Reach, Tunnels, View};
use maud::{Markup, html};

use crate::commands::code;
use crate::elements::{age, name, text};
use crate::marks::class;
use crate::policy::short_hash;
use crate::zone_words::is_about_tunnel;

/// Maximum number of rows. All pairs of eight zones on one switch fit.
const MAX_PAIRS: usize = 28;
/// Maximum number of rows of other gateways.
const MAX_GATEWAYS: usize = 16;
/// The headings of [`tunnel_wording::figures`].
const FIGURES: [&str; 3] = ["Loss", "Round trip", "Largest packet"];

/// Returns the section. Without a publisher, it is only a line that says how to start one.
pub fn tunnels(view: &View) -> Markup {
    let Some(tunnels) = &view.tunnels else {
        return how_to_publish(view);
    };
    let mut pairs = tunnels.pairs();
    pairs.truncate(MAX_PAIRS);
    let left_out = tunnel_wording::left_out(tunnels.counts, pairs.iter().flat_map(directions));
    html! {
        section.wide.tunnels #tunnels aria-labelledby="tunnels-heading" {
            h2 #tunnels-heading { "Tunnels" }
            p {
                span.health { (text(&tunnels.text)) }
                @if tunnels.counts.total() > 0 { " " span.soft { (tunnel_wording::ECHO) } }
            }
            @if !pairs.is_empty() {
                table {
                    thead { tr {
                        @let headings = ["Between", "And", "Switch", "State"].into_iter().chain(FIGURES);
                        @for heading in headings.chain(["Age"]) { th scope="col" { (heading) } }
                    } }
                    @for pair in &pairs { (rows(view, pair)) }
                }
            }
            @if let Some(left_out) = left_out {
                p.soft {
                    span.health { (left_out) }
                    @if pairs.len() == MAX_PAIRS { " For one zone: " (code("ovn-ic-db zone show NAME")) }
                }
            }
            @for sentence in tunnel_wording::publishers(&tunnels.zones) { p.soft { (text(&sentence)) } }
            (other_gateways(tunnels))
        }
    }
}

/// Returns the table of the gateways with tunnels that no path measures, the worst first.
fn other_gateways(tunnels: &Tunnels) -> Markup {
    let mut gateways = Vec::from_iter(tunnels.other_gateways());
    gateways.sort_by_key(|(_, it)| it.state.rank());
    let rest = gateways.iter().skip(MAX_GATEWAYS);
    let left_out = tunnel_wording::gateways_left_out(rest.map(|(_, it)| it.state));
    let class = |state| match state {
        Reach::CutOff => "warn",
        Reach::NotTested => "soft",
        Reach::Reachable => "ok",
    };
    html! {
        @if !gateways.is_empty() {
            h3 { "Other gateways" }
            p.soft { (tunnel_wording::OTHER_GATEWAYS) }
            table.gateways {
                thead { tr { @for heading in ["Gateway", "State", "Details"] { th scope="col" { (heading) } } } }
                @for (zone, it) in gateways.iter().take(MAX_GATEWAYS) {
                    tbody { tr {
                        th scope="row" { b { (name(zone)) } " " span.soft.host { (name(&it.gateway)) } }
                        td.health.state { span.(class(it.state)) { (it.state.words()) } }
                        td.seen { (text(&it.note)) }
                    } }
                }
            }
            @if let Some(left_out) = left_out {
                p.soft { span.health { (left_out) } " For one zone: " (code("ovn-ic-db zone show NAME")) }
            }
        }
    }
}

fn how_to_publish(view: &View) -> Markup {
    let zones = view.zones.iter();
    // The port of a transit router does not name its gateway.
    let joined = zones.filter(|zone| !zone.ports.is_empty() && !zone.gateways.is_empty());
    html! {
        @if joined.count() >= 2 {
            p.soft.untested {
                "The tunnels are not tested. To watch them, run this on each gateway: "
                (code("ovn-ic-db ping --publish --host ADDRESS"))
            }
        }
    }
}

/// Returns a pair's row, and its note below.
fn rows(view: &View, pair: &PathPair) -> Markup {
    let path = pair.first;
    // The script keeps an element with the same ID, so the ID must not depend on which direction is worse.
    let mut ports = [&path.from.port, &path.to.port];
    ports.sort();
    let note = tunnel_wording::note(pair);
    html! {
        tbody id={ "pair-" (short_hash(&format!("{ports:?}"))) } {
            tr {
                th scope="row" { (end(&path.from)) }
                td.other { (end(&path.to)) }
                td data-is="on" { (crate::selection::link(&path.switch)) }
                td.health.state { span.(state_class(path.assumed_state())) { (text(&pair.words())) } }
                @for (label, figure) in FIGURES.iter().zip(tunnel_wording::figures(pair)) {
                    td.figure data-is=(label.to_lowercase()) { (figure.unwrap_or_default()) }
                }
                td.figure.health data-is="age" { (age(view, tunnel_wording::measured(pair))) }
            }
            @if !note.is_empty() { tr.note { td colspan="8" { (text(&note)) } } }
        }
    }
}

fn end(end: &PathEnd) -> Markup {
    html! { b { (name(&end.zone)) } " " span.soft.host { (name(&end.gateway)) } }
}

/// Returns the class that gives a state its sign and its colour.
fn state_class(state: PathState) -> &'static str {
    match state {
        PathState::Down => "crit",
        PathState::Loss | PathState::SmallPackets => "warn",
        PathState::Inconclusive | PathState::NotTested => "soft",
        PathState::Up => "ok",
    }
}

/// Returns the fact beside the verdict. Its colour is that of the findings, so an accepted fault has none.
pub fn fact(view: &View, tunnels: &Tunnels) -> Markup {
    let findings = view.findings.iter().chain(&view.pending);
    let severities = findings.filter(|it| is_about_tunnel(it));
    let worst = severities.min_by_key(|it| it.severity);
    html! {
        a class=[worst.map(|it| class(it.severity))] href="#tunnels" {
            @if tunnels.counts.total() > 0 { (tunnel_wording::states(tunnels.counts)) }
            @else if tunnels.without_path.is_empty() { "none" }
            @else { "only marked packets" }
            // The paths may all be up, and then do not explain the colour.
            @match worst.map(|it| it.kind) {
                Some(FindingKind::GatewaySilent) => "; a gateway is silent",
                Some(FindingKind::GatewayCutOff) => "; a gateway is cut off",
                _ => {},
            }
        }
    }
}
