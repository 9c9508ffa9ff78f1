//! Decides whether an `ovn-ic` gets the northbound rows.
//!
//! One that resumes from a known transaction has only this database's switches. Any other may belong to a zone that has
//! more, and would delete them. A restart erases the ID but not the zone's switches, so the decision rests on what the
//! server knows of the loss.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use ic_view::view::Timestamp;

use super::decision::RECONNECT_TIME;
use super::phase::Phase;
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
    /// This member does not know it, and has yet to hear whether the others do.
    Undecided,
    /// It has just started, its last server was a standalone `ovsdb-server`, or the cluster cannot check IDs.
    Missing,
}

/// What the server knows of its northbound database.
#[derive(Debug, Clone, Copy)]
pub struct Situation<'a> {
    pub phase: Phase,
    /// Whether a zone that does not show its switches has resumed from an unknown transaction.
    pub has_opaque_zone: bool,
    /// See [`crate::reports::member::KnownTransactions::served_hosts`].
    pub served_hosts: &'a BTreeSet<String>,
    /// Empty until the observer has looked at the database with this mark.
    pub evidence: &'a LossEvidence,
}

/// What the rows and the southbound sessions show of a loss.
#[derive(Debug, Clone, Default)]
pub struct LossEvidence {
    /// When the observer has collected it.
    pub time: Timestamp,
    pub is_northbound_served: bool,
    pub is_southbound_served: bool,
    /// Whether the members are a majority of `NODE_IPS`. True for a standalone server.
    pub has_majority: bool,
    /// Whether a zone is registered that no session of this process has written. Set only in [`Phase::Founding`].
    pub has_earlier_zones: bool,
    /// Whether a switch or router is lost. See `losses.rs`.
    pub is_switch_lost: bool,
    /// The switches and routers that the zones have had, and that nobody has deleted from the northbound database.
    pub missing_switches: Vec<String>,
    /// The hosts that are held for their ID, and have had the chance to show their switches.
    pub shown_hosts: HashSet<String>,
    /// The hosts whose zones are known, and have no port on such a switch.
    pub unaffected_hosts: HashSet<String>,
    /// When each host opened its first southbound session. Kube-OVN restarts a waiting `ovn-ic` each second, so the
    /// age of its present session would never be enough.
    pub first_contacts: HashMap<String, Timestamp>,
}

impl LossEvidence {
    /// Returns whether a known loss may affect the zone of an `ovn-ic` without an ID. See [`Situation`] for the last two
    /// parameters.
    pub fn may_affect(
        &self,
        host: &str,
        has_opaque_zone: bool,
        served_hosts: &BTreeSet<String>,
    ) -> bool {
        has_opaque_zone && !served_hosts.contains(host)
            || self.is_switch_lost && !self.unaffected_hosts.contains(host)
    }
}

/// Why an `ovn-ic` is held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// See [`Phase::Repairing`].
    Repair,
    /// See [`Phase::Founding`].
    Founding,
    /// It has seen data that this database never had.
    OtherData,
    /// A loss is known, and its zone may be affected.
    Loss,
    /// The zones have not had the time to show a loss. Only for this reason does the request wait for its answer.
    FirstContact,
}

/// Returns why the `ovn-ic` at `host` must be held back, or `None` if it is served.
pub fn reason_to_hold(
    now: Timestamp,
    host: &str,
    transaction: Transaction,
    situation: Situation<'_>,
) -> Option<Reason> {
    let Situation {
        phase, evidence, ..
    } = situation;
    let first_contact = evidence.first_contacts.get(host);
    match (phase, transaction) {
        (Phase::Repairing, _) => return Some(Reason::Repair),
        (Phase::Released { .. }, _) => return None,
        (_, Transaction::Unknown) => return Some(Reason::OtherData),
        // An old tool waits while the other nodes start. An `ovn-ic` is sent on, as they may have its data.
        (Phase::Founding { since, .. }, Transaction::Missing)
            if first_contact.is_none() && now.since(since) < RECONNECT_TIME =>
        {
            return Some(Reason::FirstContact);
        }
        (Phase::Founding { .. }, _) => return Some(Reason::Founding),
        (_, Transaction::Known) => return None,
        (_, Transaction::Undecided) => return Some(Reason::FirstContact),
        (_, Transaction::Missing) => {}
    }
    if evidence.may_affect(host, situation.has_opaque_zone, situation.served_hosts) {
        return Some(Reason::Loss);
    }
    let must_wait = match first_contact {
        _ if matches!(phase, Phase::Loading { .. }) => true,
        Some(&first) if phase.is_new() || evidence.is_switch_lost => {
            now.since(first) < SHOW_TIME || evidence.time.since(first) < OBSERVED_TIME
        }
        _ => phase.is_new(),
    };
    must_wait.then_some(Reason::FirstContact)
}

/// Returns whether the controller of Kube-OVN v1.17 at `host` must wait for its list of switches. `serving_since` is when
/// this server first saw the northbound database served, if it has.
///
/// The controller names no transaction. If its list changes, it deletes all of its zone's ports and restarts `ovn-ic`,
/// which must then be served for traffic to return. It retries much sooner than `ovn-ic`, so it also waits until every
/// running one could have shown its ID.
pub fn must_controller_wait(
    now: Timestamp,
    host: &str,
    serving_since: Option<Timestamp>,
    situation: Situation<'_>,
) -> bool {
    serving_since.is_none_or(|since| now.since(since) < RECONNECT_TIME)
        || situation.phase.is_new()
        || reason_to_hold(now, host, Transaction::Missing, situation).is_some()
}

#[cfg(test)]
mod tests {
    use super::Reason::{FirstContact, Founding, Loss, OtherData, Repair};
    use super::*;

    const NOW: Timestamp = 100_000;

    /// Returns the reasons for a known ID, an unknown one, and none.
    fn reasons(phase: Phase, facts: &str) -> [Option<Reason>; 3] {
        let has = |word| facts.split(' ').any(|it| it == word);
        let host_if = |word| has(word).then(|| "a".to_owned()).into_iter();
        let contacts = [("arriving", NOW - 2_500), ("connected", NOW - 3_000)];
        let contacts = contacts.into_iter().filter(|it| has(it.0));
        let situation = Situation {
            phase,
            has_opaque_zone: has("opaque"),
            served_hosts: &host_if("served").collect(),
            evidence: &LossEvidence {
                time: if has("outdated") { NOW - 2_000 } else { NOW },
                is_switch_lost: has("lost"),
                unaffected_hosts: host_if("unaffected").collect(),
                first_contacts: contacts.map(|it| ("a".to_owned(), it.1)).collect(),
                ..LossEvidence::default()
            },
        };
        [
            Transaction::Known,
            Transaction::Unknown,
            Transaction::Missing,
        ]
        .map(|it| reason_to_hold(NOW, "a", it, situation))
    }

    #[test]
    fn controller_waits_after_a_start_and_while_its_zone_may_be_held() {
        let looking = Phase::Looking { since: Some(NOW) };
        let evidence = LossEvidence {
            time: NOW,
            first_contacts: [("served".to_owned(), 0)].into(),
            ..LossEvidence::default()
        };
        for (phase, serving_since, has_opaque_zone, expected) in [
            (Phase::Watching, None, false, [true, true]),
            (Phase::Watching, Some(NOW - 25_999), false, [true, true]),
            (Phase::Watching, Some(NOW - 26_000), false, [false, false]),
            (looking, Some(0), false, [true, true]),
            (Phase::Lost, Some(0), true, [false, true]),
        ] {
            let situation = Situation {
                phase,
                has_opaque_zone,
                served_hosts: &["served".to_owned()].into(),
                evidence: &evidence,
            };
            let waits = |host| must_controller_wait(NOW, host, serving_since, situation);
            assert_eq!(["served", "other"].map(waits), expected, "{phase:?}");
        }
    }

    #[test]
    fn release_serves_all_and_a_repair_none() {
        assert_eq!(reasons(Phase::Released { until: NOW }, "lost"), [None; 3]);
        assert_eq!(reasons(Phase::Repairing, ""), [Some(Repair); 3]);
    }

    #[test]
    fn cluster_without_its_first_majority_holds_all() {
        for (since, facts, expected) in [
            (NOW, "", FirstContact),
            (NOW, "arriving", Founding),
            (0, "", Founding),
        ] {
            let phase = Phase::Founding {
                since,
                has_looked: true,
            };
            assert_eq!(
                reasons(phase, facts),
                [Founding, OtherData, expected].map(Some)
            );
        }
    }

    #[test]
    fn zone_without_an_id_is_held_while_a_loss_is_known_or_may_show() {
        let loading = Phase::Loading {
            since: NOW,
            is_new: false,
        };
        let looking = Phase::Looking { since: Some(NOW) };
        for (phase, facts, expected) in [
            (Phase::Watching, "", None),
            (Phase::Watching, "arriving", None),
            (loading, "opaque", Some(Loss)),
            (loading, "connected", Some(FirstContact)),
            (looking, "", Some(FirstContact)),
            (looking, "arriving", Some(FirstContact)),
            (looking, "connected", None),
            (looking, "connected outdated", Some(FirstContact)),
            (looking, "lost connected", Some(Loss)),
            (Phase::Lost, "lost", Some(Loss)),
            (Phase::Lost, "lost unaffected", None),
            (Phase::Lost, "lost unaffected connected", None),
            (Phase::Lost, "lost unaffected arriving", Some(FirstContact)),
            (Phase::Lost, "opaque unaffected connected", Some(Loss)),
            (Phase::Lost, "opaque served", None),
            (Phase::Lost, "opaque served lost", Some(Loss)),
        ] {
            assert_eq!(
                reasons(phase, facts),
                [None, Some(OtherData), expected],
                "{phase:?} {facts}"
            );
        }
    }
}
