//! Answers questions about one transit switch.

use std::collections::BTreeSet;

use ic_view::finding::Issue;
use ic_view::lookup;
use ic_view::text::Text;
use ic_view::view::{FindingKind, Severity, Subject};

use crate::analysis::Analysis;
use crate::findings::all::find_issues_on;
use crate::reach::Reach;

/// The switch whose rows a check reads. The default stands for all.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Scope<'a>(Option<&'a str>);

impl Scope<'_> {
    pub fn is_all(self) -> bool {
        self.0.is_none()
    }

    pub fn has(self, switch: &str) -> bool {
        self.0.is_none_or(|only| only == switch)
    }
}

impl Analysis {
    /// Returns the name of the switch that a user means.
    ///
    /// # Errors
    /// A sentence with the nearest names.
    pub fn find_switch<'a>(&self, typed: &'a str) -> Result<&'a str, Text> {
        let all = || {
            self.switches()
                .into_iter()
                .map(|switch| switch.name)
                .collect()
        };
        lookup::find_switch(typed, |name| self.switches.has_rows(name), all)
    }

    /// Returns the issues that can span several switches, as they would be if only this one were affected. Like the
    /// next method, it is as of the last call of [`Analysis::issues`].
    pub fn issues_on(&self, switch: &str) -> Vec<Issue> {
        find_issues_on(self, Scope(Some(switch)))
    }

    /// Returns the part of an issue about several tenants that concerns one switch. `None` for other issues.
    pub(crate) fn part_on(&self, issue: &Issue, switch: &str) -> Option<Issue> {
        let joined = &self.topology.joined;
        issue
            .switches
            .iter()
            .find(|other| joined.tenant(other) != joined.tenant(switch))?;
        find_part(
            &self.issues_on(switch),
            &issue.key,
            issue.kind,
            &issue.subjects,
        )
        .cloned()
    }

    /// Returns what holds for the paths over one switch. `severity` is that of its worst issue about the rows.
    pub fn reach_on(&self, switch: &str, severity: Option<Severity>) -> Reach {
        let zones = || self.topology.zones_on(switch);
        let advertising = zones()
            .filter(|zone| self.advertises_on(*zone, switch))
            .count();
        let is_open = self.survey.open.contains(switch) && self.switch_fault(switch).is_none();
        match severity {
            Some(Severity::Critical) => Reach::Broken,
            None if advertising == 0 => Reach::NoRoutes,
            None if advertising == zones().count() && is_open => Reach::All,
            _ => Reach::Unproven,
        }
    }
}

/// Returns the one of [`Analysis::issues_on`] that is a part of an issue with this key, kind and subjects.
pub fn find_part<'a>(
    parts: &'a [Issue],
    key: &str,
    kind: FindingKind,
    subjects: &[Subject],
) -> Option<&'a Issue> {
    fn zones(subjects: &[Subject]) -> BTreeSet<&str> {
        subjects.iter().filter_map(Subject::zone).collect()
    }
    // A key can depend on the first of the faults that an issue has.
    let is_alike = |part: &&Issue| part.kind == kind && zones(&part.subjects) == zones(subjects);
    let same = parts.iter().find(|part| part.key == key);
    same.or_else(|| parts.iter().find(is_alike))
}
