//! What the gateways have measured, in `status` and `zone show`.

use ic_view::format::age;
use ic_view::text::Text;
use ic_view::tunnel_wording::{self, directions};
use ic_view::view::{
    PathCounts, PathPair, PathState, Reach, Timestamp, Tunnels, View, ZoneTunnels,
};

use crate::names::{Names, sentence};
use crate::style::{DIM, PLAIN, RED, YELLOW};
use crate::table::{Cell, Table};
use crate::wrap::{write_item, write_paragraph};

/// Maximum number of failing pairs in `status`.
const MAX_FAILING: usize = 5;
/// Maximum number of pairs, and of other gateways, in `zone show`.
const MAX_OF_ZONE: usize = 20;
const HEADINGS: [&str; 8] = [
    "BETWEEN", "AND", "SWITCH", "STATE", "LOSS", "TIME", "LARGEST", "AGE",
];
/// Columns that are cut if the table is too wide. The state loses only the name of the first column's zone.
const FLEXIBLE: [(usize, usize); 8] = [
    (3, 19),
    (2, 6),
    (0, 14),
    (1, 14),
    (0, 10),
    (1, 10),
    (0, 7),
    (1, 7),
];

/// Returns the pairs that `status` lists.
pub fn failing_pairs(tunnels: &Tunnels) -> Vec<PathPair<'_>> {
    let mut pairs = tunnels.pairs();
    pairs.retain(|pair| pair.first.assumed_state().is_failing());
    pairs.truncate(MAX_FAILING);
    pairs
}

/// Appends the sentence, the failing pairs, the other gateways, and the publishers that went silent.
pub fn write_failing(out: &mut String, view: &View, tunnels: &Tunnels) {
    let names = Names::of(view);
    write_paragraph(out, &names.sentence(&tunnels.text, &[]), PLAIN);
    let pairs = failing_pairs(tunnels);
    write_pairs(out, &pairs, &names, view.time);
    let mut failing = PathCounts::default();
    for state in PathState::ALL.into_iter().filter(|it| it.is_failing()) {
        failing.add(state, tunnels.counts.of(state));
    }
    let left_out = tunnel_wording::left_out(failing, pairs.iter().flat_map(directions));
    let gateways = tunnel_wording::gateways(tunnels, view.totals());
    for text in left_out.map(Text::from).into_iter().chain(gateways) {
        write_paragraph(out, &sentence(&text, &[]), PLAIN);
    }
}

/// Appends a zone's pairs and publishers after an empty line. Nothing if it has neither a path nor a publisher.
pub fn write_of_zone(out: &mut String, view: &View, tunnels: &Tunnels, name: &str) {
    let Some(zone) = tunnels.zones.iter().find(|it| it.zone == name) else {
        return;
    };
    out.push('\n');
    let mut pairs = tunnels.pairs();
    pairs.retain(|pair| pair.first.from.zone == name || pair.first.to.zone == name);
    pairs.truncate(MAX_OF_ZONE);
    if !pairs.is_empty() {
        write_paragraph(out, &format!("Tunnels. {}", tunnel_wording::ECHO), DIM);
    }
    let names = Names::of(view);
    write_pairs(out, &pairs, &names, view.time);
    let shown = pairs.iter().flat_map(directions);
    let own = shown.filter(|it| it.from.zone == name);
    if let Some(left_out) = tunnel_wording::left_out(zone.counts, own) {
        write_paragraph(out, &format!("From this zone, {left_out}"), PLAIN);
    }
    for text in tunnel_wording::publishers(std::slice::from_ref(zone)) {
        write_paragraph(out, &sentence(&text, &[]), PLAIN);
    }
    write_other_gateways(out, zone, &names);
}

fn write_other_gateways(out: &mut String, zone: &ZoneTunnels, names: &Names) {
    if zone.other_gateways.is_empty() {
        return;
    }
    out.push('\n');
    let heading = format!("Other gateways. {}", tunnel_wording::OTHER_GATEWAYS);
    write_paragraph(out, &heading, DIM);
    let rows = zone.other_gateways.iter().take(MAX_OF_ZONE).map(|it| {
        let style = match it.state {
            Reach::CutOff => YELLOW,
            Reach::NotTested => DIM,
            Reach::Reachable => PLAIN,
        };
        vec![
            Cell::name(&it.gateway),
            Cell::styled(it.state.words(), style),
            Cell::new(names.sentence(&it.note, &[])),
        ]
    });
    Table::of(&["GATEWAY", "STATE", ""], rows).write(out);
    let rest = zone.other_gateways.iter().skip(MAX_OF_ZONE);
    if let Some(left_out) = tunnel_wording::gateways_left_out(rest.map(|it| it.state)) {
        write_paragraph(out, &left_out, PLAIN);
    }
}

fn write_pairs(out: &mut String, pairs: &[PathPair], names: &Names, now: Timestamp) {
    let table = Table::of(&HEADINGS, pairs.iter().map(|pair| row(pair, now)));
    let notes = pairs.iter().map(|pair| {
        let (note, mut lines) = (tunnel_wording::note(pair), String::new());
        if !note.is_empty() {
            write_item(&mut lines, "  ", &names.sentence(&note, &[]));
        }
        lines
    });
    table.flexible(&FLEXIBLE).write_with_notes(out, notes);
}

fn row(pair: &PathPair, now: Timestamp) -> Vec<Cell> {
    let path = pair.first;
    let style = match path.assumed_state() {
        PathState::Down => RED,
        PathState::Loss | PathState::SmallPackets => YELLOW,
        PathState::Inconclusive | PathState::NotTested => DIM,
        PathState::Up => PLAIN,
    };
    let mut cells =
        Vec::from([&path.from.zone, &path.to.zone, &path.switch].map(|it| Cell::name(it)));
    cells.push(Cell::styled(sentence(&pair.words(), &[]), style));
    let figures = tunnel_wording::figures(pair);
    cells.extend(figures.map(|it| Cell::new(it.as_deref().unwrap_or("-"))));
    cells.push(Cell::styled(age(now, tunnel_wording::measured(pair)), DIM));
    cells
}
