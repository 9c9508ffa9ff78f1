//! Detects zones that are removed and registered again so often that no other finding outlasts its grace period.
//!
//! Kube-OVN's controller does this every second while it fails to apply a ConfigMap change.

use std::collections::BTreeMap;
use std::time::Duration;

use ic_rows::contents::Contents;
use ic_rows::row::{Row, RowChange};
use ic_view::finding::{Issue, key_of};
use ic_view::kube_ovn;
use ic_view::text::text;
use ic_view::view::{FindingKind, Subject, Timestamp};

use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// A zone that has not been removed for this long is not in a loop.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// Minimum number of removals. A successful ConfigMap change causes one or two.
const MIN_COUNT: u64 = 4;

/// How long the removals must go on.
const GRACE: Duration = Duration::from_secs(15);

/// Maximum number of zones that are followed. Further ones are ignored.
const MAX_ZONES: usize = 1_000;

/// The number of recent removals of each zone, with the times of the first and the last one.
#[derive(Debug, Default)]
pub struct Registrations(BTreeMap<String, (u64, Timestamp, Timestamp)>);

impl Registrations {
    /// Records changed rows. Must be called before they are applied to `contents`.
    pub fn commit(&mut self, time: Timestamp, contents: &Contents, rows: &[RowChange]) {
        for (id, _) in rows.iter().filter(|(_, row)| row.is_none()) {
            if let Some(Row::Zone { name }) = contents.row(*id)
                && (self.0.len() < MAX_ZONES || self.0.contains_key(name))
            {
                let (count, _, last) = self.0.entry(name.clone()).or_insert((0, time, time));
                (*count, *last) = (count.saturating_add(1), time);
            }
        }
    }

    /// Returns an issue for each zone in a loop, also at a moment when it is not registered.
    pub fn issues(&mut self, now: Timestamp, zones: &ZoneList) -> Vec<Issue> {
        self.0.retain(|_, (.., last)| now.since(*last) <= MAX_PAUSE);
        let loops = self.0.iter().filter(|(_, (count, ..))| *count >= MIN_COUNT);
        let issues = loops.map(|(name, (_, first, _))| {
            let zone = zones.iter().find(|it| it.name == *name);
            let platform = zone.map(|it| it.platform).unwrap_or_default();
            let what = text!("{:name} is repeatedly removed and registered again", name);
            let remedy = platform.remedy(
                text!("If the zone's controller logs an error, correct its ConfigMap (usually \
                    `gw-nodes`) and restart the controller. If it logs no error, run `ovn-ic-db \
                    events` to see which client removes the zone."),
                text!("Run `ovn-ic-db events` to see which client removes the zone."),
            );
            let (kind, key) = (FindingKind::RegistrationLoop, key_of("registration", name));
            let mut issue = Issue::critical(kind, key, what, remedy);
            issue.effect = text!("The zone's gateways, ports and routes are deleted each time, so no other zone can reach it.");
            issue.evidence = text!("Its Availability_Zone row keeps being deleted.");
            let kube_ovn = [kube_ovn::log(name)].into_iter().chain(kube_ovn::correct_gateways(name));
            issue.commands = platform.commands(kube_ovn, []);
            issue.subjects = vec![Subject::Zone(name.clone())];
            (issue.since, issue.grace) = (Some(*first), GRACE);
            issue
        });
        issues.collect()
    }
}
