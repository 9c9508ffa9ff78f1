//! Recomputes the parts of an [`Analysis`] that row changes have invalidated.

use std::sync::Arc;

use ic_view::finding::Issue;

use crate::analysis::Analysis;
use crate::findings::all::{find_issues, find_link_issues};
use crate::survey::Survey;
use crate::topology::Topology;

impl Analysis {
    /// Returns what the rows alone show to be wrong, in an order that only depends on the rows.
    pub fn issues(&mut self) -> Arc<[Issue]> {
        if let Some(issues) = &self.issues {
            return Arc::clone(issues);
        }
        self.update_paths();
        let issues: Arc<[Issue]> = find_issues(self).into();
        self.reach = self.find_reach(&issues);
        self.issues = Some(Arc::clone(&issues));
        issues
    }

    /// Makes again what the changes since the last call have outdated.
    pub(crate) fn update_paths(&mut self) {
        self.contents.update_offers();
        let mut is_joined_anew = false;
        if self.link_issues.is_none() || self.survey.had_old_zone != self.has_old_zone() {
            let topology = Topology::new(self);
            is_joined_anew = topology.joined != self.topology.joined
                || topology.abandoned != self.topology.abandoned;
            self.topology = topology;
            self.survey = Survey::new(self);
            self.link_issues = Some(find_link_issues(self));
        }
        self.overlaps
            .update(&self.contents.routes, &self.topology, is_joined_anew);
    }
}
