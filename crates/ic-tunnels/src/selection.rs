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
        let datapath = layout.pairs.find_datapath(switch);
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
                let (near, far) = self.measured_path((from, to));
                let (state, last) = (self.state(near, far), self.find_stale(near, far));
                let back = self.measured_path((to, from));
                zone.counts.add(state, 1);
                zone.down_inbound += usize::from(self.state(back.0, back.1) == PathState::Down);
                if let Some(path) = self.find(near, far) {
                    zone.figures = zone.figures.worst(path.result.figures);
                }
                stale += usize::from(last.is_some());
                let assumed = last.map_or(state, |path| path.result.state);
                if assumed != PathState::NotTested {
                    // Both directions of a pair stay together where the list is cut.
                    shown.push((assumed.rank(), from.min(to), from.max(to), from, to));
                }
            }
            let has_port = datapath
                .zip(layout.find_zone(&zone.zone))
                .is_some_and(|(datapath, zone)| layout.pairs.has_port(zone, datapath));
            if has_port {
                zones.push(zone);
            }
        }
        shown.sort_unstable();
        let paths = shown
            .iter()
            .take(MAX_SHOWN)
            .map(|&(.., from, to)| self.shown_path(from, to));
        let without_path = datapath.map(|it| self.tunnels_without_path(Some(it)));
        Survey::summarize(
            zones,
            paths.collect(),
            stale,
            without_path.unwrap_or_default(),
        )
    }

    /// Returns the switches that some paths lead over, and those of the unlisted paths that may share their fault.
    pub(crate) fn switches_of(&self, paths: &[Listed]) -> impl Iterator<Item = &str> {
        let layout = self.layout;
        let mut ports: BTreeSet<usize> = paths.iter().map(|path| path.from).collect();
        let mut tunnels = BTreeSet::new();
        for path in paths {
            let (near, far) = (layout.ends[path.from], layout.ends[path.to]);
            if let Some(gateway) = near.gateway
                && layout.of_gateway[gateway].len() > 1
                && self.may_stand_for_others(path)
            {
                tunnels.insert((gateway, far.zone, far.gateway));
            }
        }
        for (gateway, far_zone, far_gateway) in tunnels {
            for &from in &layout.of_gateway[gateway] {
                let far_ports = layout.on_switch(far_zone, &layout.port(from).switch);
                let is_unlisted = |&to: &usize| {
                    layout.ends[to].gateway == far_gateway && self.find(from, to).is_none()
                };
                ports.extend(far_ports.iter().any(is_unlisted).then_some(from));
            }
        }
        ports
            .into_iter()
            .map(|port| self.layout.port(port).switch.as_str())
    }
}
