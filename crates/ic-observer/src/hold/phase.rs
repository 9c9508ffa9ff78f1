//! The states of the hold at one server, and their transitions. [`super::admission`] says who is served in each.

use std::time::Duration;

use ic_view::view::Timestamp;

use super::admission::LossEvidence;
use super::decision::RECONNECT_TIME;
use crate::time::Time;

/// Time after `zone release` for which every zone is served.
pub const TRUST_TIME: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    /// An operator has removed the mark, and the zones may have any ID.
    Released { until: Timestamp },
    /// This member may have repaired its file, and needs a quorum to renew the mark.
    Repairing,
    /// The cluster was founded without files, and may be the second one on its nodes.
    Founding {
        since: Timestamp,
        /// Whether the southbound rows have been checked for zones. Later ones prove nothing, as held zones register too.
        has_looked: bool,
    },
    /// The server has yet to see the southbound rows, since its start or under a new mark.
    Loading { since: Timestamp, is_new: bool },
    /// The mark or an unknown ID is so new that running zones may not have shown their switches yet. `since` is `None`
    /// until the southbound database is served.
    Looking { since: Option<Timestamp> },
    /// No loss is known.
    #[default]
    Watching,
    /// A switch is lost, or an opaque zone has seen other data.
    Lost,
}

/// What changes a [`Phase`].
#[derive(Debug, Clone, Copy)]
pub enum Event<'a> {
    /// The server has loaded the database, or that has got a mark. See [`Phase::is_new`] for the flag.
    Loaded {
        is_new: bool,
    },
    /// It has the mark of a cluster that has had no majority. See [`Phase::Founding`] for the flag.
    Founded {
        has_looked: bool,
    },
    /// The mark is gone, and nobody is known to have released the zones.
    Unmarked,
    /// A client has removed the mark.
    Released {
        until: Timestamp,
    },
    /// A zone has begun to resume from an unknown ID.
    UnknownId,
    RepairSuspected,
    RepairSettled,
    /// A backup was restored into the running servers.
    Restored,
    /// The observer has made a pass under the present mark.
    Observed {
        evidence: &'a LossEvidence,
        has_opaque_zone: bool,
        /// Whether it had the rows of both databases.
        has_all_rows: bool,
    },
    /// Time has passed.
    Tick,
}

impl Phase {
    /// Returns the state after an event.
    #[must_use]
    pub fn after(self, now: Timestamp, event: Event<'_>) -> Phase {
        let is_over = |since: Timestamp| now.since(since) >= RECONNECT_TIME;
        let newly_marked = Phase::Loading {
            since: now,
            is_new: true,
        };
        match (self, event) {
            (Phase::Repairing, Event::RepairSettled) => Phase::Watching,
            (Phase::Repairing, _) | (_, Event::RepairSuspected) => Phase::Repairing,

            (_, Event::Loaded { is_new }) => Phase::Loading { since: now, is_new },
            (_, Event::Founded { has_looked }) => Phase::Founding {
                since: now,
                has_looked,
            },
            (_, Event::Unmarked) => Phase::Watching,
            (_, Event::Released { until }) => Phase::Released { until },
            (Phase::Released { until }, Event::Tick) if now >= until => Phase::Watching,

            (Phase::Loading { since, .. }, Event::UnknownId) => Phase::Loading {
                since,
                is_new: true,
            },
            (Phase::Looking { .. } | Phase::Watching | Phase::Lost, Event::UnknownId) => {
                Phase::Looking { since: None }
            }

            (Phase::Founding { .. }, Event::Restored) => newly_marked,
            (
                Phase::Founding { since, has_looked },
                Event::Observed {
                    evidence,
                    has_all_rows,
                    ..
                },
            ) => {
                let had_zones = !has_looked && has_all_rows && evidence.has_earlier_zones;
                if evidence.has_majority || had_zones {
                    newly_marked
                } else {
                    Phase::Founding {
                        since,
                        has_looked: has_looked || has_all_rows,
                    }
                }
            }

            // The other members may serve the southbound database while this one cannot, so the wait for it ends.
            (Phase::Loading { since, .. }, Event::Observed { evidence, .. })
                if !evidence.is_southbound_served && !is_over(since) =>
            {
                self
            }
            (
                Phase::Loading { is_new: true, .. } | Phase::Looking { since: None },
                Event::Observed { evidence, .. },
            ) => Phase::Looking {
                since: evidence.is_southbound_served.then_some(now),
            },
            (Phase::Looking { since: Some(since) }, Event::Observed { .. }) if !is_over(since) => {
                self
            }
            (
                Phase::Loading { .. } | Phase::Looking { .. } | Phase::Watching | Phase::Lost,
                Event::Observed {
                    evidence,
                    has_opaque_zone,
                    ..
                },
            ) => {
                if evidence.is_switch_lost || has_opaque_zone {
                    Phase::Lost
                } else {
                    Phase::Watching
                }
            }
            _ => self,
        }
    }

    /// Returns whether running zones may not have shown their switches since the mark or the last unknown ID came.
    pub fn is_new(self) -> bool {
        matches!(
            self,
            Phase::Founding { .. } | Phase::Loading { is_new: true, .. } | Phase::Looking { .. }
        )
    }

    pub fn is_founding(self) -> bool {
        matches!(self, Phase::Founding { .. })
    }

    /// Returns whether the server may remove the mark when the observer finds a [`super::HoldEnd`].
    pub fn may_end(self) -> bool {
        matches!(self, Phase::Looking { .. } | Phase::Watching)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays events, each at its second, and returns the name of the state after each. The words of an observation are
    /// its facts.
    fn states(script: &str) -> String {
        let mut phase = Phase::default();
        let mut names = Vec::new();
        for step in script.split(", ") {
            let (second, words) = step.split_once(' ').expect("a time");
            let has = |word| words.split(' ').any(|it| it == word);
            let evidence = LossEvidence {
                is_southbound_served: has("rows"),
                is_switch_lost: has("lost"),
                has_majority: has("majority"),
                has_earlier_zones: has("zones"),
                ..LossEvidence::default()
            };
            let event = match words {
                "new" => Event::Loaded { is_new: true },
                "old" => Event::Loaded { is_new: false },
                "founded" => Event::Founded { has_looked: false },
                "unmarked" => Event::Unmarked,
                "released" => Event::Released { until: 600_000 },
                "unknown" => Event::UnknownId,
                "damaged" => Event::RepairSuspected,
                "settled" => Event::RepairSettled,
                "restored" => Event::Restored,
                "tick" => Event::Tick,
                _ => Event::Observed {
                    evidence: &evidence,
                    has_opaque_zone: has("opaque"),
                    has_all_rows: has("rows"),
                },
            };
            phase = phase.after(second.parse::<u64>().expect("seconds") * 1_000, event);
            let name = format!("{phase:?}");
            names.push(name.split(' ').next().expect("a name").to_owned());
        }
        names.join(" ")
    }

    #[test]
    fn events_lead_to_their_states() {
        for (script, expected) in [
            (
                "0 unknown, 0 new, 1 rows, 26 rows, 27 rows",
                "Looking Loading Looking Looking Watching",
            ),
            (
                "0 old, 0 unknown, 1 rows, 20 unknown, 21 rows, 46 rows, 47 rows lost, 48 unknown",
                "Loading Loading Looking Looking Looking Looking Lost Looking",
            ),
            (
                "0 old, 1 rows lost, 2 rows, 3 rows opaque",
                "Loading Lost Watching Lost",
            ),
            (
                "0 old, 25 nothing, 26 nothing, 27 unmarked",
                "Loading Loading Watching Watching",
            ),
            (
                "0 new, 26 nothing, 99 rows, 124 rows, 125 rows",
                "Loading Looking Looking Looking Watching",
            ),
            (
                "0 released, 599 tick, 600 tick",
                "Released Released Watching",
            ),
            (
                "0 damaged, 1 new, 2 released, 3 settled",
                "Repairing Repairing Repairing Watching",
            ),
            (
                "0 founded, 1 rows, 999 rows zones, 999 majority",
                "Founding Founding Founding Loading",
            ),
            (
                "0 founded, 1 nothing, 2 rows zones",
                "Founding Founding Loading",
            ),
            (
                "0 founded, 1 restored, 2 rows, 3 restored",
                "Founding Loading Looking Looking",
            ),
            ("0 founded, 1 released", "Founding Released"),
        ] {
            assert_eq!(states(script), expected, "{script}");
        }
    }
}
