//! Acceptances as they are stored: keys in `external_ids` of the southbound database's `IC_SB_Global`. This form is stored
//! data, which every later version must read.
//!
//! The key of a finding can stay while the trouble changes: `overlap-az1-az2` is also the key of the next subnet that
//! these zones share. So an acceptance has the fingerprint of its finding, and does not cover what it did not contain.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::finding::Issue;
use crate::text::Span;
use crate::view::{Finding, Severity, Subject, Timestamp};

/// The beginning of the key in `external_ids`. The key of the finding follows.
pub const KEY_PREFIX: &str = "ovn-ic-db-accepted.";
/// Maximum number of acceptances, as all are in one row. A further one is refused, or ignored if another tool writes it.
pub const MAX_ACCEPTANCES: usize = 200;
/// Maximum length of a reason, in characters. A longer one is refused, or cut if another tool writes it.
pub const MAX_REASON: usize = 300;
/// Maximum number of hashes in a fingerprint. More are replaced by one hash of all of them.
const MAX_HASHES: usize = 64;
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

/// Returns a hash for each fact that makes an issue this one: its kind, that it is critical, its subjects, its details,
/// and the names and addresses in its first sentence. Other words do not count, as they have ages and are reworded.
pub fn fingerprint(issue: &Issue) -> Vec<String> {
    let mut hashes = BTreeSet::from([hash(["kind", &issue.kind.name()])]);
    if issue.severity == Severity::Critical {
        hashes.insert(hash(["critical"]));
    }
    for subject in &issue.subjects {
        match subject {
            Subject::Zone(name) | Subject::Member(name) | Subject::Switch(name) => {
                hashes.insert(hash(["name", name]));
            }
            Subject::Subnet { zone, network } => hashes.extend([
                hash(["name", zone]),
                hash(["name", network]),
                hash(["subnet", zone, network]),
            ]),
            Subject::Port { zone, switch } => hashes.extend([
                hash(["name", zone]),
                hash(["name", switch]),
                hash(["port", zone, switch]),
            ]),
        }
    }
    for span in &issue.what.0 {
        if let Span::Name(name) | Span::Address(name) = span {
            hashes.insert(hash(["name", name]));
        }
    }
    hashes.extend(issue.details.iter().map(|detail| hash(["detail", detail])));
    let hashes: Vec<String> = hashes.iter().map(|hash| format!("{hash:08x}")).collect();
    match hashes.len() <= MAX_HASHES {
        true => hashes,
        false => vec![format!("{:08x}", hash([hashes.concat().as_str()]))],
    }
}

/// Returns the 32-bit FNV-1a hash of texts, each followed by a zero byte. Unlike the standard library's, it never changes.
fn hash<const N: usize>(texts: [&str; N]) -> u32 {
    let bytes = texts.iter().flat_map(|text| text.bytes().chain([0]));
    bytes.fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::{Text, text};
    use crate::view::FindingKind;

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
