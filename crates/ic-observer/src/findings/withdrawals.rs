//! Subnets that a zone has withdrawn because of an overlap.
//!
//! From v1.15.24 on, Kube-OVN puts a local subnet on the deny list within a second of learning a route that overlaps
//! it, and keeps it there permanently. The rows then show neither the overlap nor the subnet, so both are remembered
//! here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_paths::analysis::Analysis;
use ic_rows::row::{RowChange, RowId};
use ic_view::finding::{Issue, shell_argument};
use ic_view::kube_ovn;
use ic_view::text::text;
use ic_view::view::{Command, FindingKind, Subject, Timestamp, Zone};
use ipnet::IpNet;

use super::disconnected_zones::{self, listed};
use crate::reports::clients::{Rival, Withdrawal};
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// A subnet that is withdrawn within this time after a new overlap is assumed to be withdrawn because of it.
const REACTION_TIME: Duration = Duration::from_secs(10);

/// How long a subnet may be missing, as it is while Kube-OVN rebuilds a zone.
const GRACE: Duration = Duration::from_secs(10);

/// Maximum number of withdrawals, and of subnets with a new overlap. Further ones are not remembered.
const MAX_SUBNETS: usize = 1_000;

/// Maximum number of overlapping routes, and of the zone's other subnets, that are stored per withdrawal.
const MAX_RIVALS: usize = 8;
const MAX_KEPT: usize = 64;

/// The withdrawals that still matter.
#[derive(Debug, Default)]
pub struct Withdrawals {
    pub all: Vec<Withdrawal>,
    /// The routes with a recent overlap, by zone and prefix.
    recent: BTreeMap<(RowId, IpNet), (Timestamp, Vec<Rival>)>,
}

impl Withdrawals {
    /// Replaces the withdrawals with those saved before a restart, or with the leader's. A follower that catches up
    /// receives hours of commits at once, so its own conclusions are unreliable.
    pub fn replace(&mut self, mut all: Vec<Withdrawal>) {
        all.truncate(MAX_SUBNETS);
        for withdrawal in &mut all {
            withdrawal.rivals.truncate(MAX_RIVALS);
            withdrawal.kept.truncate(MAX_KEPT);
        }
        self.all = all;
    }

    /// Records changed rows before they are applied to `contents`. Returns the routes that they add.
    pub fn before(
        &mut self,
        time: Timestamp,
        contents: &Analysis,
        rows: &[RowChange],
    ) -> Vec<RowId> {
        self.recent
            .retain(|_, (began, _)| time.since(*began) <= REACTION_TIME);
        for (id, _) in rows
            .iter()
            .filter(|(id, row)| row.is_none() && contents.is_subnet(*id))
        {
            if let Some((zone, prefix)) = contents.route(*id)
                && let Some((_, rivals)) = self.recent.get(&(zone, prefix.trunc()))
                && let Some((_, name)) = contents.zone_of(zone)
            {
                let subnet = prefix.trunc();
                self.all.retain(|it| it.zone != name || it.subnet != subnet);
                self.all.truncate(MAX_SUBNETS - 1);
                let kept = contents.prefixes(name, true).into_iter();
                self.all.push(Withdrawal {
                    zone: name.to_owned(),
                    subnet,
                    rivals: rivals.clone(),
                    kept: kept.filter(|it| *it != subnet).take(MAX_KEPT).collect(),
                });
            }
        }
        let new = rows
            .iter()
            .filter(|(id, row)| row.is_some() && contents.route(*id).is_none());
        new.map(|(id, _)| *id).collect()
    }

    /// Records the overlaps of the routes that [`Withdrawals::before`] returned, once `contents` has the rows.
    pub fn after(&mut self, time: Timestamp, contents: &Analysis, added: &[RowId]) {
        for (id, new) in added
            .iter()
            .filter_map(|id| Some((*id, contents.route(*id)?)))
        {
            if self.recent.len() >= MAX_SUBNETS {
                return;
            }
            for old in contents.rivals(id).take(MAX_SUBNETS) {
                for ((zone, own), (other, prefix), is_newer) in
                    [(old, new, true), (new, old, false)]
                {
                    let (began, rivals) = self.recent.entry((zone, own.trunc())).or_default();
                    *began = time;
                    if let Some((_, zone)) = contents.zone_of(other)
                        && rivals.len() < MAX_RIVALS
                        && !rivals
                            .iter()
                            .any(|it| it.zone == zone && it.prefix == prefix)
                    {
                        let zone = zone.to_owned();
                        rivals.push(Rival {
                            zone,
                            prefix,
                            is_newer,
                        });
                    }
                }
            }
        }
    }

    /// Forgets the withdrawals that have ended, and returns an issue for each zone that still has some.
    pub fn issues(&mut self, contents: &Analysis, zones: &ZoneList) -> Vec<Issue> {
        // A member that has not read the database yet has no zones.
        if zones.iter().len() > 0 {
            self.all.retain(|it| !has_ended(it, contents));
        }
        let names: Vec<_> = self.all.iter().map(|it| it.zone.clone()).collect();
        zones
            .named(&names)
            .map(|zone| self.issue(contents, zones, zone))
            .collect()
    }

    fn issue(&self, contents: &Analysis, list: &ZoneList, zone: &Zone) -> Issue {
        let own: Vec<_> = self.all.iter().filter(|it| it.zone == zone.name).collect();
        let rivals = own.iter().flat_map(|it| &it.rivals);
        let names = |rivals: &mut dyn Iterator<Item = &Rival>| {
            Vec::from_iter(BTreeSet::from_iter(rivals.map(|it| it.zone.clone())))
        };
        let is_advertised = |it: &&Rival| {
            contents
                .prefixes(&it.zone, false)
                .contains(&it.prefix.trunc())
        };
        // If both have withdrawn it, the zone that had it first gets it back.
        let is_claimed = |rival: &&Rival| {
            let mut all = self.all.iter();
            !rival.is_newer
                && all.any(|it| it.zone == rival.zone && it.subnet == rival.prefix.trunc())
        };
        let advertising = names(&mut rivals.clone().filter(is_advertised));
        let blocking = names(
            &mut rivals
                .clone()
                .filter(|it| is_advertised(it) || is_claimed(it)),
        );
        // A zone that has left without cleaning up still has its routes.
        let gone = list.named(&blocking).filter(|it| !it.may_be_running());
        let is_curable = gone.count() == blocking.len();
        let subnets: Vec<_> = own.iter().map(|it| it.subnet.to_string()).collect();
        let zones = |names: &[String]| listed(names, |it| text!("{:name}", it), "and");
        let what = text!(
            "{:name} has withdrawn {} after an overlap with {}",
            zone.name,
            listed(&subnets, |it| text!("{:address}", it), "and"),
            zones(&names(&mut rivals.clone()))
        );
        let cure = zone.platform.remedy(
            text!("Unless the subnet was deleted or hidden on purpose, remove it from `ic-route-blacklist` while the controller is stopped."),
            text!("Check whether the subnet is on the zone's deny list."),
        );
        let remedy = match &blocking[..] {
            [] => cure,
            others if is_curable => text!(
                "First remove {}, but only if permanently decommissioned. {}",
                zones(others),
                cure
            ),
            others => text!(
                "Advertising the subnet again would bring back the overlap. First move {:name} \
                 or {} to a different subnet.",
                zone.name,
                zones(others)
            ),
        };
        let mut issue = disconnected_zones::issue(
            FindingKind::SubnetWithdrawn,
            "withdrawn",
            zone,
            what,
            remedy,
        );
        issue.effect = text!(
            "Other zones cannot reach the pods of {:name} in that subnet.",
            zone.name
        );
        issue.evidence = text!(
            "The route was deleted at most {} s after the overlap began.",
            REACTION_TIME.as_secs()
        );
        let show = |nbctl: &str| format!("{nbctl} get NB_Global . options");
        issue.commands = if is_curable {
            let entries = rivals.flat_map(|it| [it.prefix, it.prefix.trunc()]);
            let entries: BTreeSet<_> = entries.chain(own.iter().map(|it| it.subnet)).collect();
            let kube_ovn =
                kube_ovn::while_stopped(&zone.name, [kube_ovn::allow(&zone.name, entries)]);
            let remove = |name: &String| {
                Command::new(
                    "",
                    format!("ovn-ic-db zone remove {}", shell_argument(name)),
                )
            };
            let own = zone
                .platform
                .commands(kube_ovn, [Command::new(&zone.name, show("ovn-nbctl"))]);
            blocking.iter().map(remove).chain(own).collect()
        } else {
            zone.platform.nbctl(&zone.name, show)
        };
        issue
            .subjects
            .extend(advertising.into_iter().map(Subject::Zone));
        issue.grace = GRACE;
        issue
    }
}

/// Returns whether the zone is removed, or advertises the subnet or a new one.
fn has_ended(withdrawal: &Withdrawal, contents: &Analysis) -> bool {
    let Withdrawal {
        zone, subnet, kept, ..
    } = withdrawal;
    // If the zone had more than `MAX_KEPT` subnets, those after the last stored one may not be new.
    let is_known =
        |it: &IpNet| kept.contains(it) || (kept.len() == MAX_KEPT && Some(it) > kept.last());
    let subnets = contents.prefixes(zone, true);
    contents.zone_id(zone).is_none() || subnets.contains(subnet) || !subnets.iter().all(is_known)
}
