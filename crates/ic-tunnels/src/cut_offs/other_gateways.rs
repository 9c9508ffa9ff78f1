//! Makes the view's part about the gateways that a failover may need.

use std::collections::{BTreeSet, HashMap};

use ic_view::format::{count, counted};
use ic_view::name_order::compare_names;
use ic_view::text::{Text, text};
use ic_view::view::{OtherGateway, Reach};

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
            if !layout.of_gateway[blamed].is_empty() && self.is_other(other) {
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

    /// Returns whether a port can move to a gateway, and then needs a tunnel that no path measures.
    fn is_other(&self, gateway: usize) -> bool {
        let (layout, pairs) = (self.layout, &self.layout.pairs);
        pairs.has_sibling(gateway)
            && layout.of_gateway[gateway].len() < layout.of_zone[pairs.zone(gateway)].len()
            && pairs.peers(gateway).unmeasured > 0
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
            "its publisher is of 0.11.0, or cannot read Open vSwitch".into()
        } else if publication.peers.is_none() {
            "no tunnel to a far gateway was found in its Open vSwitch".into()
        } else if reports.misses_any(gateway) {
            "it misses marked packets, but the far gateways may not send them, or the zones' paths fail too".into()
        } else {
            "no far gateway has exchanged marked packets with it yet".into()
        };
        (Reach::NotTested, why)
    }
}
