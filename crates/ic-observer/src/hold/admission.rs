//! Decides whether an `ovn-ic` gets the northbound rows.
//!
//! One that resumes from a known transaction has only this database's switches. Any other may belong to a zone that has
//! more, and would delete them. A restart erases the ID but not the zone's switches, so the decision rests on what the
//! server knows of the loss.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use ic_view::view::Timestamp;

use crate::time::Time;

/// Time after its first southbound session in which a running zone writes its ports.
const SHOW_TIME: Duration = Duration::from_secs(3);
/// The part of that time that the evidence must cover. It is renewed once a second.
const OBSERVED_TIME: Duration = Duration::from_secs(2);

/// The transaction from which an `ovn-ic` resumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transaction {
    Known,
    Unknown,
    /// It has just started, or its last server was a standalone `ovsdb-server`.
    Missing,
}

/// What the server knows of its northbound database.
#[derive(Debug, Clone, Copy)]
pub enum Situation<'a> {
    /// It has no mark.
    Unmarked {
        /// Whether the server knows the transactions that sound zones have seen.
        knows_transactions: bool,
    },
    /// This member may have repaired its file, and needs a quorum to renew the mark.
    Repaired,
    Marked {
        /// See [`crate::reports::member::KnownTransactions::is_new`].
        is_new: bool,
        /// Whether a zone that does not show its switches has resumed from an unknown transaction.
        has_silent_zone: bool,
        /// `None` until the observer has looked at the database with this mark.
        evidence: Option<&'a LossEvidence>,
    },
}

/// What the rows and the southbound sessions show of a loss.
#[derive(Debug, Clone, Default)]
pub struct LossEvidence {
    /// When the observer has collected it.
    pub time: Timestamp,
    /// Whether the server has just started, and lacks the southbound rows.
    pub awaits_rows: bool,
    /// Whether every running `ovn-ic` has had the time to connect.
    pub has_met_zones: bool,
    /// Whether the northbound database lacks a switch on which a zone has a port, although nobody has deleted it.
    pub is_switch_lost: bool,
    /// The hosts whose zones are known, and have no port on such a switch.
    pub unaffected_hosts: HashSet<String>,
    /// When each host opened its first southbound session. Kube-OVN restarts a waiting `ovn-ic` each second, so the
    /// age of its present session would never be enough.
    pub first_contacts: HashMap<String, Timestamp>,
}

impl LossEvidence {
    /// Returns whether a known loss may affect the zone of an `ovn-ic` without an ID.
    pub fn may_affect(&self, host: &str, has_silent_zone: bool) -> bool {
        has_silent_zone || self.is_switch_lost && !self.unaffected_hosts.contains(host)
    }
}

/// Why an `ovn-ic` is held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// See [`Situation::Repaired`].
    Repair,
    /// It has seen data that this database never had.
    OtherData,
    /// A loss is known, and its zone may be affected.
    Loss,
    /// The zones have not had the time to show a loss.
    FirstContact,
}

/// Returns why the `ovn-ic` at `host` must be held back, or `None` if it is served.
pub fn reason_to_hold(
    now: Timestamp,
    host: &str,
    transaction: Transaction,
    situation: Situation<'_>,
) -> Option<Reason> {
    let (is_new, evidence) = match (situation, transaction) {
        (Situation::Repaired, _) => return Some(Reason::Repair),
        (_, Transaction::Known) | (Situation::Unmarked { .. }, Transaction::Missing) => {
            return None;
        }
        (Situation::Unmarked { knows_transactions }, Transaction::Unknown) => {
            return knows_transactions.then_some(Reason::OtherData);
        }
        (Situation::Marked { .. }, Transaction::Unknown) => return Some(Reason::OtherData),
        (
            Situation::Marked {
                has_silent_zone: true,
                ..
            },
            _,
        ) => return Some(Reason::Loss),
        (Situation::Marked { evidence: None, .. }, _) => return Some(Reason::FirstContact),
        (
            Situation::Marked {
                is_new,
                evidence: Some(evidence),
                ..
            },
            _,
        ) => (is_new, evidence),
    };
    if evidence.may_affect(host, false) {
        return Some(Reason::Loss);
    }
    let must_wait = match evidence.first_contacts.get(host) {
        Some(&first) if is_new || evidence.is_switch_lost => {
            now.since(first) < SHOW_TIME || evidence.time.since(first) < OBSERVED_TIME
        }
        _ => is_new,
    };
    (must_wait || evidence.awaits_rows).then_some(Reason::FirstContact)
}

#[cfg(test)]
mod tests {
    use super::Reason::{FirstContact, Loss, OtherData, Repair};
    use super::*;

    const NOW: Timestamp = 10_000;

    fn reasons(host: &str, situation: Situation<'_>) -> [Option<Reason>; 3] {
        [
            Transaction::Known,
            Transaction::Unknown,
            Transaction::Missing,
        ]
        .map(|it| reason_to_hold(NOW, host, it, situation))
    }

    #[test]
    fn database_without_a_mark_holds_only_unknown_transactions() {
        let unmarked = |knows_transactions| Situation::Unmarked { knows_transactions };
        assert_eq!(reasons("a", unmarked(true)), [None, Some(OtherData), None]);
        assert_eq!(reasons("a", unmarked(false)), [None; 3]);
        assert_eq!(reasons("a", Situation::Repaired), [Some(Repair); 3]);
    }

    #[test]
    fn zone_without_an_id_is_held_while_a_loss_is_known_or_may_show() {
        for (facts, expected) in [
            ("", None),
            ("arriving", None),
            ("unobserved", Some(FirstContact)),
            ("loading", Some(FirstContact)),
            ("new", Some(FirstContact)),
            ("new arriving", Some(FirstContact)),
            ("new connected", None),
            ("new connected outdated", Some(FirstContact)),
            ("lost", Some(Loss)),
            ("lost new connected", Some(Loss)),
            ("lost unaffected", None),
            ("lost unaffected connected", None),
            ("lost unaffected arriving", Some(FirstContact)),
            ("silent unaffected connected", Some(Loss)),
        ] {
            let has = |word| facts.split(' ').any(|it| it == word);
            let contacts = [("arriving", NOW - 2_500), ("connected", NOW - 3_000)];
            let contacts = contacts.into_iter().filter(|it| has(it.0));
            let evidence = LossEvidence {
                time: if has("outdated") { NOW - 2_000 } else { NOW },
                awaits_rows: has("loading"),
                is_switch_lost: has("lost"),
                unaffected_hosts: has("unaffected")
                    .then(|| "a".to_owned())
                    .into_iter()
                    .collect(),
                first_contacts: contacts.map(|it| ("a".to_owned(), it.1)).collect(),
                ..LossEvidence::default()
            };
            let situation = Situation::Marked {
                is_new: has("new"),
                has_silent_zone: has("silent"),
                evidence: Some(&evidence).filter(|_| !has("unobserved")),
            };
            assert_eq!(
                reasons("a", situation),
                [None, Some(OtherData), expected],
                "{facts}"
            );
        }
    }
}
