//! The stored form of acceptances: keys in `external_ids` of the southbound database's `IC_SB_Global`. This is a
//! persistent format: every later version must be able to read it.
//!
//! A finding can keep its key while the problem changes: `overlap-az1-az2` is also the key of the next overlap between
//! these zones. So an acceptance stores the finding's fingerprint, and does not cover problems that the finding did not
//! include when it was accepted.

use serde::{Deserialize, Serialize};

use crate::extent;
use crate::finding::hash;
use crate::view::{Ending, Finding, FindingKind, Severity, Timestamp};

/// The beginning of the key in `external_ids`. The key of the finding follows.
pub const KEY_PREFIX: &str = "ovn-ic-db-accepted.";
/// Maximum number of acceptances, as all are in one row. A further one is refused, or ignored if another tool writes it.
pub const MAX_ACCEPTANCES: usize = 200;
/// Maximum length of a reason, in characters. A longer one is refused, or cut if another tool writes it.
pub const MAX_REASON: usize = 300;
/// Time for which a finding must have been over before its acceptance lapses, in milliseconds.
pub const LAPSE_TIME: u64 = 600_000;
/// Maximum length of a stored value, in bytes. A longer one is not read.
const MAX_VALUE: usize = 16 << 10;

/// The value of an acceptance's key, which is stored as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredAcceptance {
    /// Why the finding was accepted. Empty if no reason was given.
    pub reason: String,
    /// The operator's user name. Empty if it is unknown.
    pub user: String,
    /// When the finding was accepted.
    pub time: Timestamp,
    /// See [`Finding::fingerprint`].
    pub fingerprint: Vec<String>,
    /// The end that `--for` has set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// Whether it lapses once its finding is over. `None` if 0.11.0 has stored it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lapses: Option<bool>,
}

/// Returns whether a finding is an outage, whose acceptance must not hide the next one.
pub fn is_outage(finding: &Finding) -> bool {
    finding.severity == Severity::Critical || finding.kind == FindingKind::GatewayCutOff
}

impl StoredAcceptance {
    /// Reads a value. One that cannot be read covers no finding, but is listed, so that it can be revoked.
    pub fn from_value(value: &str) -> StoredAcceptance {
        let value = Some(value).filter(|value| value.len() <= MAX_VALUE);
        let read = value.and_then(|value| serde_json::from_str(value).ok());
        read.unwrap_or_default()
    }

    /// Returns the value to store.
    pub fn to_value(&self) -> String {
        // Strings and numbers always have a JSON form.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Returns whether a finding with this acceptance's key is the accepted one, or what is left of it.
    pub fn covers(&self, finding: &Finding) -> bool {
        // A large fingerprint is a single hash, which does not show that a warning is what is left of a critical finding.
        if finding.is_overlap_of_tags() && self.fingerprint == finding.confirmed_fingerprint() {
            return true;
        }
        let is_accepted = |it: &String| extent::is_extent(it) || self.fingerprint.contains(it);
        if finding.fingerprint.is_empty() || !finding.fingerprint.iter().all(is_accepted) {
            return false;
        }
        // An acceptance of 0.11.0 has no extent until the leader has added the present one.
        let Some(accepted) = extent::parts(&self.fingerprint) else {
            return true;
        };
        let present = extent::parts(&finding.fingerprint).unwrap_or_default();
        present.iter().all(|it| accepted.binary_search(it).is_ok())
    }

    /// Returns whether the time that `--for` has set is over.
    pub fn has_expired(&self, time_of_day: Timestamp) -> bool {
        self.until.is_some_and(|it| it <= time_of_day)
    }

    /// Returns what ends it.
    pub fn ending(&self) -> Ending {
        // A server never sees the findings of `doctor --zone`, so it cannot tell that one is over.
        let is_critical =
            || self.has(hash(["critical"])) && FindingKind::ALL.iter().any(|it| self.is_of(*it));
        if self.until.is_some() {
            Ending::Time
        } else if self.is_of(FindingKind::GatewaySilent) {
            Ending::Publication
        } else if self.lapses.unwrap_or_else(is_critical) {
            Ending::Recovery
        } else {
            Ending::Revocation
        }
    }

    /// Returns whether its finding is known to be of a kind.
    pub fn is_of(&self, kind: FindingKind) -> bool {
        self.has(hash(["kind", &kind.name()]))
    }

    /// Returns whether its finding is known to be about a zone or a member.
    pub fn names(&self, name: &str) -> bool {
        self.has(hash(["name", name]))
    }

    fn has(&self, hash: u32) -> bool {
        self.fingerprint.contains(&format!("{hash:08x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::{Issue, fingerprint};
    use crate::text::{Text, text};
    use crate::view::Subject;

    fn overlap(severity: Severity, networks: impl IntoIterator<Item = u8>) -> Issue {
        let (kind, key) = (FindingKind::SubnetOverlap, "overlap-az1".to_owned());
        let what = text!("{:name} overlaps", "az1");
        let mut issue = Issue::new(kind, severity, key, what, Text::new());
        let subnet = |number| Subject::Subnet {
            zone: "az1".to_owned(),
            network: format!("10.{number}.0.0/16"),
        };
        issue.subjects = networks.into_iter().map(subnet).collect();
        issue
    }

    fn covers(accepted: &Issue, later: Issue) -> bool {
        let acceptance = StoredAcceptance {
            fingerprint: fingerprint(accepted),
            ..StoredAcceptance::default()
        };
        StoredAcceptance::from_value(&acceptance.to_value()).covers(&later.into_finding(0))
    }

    #[test]
    fn acceptance_covers_less_of_the_same_and_nothing_new() {
        let (critical, warning) = (Severity::Critical, Severity::Warning);
        let accepted = overlap(critical, [1, 2]);
        assert!(covers(&accepted, overlap(critical, [2, 1])));
        assert!(covers(&accepted, overlap(warning, [2])));
        assert!(!covers(&accepted, overlap(critical, [1, 2, 3])));
        assert!(!covers(&overlap(warning, [1]), overlap(critical, [1])));
        let changed = |change: fn(&mut Issue)| {
            let mut later = accepted.clone();
            change(&mut later);
            covers(&accepted, later)
        };
        assert!(changed(|it| it.what = Text::from("other words, for 5 min")));
        assert!(!changed(|it| it.what = text!("{:address}", "10.9.0.1")));
        assert!(!changed(|it| it.kind = FindingKind::NoPort));
        assert!(!changed(|it| it.details = vec!["full".to_owned()]));

        let large = overlap(critical, 0..200);
        assert_eq!(fingerprint(&large).len(), 1);
        assert!(covers(&large, overlap(critical, 0..200)));
        assert!(!covers(&large, overlap(critical, 1..201)));
        assert!(covers(&large, overlap(warning, 0..200)));
        assert!(!covers(&overlap(warning, 0..200), large));
    }

    #[test]
    fn extent_may_shrink_but_not_spread_however_large_it_is() {
        let reaching = |zones: std::ops::Range<u32>| Issue {
            extent: zones.map(|it| extent::part(&format!("az{it}"))).collect(),
            ..overlap(Severity::Warning, [1])
        };
        assert!(covers(&reaching(0..1000), reaching(7..900)));
        assert!(!covers(&reaching(0..1000), reaching(7..1001)));
        assert!(covers(&reaching(0..0), reaching(0..3)), "stored by 0.11.0");
        let largest = StoredAcceptance {
            reason: "\u{1}".repeat(MAX_REASON),
            fingerprint: fingerprint(&Issue {
                subjects: overlap(Severity::Warning, 0..30).subjects,
                ..reaching(0..9000)
            }),
            ..StoredAcceptance::default()
        };
        assert_eq!(StoredAcceptance::from_value(&largest.to_value()), largest);
    }

    #[test]
    fn only_critical_findings_that_a_server_sees_lapse_unless_that_is_stored() {
        let ending = |issue: &Issue, until, lapses| {
            let stored = StoredAcceptance {
                fingerprint: fingerprint(issue),
                until,
                lapses,
                ..StoredAcceptance::default()
            };
            stored.ending()
        };
        let mut critical = overlap(Severity::Critical, [1]);
        assert_eq!(ending(&critical, None, None), Ending::Recovery);
        assert_eq!(ending(&critical, None, Some(false)), Ending::Revocation);
        assert_eq!(ending(&critical, Some(7), Some(true)), Ending::Time);
        let warning = overlap(Severity::Warning, [1]);
        assert_eq!(ending(&warning, None, None), Ending::Revocation);
        critical.kind = serde_json::from_str(r#""wrong_route""#).expect("a kind");
        assert_eq!(ending(&critical, None, None), Ending::Revocation);
    }

    /// Databases and backups have this value: its finding must stay accepted in every version.
    #[test]
    fn stored_value_stays_valid() {
        let value = r#"{"reason":"lab","user":"ann","time":7,"later":[1],
            "fingerprint":["6c26daec","8f418f18","9fa1d8ac","c26f0bf8","defb145c"]}"#;
        let acceptance = StoredAcceptance::from_value(value);
        assert_eq!((&*acceptance.reason, &*acceptance.user), ("lab", "ann"));
        assert!(acceptance.covers(&overlap(Severity::Critical, [1]).into_finding(0)));
    }

    #[test]
    fn unreadable_value_covers_nothing() {
        let finding = overlap(Severity::Warning, [1]).into_finding(0);
        for value in ["", "yes", "{", "{}", r#"{"time":-1}"#, &"[".repeat(1 << 20)] {
            assert!(!StoredAcceptance::from_value(value).covers(&finding));
        }
    }
}
