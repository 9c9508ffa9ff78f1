//! Events for changes to the cluster's members and databases.

use std::collections::BTreeMap;

use ic_view::text::{Text, text};
use ic_view::view::{Database, Member};

/// The state of the members and databases, as last reported in events.
#[derive(Debug, Default)]
pub struct MemberEvents {
    /// `None` until a leader was known.
    known: Option<Known>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Known {
    members: BTreeMap<String, MemberFacts>,
    /// The leaders by database. A database that is not served keeps its last one.
    leaders: BTreeMap<String, String>,
    is_served: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct MemberFacts {
    is_gone: bool,
    votes: bool,
    is_disk_full: bool,
    /// The member's note, if it accepts no log entries for a reason other than a full disk.
    stall: Option<String>,
}

impl MemberEvents {
    /// Returns the events since the last call, each with the host that it is about. `is_gone` returns whether a member
    /// has stopped taking part.
    pub fn update(
        &mut self,
        own: &str,
        members: &[Member],
        databases: &[Database],
        is_gone: impl Fn(&Member) -> bool,
    ) -> Vec<(String, Text)> {
        let mut events = Vec::new();
        // A removed node no longer knows anything about the members. Its finding already produces an event.
        if databases.iter().any(|database| database.removed) {
            return events;
        }
        let is_served = !databases.is_empty() && databases.iter().all(|d| d.served);
        let mut leaders = self.known.as_ref().map(|k| k.leaders.clone());
        let leaders_now = databases
            .iter()
            .filter_map(|database| Some((database.name.clone(), database.leader.clone()?)));
        leaders.get_or_insert_default().extend(leaders_now);
        let now = Known {
            members: members
                .iter()
                .map(|member| {
                    let facts = MemberFacts {
                        is_gone: is_gone(member),
                        votes: member.votes,
                        is_disk_full: member.note == Member::DISK_FULL,
                        stall: [Member::DISK_STALLED, Member::STALLED]
                            .contains(&member.note.as_str())
                            .then(|| member.note.clone()),
                    };
                    (member.host.clone(), facts)
                })
                .collect(),
            leaders: leaders.unwrap_or_default(),
            is_served,
        };
        let Some(before) = &mut self.known else {
            // A node without data is starting or joining: it has no quorum to lose, and knows no members.
            let has_data = databases.iter().all(|it| !it.schema_version.is_empty());
            self.known = (is_served && has_data).then_some(now);
            return events;
        };
        let is_clustered = databases.iter().any(|database| database.clustered);
        let mut add = |host: &str, what: Text| events.push((host.to_owned(), what));
        if before.is_served && !now.is_served {
            add(own, Text::from("quorum lost; nothing can be changed"));
        } else if !before.is_served && now.is_served {
            add(
                own,
                Text::from("quorum regained; changes are possible again"),
            );
        }
        for (host, databases) in new_leaders(&before.leaders, &now.leaders) {
            let what = match databases.as_slice() {
                [name] => text!("elected leader of {}", name),
                _ => Text::from("elected leader of both databases"),
            };
            add(host, what);
        }
        for (host, member) in &now.members {
            let Some(former) = before.members.get(host) else {
                let what = if member.votes {
                    "member of the cluster"
                } else {
                    "joins the cluster"
                };
                add(host, Text::from(what));
                continue;
            };
            if !former.votes && member.votes {
                add(host, Text::from("is now a voting member"));
            }
            if !former.is_gone && member.is_gone {
                let note = members.iter().find(|m| m.host == *host).map(|m| &*m.note);
                let text = Text::from("disconnected");
                add(
                    host,
                    match note {
                        None | Some("") => text,
                        Some(note) => text!("{}; {}", text, note),
                    },
                );
            } else if former.is_gone && !member.is_gone {
                add(host, Text::from("connected again"));
            }
            match (&former.stall, &member.stall) {
                (former, Some(note)) if former.as_ref() != Some(note) => {
                    add(host, Text::from(note));
                }
                (Some(_), None) if !member.is_gone && !member.is_disk_full => {
                    add(host, Text::from("makes progress again"));
                }
                _ => {}
            }
            let consequence = if is_clustered {
                "no space left on its disk; stops replicating"
            } else {
                "no space left on its disk; changes are not saved"
            };
            if !former.is_disk_full && member.is_disk_full {
                add(host, Text::from(consequence));
            } else if former.is_disk_full && !member.is_disk_full && !member.is_gone {
                add(host, Text::from("has free disk space again"));
            }
        }
        for host in before.members.keys() {
            if !now.members.contains_key(host) {
                add(host, Text::from("removed from the cluster"));
            }
        }
        *before = now;
        events
    }
}

/// Returns the new leaders, each with the databases that it has taken over.
fn new_leaders<'a>(
    before: &BTreeMap<String, String>,
    now: &'a BTreeMap<String, String>,
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut hosts: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (database, host) in now {
        if before.get(database) != Some(host) {
            hosts.entry(host).or_default().push(database);
        }
    }
    hosts
}
