//! Makes the view's part about tunnels for one transit switch.

use std::collections::BTreeSet;

use ic_view::view::{PathState, Tunnels, ZoneTunnels};

use crate::summary::MAX_SHOWN;
use crate::survey::{Listed, Survey};

impl Survey<'_> {
    /// Returns the paths over a switch, and the zones that they connect.
    pub fn view_of_switch(&self, switch: &str) -> Tunnels {
        let layout = self.layout;
        let ports = (0..layout.ends.len()).filter(|port| layout.port(*port).switch == switch);
        let ports: Vec<usize> = ports.collect();
        let (mut zones, mut shown, mut stale) = (Vec::new(), Vec::new(), 0);
        for all in self.zones() {
            let mut zone = ZoneTunnels {
                zone: all.zone,
                publishers: all.publishers,
                silent_publishers: all.silent_publishers,
                other_gateways: all.other_gateways,
                ..ZoneTunnels::default()
            };
            let own: Vec<usize> = ports
                .iter()
                .copied()
                .filter(|port| layout.port(*port).zone == zone.zone)
                .collect();
            let paths = own
                .iter()
                .flat_map(|from| ports.iter().map(move |to| (*from, *to)));
            for (from, to) in paths.filter(|(from, to)| layout.is_path(*from, *to)) {
                let (state, last) = (self.state(from, to), self.find_stale(from, to));
                zone.counts.add(state, 1);
                zone.down_inbound += usize::from(self.state(to, from) == PathState::Down);
                if let Some(path) = self.find(from, to) {
                    zone.figures = zone.figures.worst(path.result.figures);
                }
                stale += usize::from(last.is_some());
                let assumed = last.map_or(state, |path| path.result.state);
                if assumed != PathState::NotTested {
                    // Both directions of a pair stay together where the list is cut.
                    shown.push((assumed.rank(), from.min(to), from.max(to), from, to));
                }
            }
            if !own.is_empty() {
                zones.push(zone);
            }
        }
        shown.sort_unstable();
        let paths = shown
            .iter()
            .take(MAX_SHOWN)
            .map(|&(.., from, to)| self.shown_path(from, to));
        Survey::summarize(zones, paths.collect(), stale)
    }

    /// Returns the switches that some paths lead over.
    pub(crate) fn switches_of(&self, paths: &[Listed]) -> impl Iterator<Item = &str> {
        let ports: BTreeSet<usize> = paths.iter().map(|path| path.from).collect();
        ports
            .into_iter()
            .map(|port| self.layout.port(port).switch.as_str())
    }
}
