//! Makes the view's part about tunnels.

use ic_view::format::count;
use ic_view::name_order::compare_names;
use ic_view::text::{Text, text};
use ic_view::tunnel_wording::reaches;
use ic_view::view::{
    Figures, PathCounts, PathEnd, PathState, ReachCounts, TunnelPath, Tunnels, ZoneTunnels,
};

use crate::findings::named;
use crate::survey::{Listed, Survey};

/// Maximum number of paths in the view, besides their ways back.
pub(crate) const MAX_SHOWN: usize = 500;

impl Survey<'_> {
    /// Returns the view's part, with the paths of one zone or of all.
    pub fn view(&self, zone: Option<&str>) -> Tunnels {
        let without_path = self.tunnels_without_path(None);
        Survey::summarize(
            self.zones(),
            self.shown_paths(zone),
            self.stale.len(),
            without_path,
        )
    }

    /// Adds the counts and the sentence. `unmeasured_faults` is the number of stale paths.
    pub(crate) fn summarize(
        zones: Vec<ZoneTunnels>,
        paths: Vec<TunnelPath>,
        unmeasured_faults: usize,
        without_path: ReachCounts,
    ) -> Tunnels {
        let counts = zones.iter().map(|it| it.counts).sum();
        let mut text = sentence(counts, without_path, &zones);
        if !without_path.is_empty() {
            let states = reaches(|it| without_path.of(it));
            text = text!(
                "{} Tunnels that only marked packets can test: {}.",
                text,
                states
            );
        }
        match unmeasured_faults {
            0 => {}
            1 => text = text!("{} 1 path failed when it was last measured.", text),
            number => {
                let number = count(number as u64);
                text = text!(
                    "{} {} paths failed when they were last measured.",
                    text,
                    number
                );
            }
        }
        Tunnels {
            text,
            unmeasured_faults,
            counts,
            without_path,
            zones,
            paths,
        }
    }

    pub(crate) fn zones(&self) -> Vec<ZoneTunnels> {
        let layout = self.layout;
        let mut zones = vec![ZoneTunnels::default(); layout.of_zone.len()];
        let place = |gateway| {
            layout
                .find_zone(&layout.gateway(gateway).zone)
                .unwrap_or_default()
        };
        for (gateway, publisher) in &self.publishers {
            let zone = &mut zones[place(*gateway)];
            zone.counts = [zone.counts, publisher.counts].into_iter().sum();
            zone.figures = zone.figures.worst(publisher.figures);
            zone.publishers.push(layout.gateway(*gateway).host.clone());
        }
        for gateway in self.silent.keys() {
            let host = layout.gateway(*gateway).host.clone();
            zones[place(*gateway)].silent_publishers.push(host);
        }
        for path in self
            .listed
            .iter()
            .filter(|it| it.result.state == PathState::Down)
        {
            zones[layout.ends[path.to].zone].down_inbound += 1;
        }
        for (place, zone) in zones.iter_mut().enumerate() {
            zone.zone = layout.zone(place).to_owned();
            let unknown = layout
                .paths_from(&layout.of_zone[place])
                .saturating_sub(zone.counts.total());
            zone.counts.add(PathState::NotTested, unknown);
        }
        for (zone, others) in zones.iter_mut().zip(self.other_gateways()) {
            zone.other_gateways = others;
        }
        zones.retain(|it| {
            it.counts.total() > 0 || !it.publishers.is_empty() || !it.other_gateways.is_empty()
        });
        zones.sort_by(|a, b| compare_names(&a.zone, &b.zone));
        zones
    }

    /// Returns the worst paths. Each has its way back if that is known, so that no pair seems to be measured from one
    /// side only.
    fn shown_paths(&self, zone: Option<&str>) -> Vec<TunnelPath> {
        let is_wanted = |port| zone.is_none_or(|it| it == self.layout.port(port).zone);
        let listed = self
            .listed
            .iter()
            .filter(|it| self.find_stale(it.from, it.to).is_none())
            .chain(&self.stale)
            .filter(|it| is_wanted(it.from) || is_wanted(it.to));
        let mut shown = Vec::with_capacity(self.listed.len() + self.stale.len());
        shown.extend(listed.map(|it| (it.result.state.rank(), it.from, it.to)));
        if shown.len() > MAX_SHOWN {
            shown.select_nth_unstable(MAX_SHOWN);
            shown.truncate(MAX_SHOWN);
        }
        let back = shown.iter().map(|&(_, from, to)| {
            let last = self.find_stale(to, from).map(|it| it.result.state);
            (last.unwrap_or(self.state(to, from)), to, from)
        });
        let back = back.filter(|it| it.0 != PathState::NotTested);
        let back: Vec<_> = back
            .map(|(state, from, to)| (state.rank(), from, to))
            .collect();
        shown.extend(back);
        shown.sort_unstable();
        shown.dedup();
        shown
            .into_iter()
            .map(|(_, from, to)| self.shown_path(from, to))
            .collect()
    }

    pub(crate) fn shown_path(&self, from: usize, to: usize) -> TunnelPath {
        let end = |port| PathEnd {
            zone: self.layout.port(port).zone.clone(),
            port: self.layout.port(port).name.clone(),
            gateway: self.layout.host(port).to_owned(),
        };
        let switch = self.layout.port(from).switch.clone();
        let ends = (end(from), end(to));
        let (from, to) = self.measured_path((from, to));
        let listed = self.find(from, to);
        let mut path = TunnelPath {
            switch,
            from: ends.0,
            to: ends.1,
            state: self.state(from, to),
            figures: listed.map_or_else(Figures::default, |it| it.result.figures),
            measured: self.publisher(from).map_or(0, |it| it.received),
            note: listed.map(|it| self.note(it)).unwrap_or_default(),
            last_fault: None,
        };
        if let Some(stale) = self.find_stale(from, to) {
            path.last_fault = Some(stale.result.state);
            path.measured = stale.stale_since.unwrap_or_default();
            path.note = self.stale_note(stale);
        }
        path
    }

    /// Returns what was last seen of a fault that is no longer measured.
    pub(crate) fn stale_note(&self, path: &Listed) -> Text {
        text!("when last measured: {}", self.result(path))
    }
}

fn sentence(counts: PathCounts, without_path: ReachCounts, zones: &[ZoneTunnels]) -> Text {
    let (tested, all) = (counts.tested(), counts.total());
    let verb = |number, one, several| if number == 1 { one } else { several };
    let extent = text!(
        "{} of {} {} {} tested",
        count(tested as u64),
        count(all as u64),
        verb(all, "path", "paths"),
        verb(tested, "was", "were")
    );
    let faults = [
        (counts.down, "is down", "are down"),
        (counts.loss, "loses packets", "lose packets"),
        (
            counts.small_packets,
            "carries only small packets",
            "carry only small packets",
        ),
    ];
    let faults = faults.into_iter().filter(|it| it.0 > 0);
    let faults: Vec<String> = faults
        .map(|(number, one, several)| {
            format!("{} {}", count(number as u64), verb(number, one, several))
        })
        .collect();
    let doubts = match counts.inconclusive {
        0 => Text::new(),
        number => text!(
            ", and {} more {} inconclusive",
            count(number as u64),
            verb(number, "is", "are")
        ),
    };
    let measuring: Vec<_> = zones.iter().filter(|it| it.counts.tested() > 0).collect();
    if all == 0 {
        sentence_without_paths(without_path).into()
    } else if faults.is_empty() && without_path.cut_off > 0 {
        text!("Not all tunnels are sound: {}{}.", extent, doubts)
    } else if tested == 0 {
        text!("Nothing is known of the tunnels: {}{}.", extent, doubts)
    } else if !faults.is_empty() {
        let faults = ic_view::format::sentence_list(&faults);
        text!(
            "Not all tunnels are sound: {}{}. Of those tested, {}.",
            extent,
            doubts,
            faults
        )
    } else if zones
        .iter()
        .all(|it| it.counts.total() == 0 || it.counts.tested() > 0)
    {
        text!("The tunnels answer: {}{}.", extent, doubts)
    } else {
        let sides = named(
            measuring.iter().map(|it| text!("{:name}", it.zone)),
            "zones",
        );
        text!("The tunnels answer from {}: {}{}.", sides, extent, doubts)
    }
}

fn sentence_without_paths(tunnels: ReachCounts) -> &'static str {
    if tunnels.is_empty() {
        "There is no tunnel to test."
    } else if tunnels.cut_off > 0 {
        "Not all tunnels are sound."
    } else if tunnels.reachable == 0 {
        "Nothing is known of the tunnels."
    } else {
        "Marked packets pass between the gateways that were tested."
    }
}
