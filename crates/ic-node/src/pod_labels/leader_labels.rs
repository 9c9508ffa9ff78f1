//! The pod labels that show which databases a server leads.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};

/// Label of the leader of the northbound database. `kubectl ko` selects the pod by it.
const NORTHBOUND: &str = "ovn-ic-nb-leader";
/// Label of the leader of the southbound database.
const SOUTHBOUND: &str = "ovn-ic-sb-leader";

/// The values of both labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderLabels {
    /// Whether the server leads `OVN_IC_Northbound`.
    pub northbound: bool,
    /// Whether the server leads `OVN_IC_Southbound`.
    pub southbound: bool,
}

impl LeaderLabels {
    /// The labels of a server that leads no database.
    pub const NONE: LeaderLabels = LeaderLabels {
        northbound: false,
        southbound: false,
    };

    /// Reads the labels of a pod. Returns `None` if one is missing or invalid.
    pub fn of_labels(labels: &BTreeMap<String, String>) -> Option<LeaderLabels> {
        let says = |name: &str| labels.get(name)?.parse::<bool>().ok();
        Some(LeaderLabels {
            northbound: says(NORTHBOUND)?,
            southbound: says(SOUTHBOUND)?,
        })
    }

    /// Returns the JSON merge patch (RFC 7386) that sets both labels and does not change others.
    pub fn patch(self) -> Value {
        json!({"metadata": {"labels": {
            NORTHBOUND: self.northbound.to_string(),
            SOUTHBOUND: self.southbound.to_string(),
        }}})
    }
}

impl fmt::Display for LeaderLabels {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LeaderLabels {
            northbound,
            southbound,
        } = self;
        write!(out, "{NORTHBOUND}={northbound}, {SOUTHBOUND}={southbound}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn patch_sets_both_labels() {
        for (northbound, southbound) in [(false, false), (true, false), (true, true)] {
            let leading = LeaderLabels {
                northbound,
                southbound,
            };
            let patch = leading.patch();
            let set: BTreeMap<String, String> =
                serde_json::from_value(patch["metadata"]["labels"].clone()).expect("labels");
            assert_eq!(set.len(), 2, "no other label is changed");
            assert_eq!(LeaderLabels::of_labels(&set), Some(leading));
        }
    }

    #[test]
    fn missing_or_invalid_labels_are_none() {
        assert_eq!(LeaderLabels::of_labels(&labels(&[])), None);
        let one = [(NORTHBOUND, "true"), ("app", "ovn-ic-server")];
        assert_eq!(LeaderLabels::of_labels(&labels(&one)), None);
        let strange = [(NORTHBOUND, "true"), (SOUTHBOUND, "yes")];
        assert_eq!(LeaderLabels::of_labels(&labels(&strange)), None);
    }
}
