//! The subnets that zones have stopped advertising, for the command that takes them off Kube-OVN's deny list.
//!
//! Emptying the whole list would need no history, but would also publish subnets that are denied because of an overlap.
//! The other zone that has them would then withdraw its own.

use std::collections::{BTreeMap, VecDeque};

use ic_rows::contents::Contents;
use ic_rows::row::{RowChange, RowId};
use ic_view::finding::Issue;
use ic_view::kube_ovn;
use ic_view::view::{FindingKind, Subject};
use ipnet::IpNet;

/// Maximum number of subnets per zone. The oldest deletion is dropped first.
const MAX_SUBNETS: usize = 16;

/// The last deleted subnets of each registered zone.
#[derive(Debug, Default)]
pub struct FormerSubnets(BTreeMap<RowId, VecDeque<IpNet>>);

impl FormerSubnets {
    /// Records changed rows. Must be called before they are applied to `contents`.
    pub fn commit(&mut self, contents: &Contents, rows: &[RowChange]) {
        let deleted = rows
            .iter()
            .filter(|(id, row)| row.is_none() && contents.is_subnet(*id));
        for (zone, prefix) in deleted.filter_map(|(id, _)| contents.route(*id)) {
            let subnets = self.0.entry(zone).or_default();
            subnets.retain(|it| *it != prefix.trunc());
            subnets.push_front(prefix.trunc());
            subnets.truncate(MAX_SUBNETS);
        }
    }

    /// Forgets removed zones, and replaces the placeholder in commands with the subnets that would cause no overlap.
    pub fn fill_in(&mut self, contents: &Contents, issues: &mut [Issue]) {
        self.0.retain(|zone, _| contents.row(*zone).is_some());
        for issue in issues
            .iter_mut()
            .filter(|it| it.kind == FindingKind::NoSubnet)
        {
            let Some(zone) = issue.subjects.first().and_then(Subject::zone) else {
                continue;
            };
            let former = contents.zone_id(zone).and_then(|id| self.0.get(&id));
            let former = former.into_iter().flatten().copied();
            let mut free: Vec<_> = former.filter(|it| !contents.is_overlapped(*it)).collect();
            free.sort();
            let placeholder = kube_ovn::allow_unknown(zone);
            if !free.is_empty()
                && let Some(command) = issue.commands.iter_mut().find(|it| **it == placeholder)
            {
                *command = kube_ovn::allow(zone, free);
            }
        }
    }
}
