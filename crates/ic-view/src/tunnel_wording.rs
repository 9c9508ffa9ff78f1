//! What the page and the terminal both say about the tunnels.

use crate::format::{count, counted, more, quantity, sentence_list};
use crate::short_list::{Remainder, short_list};
use crate::text::{Text, text};
use crate::view::{
    PathCounts, PathPair, PathState, Reach, Timestamp, Totals, TunnelPath, Tunnels, ZoneTunnels,
};

/// What an answer does not prove.
pub const ECHO: &str = "An echo ends at the far router, so the way on to the pods is not tested.";
/// What the other gateways are, and what their state does not prove.
pub const OTHER_GATEWAYS: &str = "No path measures some of their tunnels, which a failover or a transit router may need. Whether OVN would choose them is not known.";
/// Maximum number of names in a sentence about publishers. The others are counted.
pub const MAX_NAMES: usize = 12;
/// The label of the gateways that have stopped publishing.
const SILENT: &str = "Stopped publishing";

/// Returns the listed directions of a pair.
pub fn directions<'a>(pair: &PathPair<'a>) -> impl Iterator<Item = &'a TunnelPath> + use<'a> {
    std::iter::once(pair.first).chain(pair.back)
}

/// Returns the loss, the round trip and the largest packet. They are those of the directions that the pair's state is
/// about, so that a dead path does not get the round trip of its way back.
pub fn figures(pair: &PathPair) -> [Option<String>; 3] {
    let alike = directions(pair).filter(|it| it.state == pair.first.state);
    let worst = alike.fold(pair.first.figures, |all, it| all.worst(it.figures));
    [
        worst.loss_percent.map(|it| format!("{it}%")),
        worst.time_ms.map(|it| format!("{} ms", quantity(it))),
        worst.largest_packet.map(|it| it.to_string()),
    ]
}

/// Returns when the older result of a pair arrived.
pub fn measured(pair: &PathPair) -> Timestamp {
    directions(pair).fold(Timestamp::MAX, |time, it| time.min(it.measured))
}

/// Returns what was seen, and then what the other side has seen if that differs. It may be empty.
pub fn note(pair: &PathPair) -> Text {
    let first = pair.first;
    let adds = |it: &&TunnelPath| {
        it.assumed_state() != first.assumed_state()
            || !(it.note.is_empty() || it.note == first.note)
    };
    let Some(back) = pair.back.filter(adds) else {
        return first.note.clone();
    };
    text!(
        "{}{}{} from {:name}{}{}",
        first.note,
        if first.note.is_empty() { "" } else { "; " },
        back.state.words(),
        back.from.zone,
        if back.note.is_empty() { "" } else { ": " },
        back.note
    )
}

/// Returns the number of paths in each state, the worst first: `2 down and 4 up`.
pub fn states(counts: PathCounts) -> String {
    let present = PathState::ALL.into_iter().filter(|it| counts.of(*it) > 0);
    let parts = present.map(|state| {
        let is_noun = matches!(state, PathState::Loss | PathState::SmallPackets);
        let with = if is_noun { "with " } else { "" };
        let number = count(counts.of(state) as u64);
        format!("{number} {with}{}", state.words())
    });
    sentence_list(&Vec::from_iter(parts))
}

/// Returns the sentence that counts the paths of `all` that are not shown. `None` if there are none.
pub fn left_out<'a>(
    all: PathCounts,
    shown: impl Iterator<Item = &'a TunnelPath>,
) -> Option<String> {
    let shown: PathCounts = shown.map(|it| it.state).collect();
    let mut rest = PathCounts::default();
    for state in PathState::ALL {
        rest.add(state, all.of(state).saturating_sub(shown.of(state)));
    }
    let paths = counted(rest.total(), "path");
    (rest.total() > 0).then(|| format!("{paths} not shown: {}.", states(rest)))
}

/// Returns the sentences that say whose publisher went silent, which zones have none, and who publishes.
pub fn publishers(zones: &[ZoneTunnels]) -> impl Iterator<Item = Text> + use<> {
    let lacks = |it: &&ZoneTunnels| it.publishers.is_empty() && it.silent_publishers.is_empty();
    let lacking = zones.iter().filter(lacks);
    let sentences = [
        names(SILENT, hosts(zones, |it| &it.silent_publishers), 0),
        names(
            "No publisher",
            lacking.map(|it| text!("{:name}", it.zone)),
            0,
        ),
        names("Publishing", hosts(zones, |it| &it.publishers), 0),
    ];
    sentences.into_iter().flatten()
}

/// Returns a sentence for each state that other gateways have, the worst first, and one about the gateways that have
/// stopped publishing.
pub fn gateways(tunnels: &Tunnels, totals: Totals) -> impl Iterator<Item = Text> {
    let others = Reach::ALL.into_iter().filter_map(move |state| {
        let gateways = tunnels.other_gateways().filter(|(_, it)| it.state == state);
        names(
            &format!("Other gateways, {}", state.words()),
            gateways.map(|(zone, it)| text!("{:name} in {:name}", it.gateway, zone)),
            totals.other_gateways.of(state),
        )
    });
    let silent = hosts(&tunnels.zones, |it| &it.silent_publishers);
    others.chain(names(SILENT, silent, totals.silent_publishers))
}

/// Returns the sentence that counts the other gateways that are not shown. `None` if there are none.
pub fn gateways_left_out(rest: impl Iterator<Item = Reach>) -> Option<String> {
    let rest = Vec::from_iter(rest);
    let states = reaches(|state| rest.iter().filter(|it| **it == state).count());
    let all = counted(rest.len(), "gateway");
    (!rest.is_empty()).then(|| format!("{all} not shown: {states}."))
}

/// Returns the number of gateways or tunnels in each state, the worst first: `1 cut off and 2 reachable`.
pub fn reaches(number_of: impl Fn(Reach) -> usize) -> String {
    let present = Reach::ALL.into_iter().filter(|it| number_of(*it) > 0);
    let parts = present.map(|it| format!("{} {}", count(number_of(it) as u64), it.words()));
    sentence_list(&Vec::from_iter(parts))
}

fn hosts(
    zones: &[ZoneTunnels],
    of: fn(&ZoneTunnels) -> &Vec<String>,
) -> impl Iterator<Item = Text> {
    zones.iter().flat_map(move |zone| {
        let hosts = of(zone).iter();
        hosts.map(|host| text!("{:name} in {:name}", host, zone.zone))
    })
}

/// Returns a sentence with the first names. `total` counts if it is above their number, as in an excerpt.
fn names(label: &str, mut names: impl Iterator<Item = Text>, total: usize) -> Option<Text> {
    let first = Vec::from_iter(names.by_ref().take(MAX_NAMES));
    let hidden = names.count().max(total.saturating_sub(first.len()));
    let list = short_list(first.into_iter(), MAX_NAMES, Remainder::Plus);
    (!list.is_empty()).then(|| text!("{}: {}{}.", label, list, more(hidden)))
}
