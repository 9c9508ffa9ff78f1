//! Makes the view's part about the gateways whose tunnels no path measures.

use std::collections::{BTreeSet, HashMap};

use ic_view::format::{count, counted};
use ic_view::name_order::compare_names;
use ic_view::text::{Text, text};
use ic_view::view::{OtherGateway, Reach, ReachCounts};

use super::PlacedCut;
use super::issues::directions;
use super::reports::Direction;
use crate::survey::Survey;

impl Survey<'_> {
    /// Returns the other gateways of each zone.
    pub(crate) fn other_gateways(&self) -> Vec<Vec<OtherGateway>> {
        let layout = self.layout;
        let mut cuts: HashMap<usize, Vec<PlacedCut>> = HashMap::new();
        for placed in self.placed(&self.cut_offs) {
            let (blamed, other) = placed.sides();
            cuts.entry(blamed).or_default().push(placed);
            // Whichever end is at fault, a failover to a gateway that misses an active one loses traffic.
            let is_active =
                !layout.of_gateway[blamed].is_empty() || !layout.pairs.has_sibling(blamed);
            if is_active && self.is_other(other) {
                cuts.entry(other).or_default().push(placed);
            }
        }
        let mut zones = vec![Vec::new(); layout.of_zone.len()];
        for gateway in 0..layout.of_gateway.len() {
            let (state, note) = match cuts.get(&gateway) {
                Some(cuts) => (Reach::CutOff, self.cut_note(gateway, cuts)),
                None if self.is_other(gateway) => self.reach(gateway),
                None => continue,
            };
            zones[layout.pairs.zone(gateway)].push(OtherGateway {
                gateway: layout.gateway(gateway).host.clone(),
                state,
                note,
            });
        }
        for gateways in &mut zones {
            gateways.sort_by(|a, b| {
                a.state
                    .rank()
                    .cmp(&b.state.rank())
                    .then_with(|| compare_names(&a.gateway, &b.gateway))
            });
        }
        zones
    }

    /// Counts the tunnels that may carry traffic today, although no path measures them. With a `datapath`, only those
    /// between its zones count.
    pub(crate) fn tunnels_without_path(&self, datapath: Option<usize>) -> ReachCounts {
        let pairs = &self.layout.pairs;
        let mut counts = ReachCounts::default();
        let is_wanted = |gateway| datapath.is_none_or(|it| pairs.has_port(pairs.zone(gateway), it));
        for near in (0..self.layout.of_gateway.len())
            .filter(|it| pairs.has_port_without_echoes(*it) && is_wanted(*it))
        {
            for far in self.peers_in_use(near).filter(|it| is_wanted(*it)) {
                // The far gateway counts this pair.
                if far < near
                    && pairs.has_port_without_echoes(far)
                    && pairs.peers(far).find(near).is_some()
                {
                    continue;
                }
                let ways = [(near, far), (far, near)];
                let is_cut = |&(from, to): &(usize, usize)| {
                    let ids = (pairs.id(from), pairs.id(to));
                    self.cut_offs.cuts.contains_key(&ids)
                };
                let is_heard = |&(from, to): &(usize, usize)| {
                    self.reports.direction(from, to) == Direction::Heard
                };
                if ways.iter().any(is_cut) {
                    counts.cut_off += 1;
                } else if ways.iter().all(is_heard) {
                    counts.reachable += 1;
                } else {
                    counts.not_tested += 1;
                }
            }
        }
        counts
    }

    /// Returns the peers to which a gateway may send traffic today, although no path measures that.
    fn peers_in_use(&self, gateway: usize) -> impl Iterator<Item = usize> {
        let pairs = &self.layout.pairs;
        let peers = pairs.peers(gateway).places.iter().map(|it| *it as usize);
        peers
            .filter(move |it| pairs.may_be_in_use(gateway, *it) && !pairs.is_measured(gateway, *it))
    }

    /// Returns whether a gateway needs a tunnel that no path measures, today or after a port has moved to it.
    fn is_other(&self, gateway: usize) -> bool {
        let (layout, pairs) = (self.layout, &self.layout.pairs);
        let can_gain_port = pairs.has_sibling(gateway)
            && layout.of_gateway[gateway].len() < layout.of_zone[pairs.zone(gateway)].len();
        if can_gain_port {
            pairs.peers(gateway).unmeasured > 0
        } else {
            pairs.has_any_port_without_echoes && self.peers_in_use(gateway).next().is_some()
        }
    }

    fn cut_note(&self, gateway: usize, cuts: &[PlacedCut]) -> Text {
        let far = cuts
            .iter()
            .map(|it| if it.from == gateway { it.to } else { it.from });
        let note = text!(
            "no marked packet passes {} {}",
            directions(
                cuts.iter().any(|it| it.from == gateway),
                cuts.iter().any(|it| it.to == gateway),
            ),
            self.gateway_names(&BTreeSet::from_iter(far))
        );
        match self.time_unmeasured(cuts) {
            Some(time) => text!("{} (last measured {} ago)", note, time),
            None => note,
        }
    }

    fn reach(&self, gateway: usize) -> (Reach, Text) {
        let (pairs, reports) = (&self.layout.pairs, &self.reports);
        let Some(publication) = reports.publication(gateway) else {
            return (Reach::NotTested, "it does not publish".into());
        };
        let peers = pairs.peers(gateway);
        let both_ways = reports.heard_by(gateway).filter(|it| {
            reports.direction(gateway, *it) == Direction::Heard && !pairs.is_measured(gateway, *it)
        });
        let both_ways = both_ways.count();
        if both_ways > 0 {
            let note = text!(
                "marked packets pass both ways with {} of {}{}",
                count(both_ways as u64),
                counted(peers.unmeasured, "far gateway"),
                if peers.is_capped {
                    "; further ones are not tested"
                } else {
                    ""
                }
            );
            return (Reach::Reachable, note);
        }
        let why = if let Some(bypass) = publication.bypass {
            text!("{} may hide the marked packets", bypass.words())
        } else if publication.port_mtu.is_none() {
            "its publisher is an older one, or cannot read Open vSwitch".into()
        } else if publication.peers.is_none() {
            "its Open vSwitch has no tunnel to a far gateway, or its publisher is an older one"
                .into()
        } else if reports.report(gateway).is_none() {
            "its publisher is an older one, or does not have the latest rows yet".into()
        } else if reports.misses_any(gateway) {
            "it misses marked packets, but the far gateways may not send them, or the zones' paths fail too".into()
        } else {
            "no far gateway has exchanged marked packets with it yet".into()
        };
        (Reach::NotTested, why)
    }
}
