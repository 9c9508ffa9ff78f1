//! Words the findings about gateways that are cut off.

use std::collections::{BTreeMap, BTreeSet};

use ic_view::extent::part;
use ic_view::finding::{Issue, key, key_name};
use ic_view::format::{age, count};
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Subject};

use super::PlacedCut;
use crate::findings::named;
use crate::survey::Survey;

/// Maximum number of sentences about cuts in the evidence. The others are counted.
const MAX_SENTENCES: usize = 4;

/// Returns in which directions some gateways are cut off.
pub(super) fn directions(has_inbound: bool, has_outbound: bool) -> &'static str {
    match (has_inbound, has_outbound) {
        (true, true) => "to and from",
        (true, false) => "to",
        (false, _) => "from",
    }
}

impl Survey<'_> {
    /// Returns one issue for each group of cuts.
    pub(crate) fn cut_off_issues(&self) -> Vec<Issue> {
        let pairs = &self.layout.pairs;
        let mut groups: BTreeMap<usize, Vec<PlacedCut>> = BTreeMap::new();
        for placed in self.placed(&self.cut_offs) {
            let gateway = pairs.find(placed.cut.group).unwrap_or(placed.sides().0);
            groups.entry(pairs.zone(gateway)).or_default().push(placed);
        }
        let groups = groups.iter();
        groups
            .map(|(zone, cuts)| self.cut_off_issue(*zone, cuts))
            .collect()
    }

    fn cut_off_issue(&self, zone: usize, cuts: &[PlacedCut]) -> Issue {
        let (layout, pairs) = (self.layout, &self.layout.pairs);
        let blamed = BTreeSet::from_iter(cuts.iter().map(|it| it.sides().0));
        let zones = BTreeSet::from_iter(blamed.iter().map(|it| pairs.zone(*it)));
        let far_zones = BTreeSet::from_iter(cuts.iter().map(|it| pairs.zone(it.sides().1)));
        let names = self.gateway_names(&blamed);
        let directions = directions(
            cuts.iter().any(|it| !it.cut.is_sender_blamed),
            cuts.iter().any(|it| it.cut.is_sender_blamed),
        );
        let mut what = if blamed.len() == 1 {
            text!(
                "Gateway {} is cut off: tunnel packets {} it do not arrive",
                names,
                directions
            )
        } else {
            text!(
                "Gateways {} are cut off: tunnel packets {} them do not arrive",
                names,
                directions
            )
        };
        if let Some(time) = self.time_unmeasured(cuts) {
            what = text!("{} (last measured {} ago)", what, time);
        }
        let remedy = text!(
            "Let the firewalls on the way and on the gateways pass the tunnel port between all gateways of these zones, \
             in both directions: by default UDP 6081 for Geneve, and 4789 for VXLAN. Also check the routes, and that no \
             NAT changes a tunnel address. If these gateways are never meant to carry traffic to each other, accept \
             this finding."
        );
        let name = key_name(layout.zone(zone), layout.zone_hashes[zone]);
        let key = key("gateway-cut-off", &[name]);
        let mut issue = Issue::warning(FindingKind::GatewayCutOff, key, what, remedy);
        let all_zones = Vec::from_iter(
            zones
                .union(&far_zones)
                .map(|it| text!("{:name}", layout.zone(*it))),
        );
        let all_zones = named(all_zones.into_iter(), "zones");
        issue.effect = if cuts.iter().any(|it| pairs.may_be_in_use(it.from, it.to)) {
            text!(
                "Traffic between {} that needs these tunnels is probably lost. A transit router, or a port that is not a \
                 router's, may be using them now.",
                all_zones
            )
        } else {
            text!(
                "After a failover that needs these tunnels, traffic between {} would probably be lost.",
                all_zones
            )
        };
        issue.evidence = self.cut_evidence(cuts);
        issue.subjects = zones
            .iter()
            .map(|it| Subject::Zone(layout.zone(*it).to_owned()))
            .collect();
        let ends = BTreeSet::from_iter(
            cuts.iter()
                .map(|it| (it.sides().0, it.cut.is_sender_blamed)),
        );
        let ends = ends.into_iter().map(|(gateway, is_sender)| {
            let direction = if is_sender { "from" } else { "to" };
            format!("{direction} {}", layout.gateway(gateway).chassis)
        });
        let far_zones = far_zones
            .iter()
            .map(|it| format!("zone {}", layout.zone(*it)));
        issue.extent = ends.chain(far_zones).map(|it| part(&it)).collect();
        issue.since = cuts.iter().map(|it| it.cut.since).min();
        issue
    }

    /// Returns for how long none of some cuts has been measured, or `None` if one still is.
    pub(super) fn time_unmeasured(&self, cuts: &[PlacedCut]) -> Option<String> {
        let last = cuts.iter().map(|it| it.cut).max_by_key(|it| it.measured)?;
        (!last.is_measured(self.now)).then(|| age(self.now, last.measured))
    }

    pub(super) fn gateway_names(&self, gateways: &BTreeSet<usize>) -> Text {
        let gateways = gateways.iter().map(|it| self.layout.gateway(*it));
        named(
            gateways.map(|it| text!("{:name} of {:name}", it.host, it.zone)),
            "gateways",
        )
    }

    /// Returns a sentence for each blamed gateway and direction.
    fn cut_evidence(&self, cuts: &[PlacedCut]) -> Text {
        let mut parts: BTreeMap<(usize, bool), Vec<PlacedCut>> = BTreeMap::new();
        for placed in cuts {
            let end = (placed.sides().0, placed.cut.is_sender_blamed);
            parts.entry(end).or_default().push(*placed);
        }
        let mut evidence = text!(
            "The publishers on the gateways send marked packets to each other's tunnel port."
        );
        for cuts in parts.values().take(MAX_SENTENCES) {
            let senders = self.gateway_names(&cuts.iter().map(|it| it.from).collect());
            let listeners = self.gateway_names(&cuts.iter().map(|it| it.to).collect());
            let since = cuts.iter().map(|it| it.cut.since).max().unwrap_or(self.now);
            let result = match self.time_unmeasured(cuts) {
                Some(time) => text!("none arrived when this was last measured, {} ago", time),
                None => text!("none has arrived for {}", age(self.now, since)),
            };
            evidence = text!(
                "{} From {} to {}: {}.",
                evidence,
                senders,
                listeners,
                result
            );
        }
        match parts
            .values()
            .skip(MAX_SENTENCES)
            .map(Vec::len)
            .sum::<usize>()
        {
            0 => evidence,
            1 => text!("{} One more direction fails.", evidence),
            more => text!("{} {} more directions fail.", evidence, count(more as u64)),
        }
    }
}
