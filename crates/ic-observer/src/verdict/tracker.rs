//! Tracks when each finding began, and numbers the findings.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::view::{Finding, Timestamp};

use super::acceptances::Acceptances;
use super::ranking::rank;
use crate::reports::member::FindingStart;
use crate::time::Time;

/// A finding that comes back within this time keeps its identity and start time.
const MAX_ABSENCE: Duration = Duration::from_secs(10);

/// Maximum number of findings. The least urgent ones are left out.
const MAX_FINDINGS: usize = 1_000;

/// What is wrong, and since when.
#[derive(Debug, Default)]
pub struct Tracker {
    tracked: BTreeMap<String, Tracked>,
    /// Start times known from other members or from the previous run.
    known_starts: HashMap<String, Timestamp>,
    findings: Vec<Finding>,
    /// The result of [`rank`] for `findings`.
    outage_size: usize,
    /// The findings that are accepted. They have no number.
    accepted: Vec<Finding>,
    /// The issues that are still within their grace period, and that no acceptance covers. They have no number.
    pending: Vec<Finding>,
    last_update: Timestamp,
}

/// An issue that is present, or was a moment ago.
#[derive(Debug)]
struct Tracked {
    /// When it began, without regard to short gaps.
    since: Timestamp,
    /// Since when it has been there without a gap.
    present_since: Timestamp,
    seen: Timestamp,
    /// Whether it has outlasted its grace period at some point.
    counts: bool,
    /// See [`Issue::unaffected`].
    unaffected: usize,
}

impl Tracker {
    /// Returns a tracker that only has some findings, so that they can get a verdict of their own.
    pub fn of(mut findings: Vec<Finding>) -> Tracker {
        Tracker {
            outage_size: rank(&mut findings, |_| 0),
            findings,
            ..Tracker::default()
        }
    }

    /// Sets the start times known from other members or from the previous run.
    pub fn set_known_starts<'a>(&mut self, starts: impl Iterator<Item = &'a FindingStart>) {
        self.known_starts.clear();
        for start in starts.take(MAX_FINDINGS * 8) {
            let known = self.known_starts.entry(start.key.clone());
            let known = known.or_insert(start.since);
            *known = start.since.min(*known);
        }
    }

    /// Updates the findings from the complete list of current issues.
    pub fn update(&mut self, now: Timestamp, issues: Vec<Issue>, acceptances: &Acceptances) {
        let last_update = std::mem::replace(&mut self.last_update, now);
        let (mut findings, mut pending) = (Vec::new(), Vec::new());
        for issue in issues {
            let known = self.known_starts.get(&issue.key).copied();
            let start = issue.since.into_iter().chain(known).min().unwrap_or(now);
            let tracked = self.tracked.entry(issue.key.clone()).or_insert(Tracked {
                since: start,
                present_since: now,
                seen: now,
                counts: false,
                unaffected: 0,
            });
            if tracked.seen < last_update {
                tracked.present_since = now;
                if !tracked.counts {
                    tracked.since = start;
                }
            }
            tracked.since = tracked.since.min(start);
            tracked.seen = now;
            tracked.unaffected = issue.unaffected;
            let present_since = issue.since.unwrap_or(now).min(tracked.present_since);
            tracked.counts |= known.is_some() || now.since(present_since) >= issue.grace;
            let finding = issue.into_finding(tracked.since);
            if tracked.counts {
                findings.push(finding);
            } else if !acceptances.covers(now, &finding) {
                pending.push(finding);
            }
        }
        self.tracked
            .retain(|_, tracked| now.since(tracked.seen) <= MAX_ABSENCE);
        (self.accepted, findings) = findings
            .into_iter()
            .partition(|it| acceptances.covers(now, it));
        let unaffected = |it: &Finding| self.tracked.get(&it.key).map_or(0, |it| it.unaffected);
        self.outage_size = rank(&mut findings, unaffected);
        rank(&mut pending, unaffected);
        findings.truncate(MAX_FINDINGS);
        pending.truncate(MAX_FINDINGS);
        for (i, finding) in findings.iter_mut().enumerate() {
            finding.number = i + 1;
        }
        (self.findings, self.pending) = (findings, pending);
    }

    /// Returns the findings that are not accepted.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }

    /// Returns the number of zones in the most urgent outage, or 0 if no finding names a zone.
    pub fn outage_size(&self) -> usize {
        self.outage_size
    }

    pub fn pending(&self) -> &[Finding] {
        &self.pending
    }

    pub fn accepted(&self) -> &[Finding] {
        &self.accepted
    }

    /// Returns all findings, accepted or not.
    pub fn all(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().chain(&self.accepted)
    }

    /// Returns when an issue was last present, or `None` if that is so long ago that it would count as new.
    pub fn last_seen(&self, key: &str) -> Option<Timestamp> {
        self.tracked.get(key).map(|tracked| tracked.seen)
    }

    /// Returns the findings' start times.
    pub fn starts(&self) -> Vec<FindingStart> {
        self.all()
            .map(|finding| FindingStart {
                key: finding.key.clone(),
                since: finding.since,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use ic_view::text::Text;
    use ic_view::view::{FindingKind, Severity};

    use super::*;

    fn issue(key: &str, severity: Severity, grace: u64) -> Issue {
        let kind = FindingKind::NoGateway;
        let what = Text::from("what");
        let mut issue = Issue::new(kind, severity, key.to_owned(), what.clone(), what);
        issue.grace = Duration::from_millis(grace);
        issue
    }

    /// Returns the findings as `1 key since`.
    fn update(tracker: &mut Tracker, now: Timestamp, issues: Vec<Issue>) -> String {
        tracker.update(now, issues, &Acceptances::default());
        let findings = tracker.findings().iter();
        let findings = findings.map(|f| format!("{} {} {}", f.number, f.key, f.since));
        findings.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn issues_count_after_their_grace_and_keep_their_start() {
        let mut tracker = Tracker::default();
        let a = || issue("a", Severity::Warning, 5000);
        assert_eq!(update(&mut tracker, 1000, vec![a()]), "");
        // A gap within the grace period restarts it.
        assert_eq!(update(&mut tracker, 2000, vec![]), "");
        assert_eq!(update(&mut tracker, 3000, vec![a()]), "");
        assert_eq!(update(&mut tracker, 7000, vec![a()]), "");
        assert_eq!(tracker.pending()[0].since, 3000);
        assert_eq!(update(&mut tracker, 8000, vec![a()]), "1 a 3000");
        assert_eq!(tracker.pending(), []);
        // A short gap after that does not.
        assert_eq!(update(&mut tracker, 9000, vec![]), "");
        assert_eq!(update(&mut tracker, 10_000, vec![a()]), "1 a 3000");
        assert_eq!(update(&mut tracker, 21_000, vec![]), "");
        assert_eq!(update(&mut tracker, 22_000, vec![a()]), "");
    }

    #[test]
    fn critical_findings_come_first_and_then_the_oldest() {
        let mut tracker = Tracker::default();
        let (c, w) = (Severity::Critical, Severity::Warning);
        update(&mut tracker, 1000, vec![issue("w", w, 0)]);
        update(&mut tracker, 2000, vec![issue("w", w, 0), issue("d", c, 0)]);
        let all = vec![issue("a", c, 0), issue("d", c, 0), issue("w", w, 0)];
        let expected = "1 d 2000, 2 a 3000, 3 w 1000";
        assert_eq!(update(&mut tracker, 3000, all), expected);
    }

    #[test]
    fn the_earliest_start_that_a_member_knows_counts() {
        let mut tracker = Tracker::default();
        let starts = [700, 500, 600].map(|since| FindingStart {
            key: "a".to_owned(),
            since,
        });
        tracker.set_known_starts(starts.iter());
        let issue = issue("a", Severity::Warning, 5000);
        assert_eq!(update(&mut tracker, 1000, vec![issue]), "1 a 500");
    }
}
