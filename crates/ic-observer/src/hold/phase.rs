//! The states of the hold at one server, and their transitions. [`super::admission`] says who is served in each.

use std::time::Duration;

use ic_view::view::Timestamp;

use super::admission::LossEvidence;
use super::decision::RECONNECT_TIME;
use crate::time::Time;

/// Time for which unknown IDs start no hold, once there is a harmless explanation for them.
pub const TRUST_TIME: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    /// The database has no mark.
    #[default]
    Open,
    /// It has none, and sound zones may have any ID.
    Released { since: Timestamp },
    /// A standalone server has met an unknown ID, and is committing a mark.
    Marking,
    /// This member may have repaired its file, and needs a quorum to renew the mark.
    Repairing,
    /// The cluster was founded without files, and may be the second one on its nodes.
    Founding {
        since: Timestamp,
        /// Whether the southbound rows have been checked for zones. Later ones prove nothing, as held zones register too.
        has_looked: bool,
    },
    /// The database has a mark, and the server has yet to see the southbound rows.
    Loading { since: Timestamp, is_new: bool },
    /// The mark is so new that running zones may not have connected yet. `since` is `None` until the southbound database
    /// is served.
    Looking { since: Option<Timestamp> },
    /// No loss is known.
    Watching,
    /// A zone has a port on a missing switch, or a silent zone has seen other data.
    Lost,
}

/// What changes a [`Phase`].
#[derive(Debug, Clone, Copy)]
pub enum Event<'a> {
    /// The database has got a mark, or has it at startup.
    Marked {
        is_new: bool,
    },
    /// It has the mark of a cluster that has had no majority. See [`Phase::Founding`] for the flag.
    Founded {
        has_looked: bool,
    },
    /// This server has removed the mark, or has failed to add it.
    Unmarked,
    /// A client or another member has removed the mark, or another program has written the file.
    Released,
    /// A zone has resumed from an unknown ID at a standalone server.
    UnknownId,
    RepairSuspected,
    RepairSettled,
    /// A backup was restored into the running servers.
    Restored,
    /// The observer has made a pass under the present mark.
    Observed {
        evidence: &'a LossEvidence,
        has_silent_zone: bool,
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
            (Phase::Repairing, Event::RepairSettled) => Phase::Open,
            (Phase::Repairing, _) | (_, Event::RepairSuspected) => Phase::Repairing,

            (_, Event::Marked { is_new }) => Phase::Loading { since: now, is_new },
            (_, Event::Founded { has_looked }) => Phase::Founding {
                since: now,
                has_looked,
            },
            (_, Event::Unmarked) => Phase::Open,
            (_, Event::Released) => Phase::Released { since: now },
            (Phase::Released { since }, Event::Tick) if now.since(since) >= TRUST_TIME => {
                Phase::Open
            }
            (Phase::Open | Phase::Released { .. }, Event::UnknownId) => Phase::Marking,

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
                    has_silent_zone,
                    ..
                },
            ) => {
                if evidence.is_switch_lost || has_silent_zone {
                    Phase::Lost
                } else {
                    Phase::Watching
                }
            }
            _ => self,
        }
    }

    /// Returns whether running zones may not have connected since the database got its mark.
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
        let mut phase = Phase::Open;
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
                "new" => Event::Marked { is_new: true },
                "old" => Event::Marked { is_new: false },
                "founded" => Event::Founded { has_looked: false },
                "unmarked" => Event::Unmarked,
                "released" => Event::Released,
                "unknown" => Event::UnknownId,
                "damaged" => Event::RepairSuspected,
                "settled" => Event::RepairSettled,
                "restored" => Event::Restored,
                "tick" => Event::Tick,
                _ => Event::Observed {
                    evidence: &evidence,
                    has_silent_zone: has("silent"),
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
                "Marking Loading Looking Looking Watching",
            ),
            (
                "0 old, 1 rows lost, 2 rows, 3 rows silent",
                "Loading Lost Watching Lost",
            ),
            (
                "0 old, 25 nothing, 26 nothing, 27 unmarked",
                "Loading Loading Watching Open",
            ),
            (
                "0 new, 26 nothing, 99 rows, 124 rows, 125 rows",
                "Loading Looking Looking Looking Watching",
            ),
            ("0 released, 599 tick, 600 tick", "Released Released Open"),
            (
                "0 damaged, 1 new, 2 released, 3 settled",
                "Repairing Repairing Repairing Open",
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
