//! Runs the scripts in `testdata/replacement`.
//!
//! `start current`, `start marked` or `start joining` starts the member on node 1 of three. Each line `SECONDS EVENT`
//! is an event:
//!
//! | Event | Meaning |
//! |---|---|
//! | `check` | the member reacts to the others: `replaced=2,3`, `undone=2` and `serving=2` are their announcements |
//! | `decide` | the detector decides: `successor=3` and `unrelated=2,3` are nodes that reply with such a cluster |
//! | `lead` | the member is the leader; the announcements are as for `check` |
//! | `keep-this`, `join-other` | an administrator's command; `no-settings` if the node lacks `NODE_IPS` |
//!
//! In any event, `members=1,2` changes the members, `connected` gives the member a quorum, and `disk-fails` lets a
//! change of the mark fail. The indented lines are the decisions, and the new state if it has changed.

use std::fmt::Debug;

use ovsdb_net::address::Host;
use ovsdb_testkit::Line;
use uuid::{Uuid, uuid};

use super::*;
use crate::{ClusterData, lineage};

const OWN: Uuid = uuid!("11111111-1111-4111-8111-111111111111");

struct Member {
    replacement: Replacement,
    conflicts: ConflictDetector,
    own: ClusterSummary,
}

#[test]
fn decisions_match_scripts() {
    let start = Instant::now();
    let mut member: Option<Member> = None;
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/replacement");
    ovsdb_testkit::check_directory(directory, |line| {
        if line.word(0) == "start" {
            return vec![member.insert(Member::start(line.word(1))).state()];
        }
        let member = member.as_mut().expect("a start first");
        let before = member.state();
        let mut output = member.handle(line, start + Duration::from_secs(line.number(0)));
        output.extend(Some(member.state()).filter(|it| *it != before));
        output
    });
}

impl Member {
    fn start(state: &str) -> Member {
        let own = ClusterSummary {
            id: OWN,
            members: [1, 2, 3].map(node).into(),
            connected: [].into(),
            data: ClusterData::Other,
        };
        Member {
            replacement: Replacement::new(match state {
                "joining" => ReplacementState::Joining,
                "current" => ReplacementState::Current,
                "marked" => ReplacementState::Marked,
                other => panic!("{other}"),
            }),
            conflicts: ConflictDetector::new(node(1), Some(own.members.clone())),
            own,
        }
    }

    fn state(&self) -> String {
        let replacement = &self.replacement;
        let fact = replacement.fact().unwrap_or("nothing");
        let clients = if replacement.is_replaced() {
            ", rejects clients"
        } else {
            ""
        };
        format!("state {:?}: announces {fact}{clients}", replacement.state)
    }

    fn handle(&mut self, line: Line<'_>, now: Instant) -> Vec<String> {
        let Member {
            replacement,
            conflicts,
            own,
        } = self;
        if let Some(members) = line.list("members") {
            own.members = members.into_iter().map(node).collect();
        }
        let (others, disk_works) = (announcements(line), !line.has("disk-fails"));
        match line.word(1) {
            "check" => {
                let leftover = replacement
                    .finish_join()
                    .then(|| "removes any leftover mark".to_owned());
                let reaction = replacement.check(conflicts, own, &others);
                if reaction == Some(Reaction::RemoveMark) && disk_works {
                    replacement.undone_by_members(conflicts, &others, now);
                }
                let outcome = replacement.take_outcome(line.has("connected"), &others, now);
                let output = [leftover, reaction.map(text), outcome.map(text)];
                output.into_iter().flatten().collect()
            }
            "decide" => {
                let successor = lineage::successor(OWN, Uuid::max());
                for (name, cluster) in [("successor", successor), ("unrelated", Uuid::from_u128(2))]
                {
                    for number in line.list(name).unwrap_or_default() {
                        conflicts.replied(node(number), cluster, true, now);
                    }
                }
                let action = conflicts.decide(own, now);
                replacement.decided(action, conflicts);
                if replacement.needs_mark() && disk_works {
                    replacement.mark_stored();
                }
                vec![text(action)]
            }
            "lead" => vec![match replacement.next_leader(own.members.len(), &others) {
                Some(id) => format!("passes the leadership to {}", id.as_u128()),
                None => "stays the leader".to_owned(),
            }],
            "keep-this" => {
                let verdict = replacement.undo_verdict();
                if verdict == UndoVerdict::UndoUnlessSuccessorRuns && disk_works {
                    replacement.undone_by_command(conflicts, now);
                }
                vec![text(verdict)]
            }
            "join-other" => vec![text(replacement.join_verdict(!line.has("no-settings")))],
            other => panic!("{other}"),
        }
    }
}

fn text(decision: impl Debug) -> String {
    format!("{decision:?}")
}

fn node(number: u64) -> Host {
    Host::parse(&format!("10.0.0.{number}")).expect("an address")
}

fn announcements(line: Line<'_>) -> Announcements {
    let mut all = Announcements::default();
    for (name, fact, value) in [
        ("replaced", "recovery", "replaced"),
        ("undone", "recovery", "undone"),
        ("serving", "members", "10.0.0.1,10.0.0.2"),
    ] {
        for number in line.list(name).unwrap_or_default() {
            let announcement = Announcement::new([]).with_fact(fact, value);
            all.0.push((Uuid::from_u128(number.into()), announcement));
        }
    }
    all
}
