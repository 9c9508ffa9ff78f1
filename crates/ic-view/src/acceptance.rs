//! The stored form of acceptances: keys in `external_ids` of the southbound database's `IC_SB_Global`. This is a
//! persistent format: every later version must be able to read it.
//!
//! A finding can keep its key while the problem changes: `overlap-az1-az2` is also the key of the next overlap between
//! these zones. So an acceptance stores the finding's fingerprint, and does not cover problems that the finding did not
//! include when it was accepted.

use serde::{Deserialize, Serialize};

use crate::view::{Finding, Timestamp};

/// The beginning of the key in `external_ids`. The key of the finding follows.
pub const KEY_PREFIX: &str = "ovn-ic-db-accepted.";
/// Maximum number of acceptances, as all are in one row. A further one is refused, or ignored if another tool writes it.
pub const MAX_ACCEPTANCES: usize = 200;
/// Maximum length of a reason, in characters. A longer one is refused, or cut if another tool writes it.
pub const MAX_REASON: usize = 300;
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
        let is_accepted = |hash: &String| self.fingerprint.contains(hash);
        !finding.fingerprint.is_empty() && finding.fingerprint.iter().all(is_accepted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::{Issue, fingerprint};
    use crate::text::{Text, text};
    use crate::view::{FindingKind, Severity, Subject};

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
