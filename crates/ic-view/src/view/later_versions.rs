//! Tolerates unknown values in the view of a newer server. If commands rejected such a view, they would fall back to
//! the rows, and lose all findings about connections and members.

use std::fmt;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Subject;

/// Maximum length of the name of an unknown kind, in bytes. A longer one is cut.
const MAX_NAME: usize = 47;

/// The name of a kind of findings that this version does not know. It is an array, so that kinds can be copied.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KindName([u8; MAX_NAME]);

impl KindName {
    fn as_str(&self) -> &str {
        let valid = self.0.utf8_chunks().next().map(|chunk| chunk.valid());
        valid.unwrap_or_default().trim_end_matches('\0')
    }
}

impl fmt::Debug for KindName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(out)
    }
}

impl Serialize for KindName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for KindName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<KindName, D::Error> {
        let name = String::deserialize(deserializer)?;
        let mut bytes = name.bytes();
        Ok(KindName([0; MAX_NAME].map(|_| bytes.next().unwrap_or(0))))
    }
}

/// Reads subjects, and leaves out those of an unknown type.
pub fn known_subjects<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Subject>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum AnySubject {
        Known(Subject),
        Unknown(IgnoredAny),
    }
    let subjects = Vec::<AnySubject>::deserialize(input)?.into_iter();
    let known = subjects.filter_map(|subject| match subject {
        AnySubject::Known(subject) => Some(subject),
        AnySubject::Unknown(_) => None,
    });
    Ok(known.collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::view::{FindingKind, Severity, Subject, View};

    #[test]
    fn findings_of_a_later_server_are_read() {
        let finding = |kind: &str| {
            json!({
                "key": "k", "number": 1, "kind": kind, "severity": "notice", "since": 0, "what": "What",
                "remedy": "", "subjects": [{"router": {"name": "r"}}, {"zone": "az1"}], "later": 1
            })
        };
        let findings = ["of_next_year", "no_port", &"ü".repeat(99)].map(finding);
        let text = json!({"findings": findings}).to_string();
        let view: View = serde_json::from_str(&text).expect("a view");
        let [later, known, long] = view.findings.try_into().expect("all findings");
        assert_eq!(later.kind.name(), "of_next_year");
        assert_eq!(later.severity, Severity::Warning);
        assert_eq!(later.subjects, [Subject::Zone("az1".to_owned())]);
        assert_eq!(known.kind, FindingKind::NoPort);
        assert_eq!(long.kind.name(), "ü".repeat(23));
    }
}
