//! A member's health issues, for reporting to the administrator.

use std::collections::BTreeMap;

/// Maximum number of subjects. When it is exceeded, the subject with the oldest text is dropped. There is a limit
/// because each host that connects can add a subject.
const MAX_SUBJECTS: usize = 32;

/// Latest text for each subject.
#[derive(Debug, Default)]
pub(super) struct HealthIssues {
    /// Texts by subject, each with a sequence number that gives the order of insertion.
    by_subject: BTreeMap<String, (u64, String)>,
    /// Number of insertions so far.
    insertions: u64,
}

impl HealthIssues {
    pub(super) fn insert(&mut self, subject: &str, text: String) {
        self.insertions += 1;
        self.by_subject
            .insert(subject.to_owned(), (self.insertions, text));
        if self.by_subject.len() > MAX_SUBJECTS {
            let oldest = self
                .by_subject
                .iter()
                .min_by_key(|(_, (insertion, _))| *insertion);
            if let Some(oldest) = oldest.map(|(subject, _)| subject.clone()) {
                self.by_subject.remove(&oldest);
            }
        }
    }

    /// Removes a subject, because its issue is resolved.
    pub(super) fn remove(&mut self, subject: &str) {
        self.by_subject.remove(subject);
    }

    /// Returns all texts, sorted by subject.
    pub(super) fn texts(&self) -> Vec<String> {
        self.by_subject
            .values()
            .map(|(_, text)| text.clone())
            .collect()
    }
}

/// Returns the address of an incoming peer without its port, which differs for each connection.
pub(super) fn without_port(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_subject_is_dropped_when_full() {
        let mut issues = HealthIssues::default();
        for n in 0..1000 {
            issues.insert("kept", format!("kept {n}"));
            issues.insert(&format!("subject {n}"), n.to_string());
        }
        assert_eq!(issues.by_subject.len(), MAX_SUBJECTS);
        assert!(issues.texts().contains(&"kept 999".to_owned()));
        assert!(issues.by_subject.contains_key("subject 999"));
        issues.remove("kept");
        assert!(!issues.by_subject.contains_key("kept"));
    }

    #[test]
    fn port_is_removed_from_address() {
        assert_eq!(without_port("tcp:10.0.0.1:5000"), "tcp:10.0.0.1");
        assert_eq!(without_port("tcp:[::1]:5000"), "tcp:[::1]");
    }
}
