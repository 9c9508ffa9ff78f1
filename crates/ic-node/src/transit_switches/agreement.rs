//! Decides which numbered switches a leader keeps for other members.
//!
//! Deleting a switch also deletes the zones' ports on it, and creating it again does not restore them. So every member
//! must agree, on an open connection. No length of silence counts as consent: the leader itself may have been paused, and
//! a member that is down may have been given another `TS_NUM`.

use ic_observer::reports::member::{BlockedDeletion, MemberSwitches};
use ic_settings::switches::DesiredSwitches;
use ovsdb_net::address::Host;
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Announcement;
use parking_lot::Mutex;

/// Name of the fact by which a member announces its `TS_NUM`.
const COUNT_FACT: &str = "switches";

/// The deletion that this node last found blocked as the leader, for its view.
pub type SharedBlockedDeletion = Mutex<Option<BlockedDeletion>>;

/// Adds this node's `TS_NUM` to the announcement of a member.
pub fn announce(announcement: Announcement, wanted: &DesiredSwitches) -> Announcement {
    match wanted {
        DesiredSwitches::Number { count, .. } => {
            announcement.with_fact(COUNT_FACT, &count.to_string())
        }
        _ => announcement,
    }
}

fn announced_count(announcement: &Announcement) -> Option<u32> {
    announcement.fact(COUNT_FACT)?.parse().ok()
}

/// Returns what the other members announce, including those that are joining or leaving.
pub fn other_members(node: &Node) -> Vec<MemberSwitches> {
    let status = node.status();
    let all = status.servers.iter().chain(&status.changes);
    let others = all.filter(|it| it.id != status.server_id).map(|server| {
        let host = Host::of_address(&server.address);
        let announcement = node.peers().announcement(server.id);
        MemberSwitches {
            host: host.map_or_else(|| server.address.clone(), |it| it.to_string()),
            is_connected: node.is_connected(server.id),
            count: announcement.as_ref().and_then(announced_count),
        }
    });
    let mut others = Vec::from_iter(others);
    others.sort_by(|a, b| a.host.cmp(&b.host));
    others.dedup();
    others
}

/// Returns how many switches a member wants to keep: all, unless it announces a number.
fn kept_by(member: &MemberSwitches) -> u32 {
    member.count.unwrap_or(u32::MAX)
}

/// Returns how many switches must stay for these members.
pub fn kept_by_any(members: &[MemberSwitches]) -> u32 {
    members.iter().map(kept_by).max().unwrap_or(0)
}

/// Returns the members for which a leader with `count` switches keeps those in `kept`, which has their numbers and
/// names. Returns `None` if it keeps none.
pub fn blocked_deletion(
    count: u32,
    kept: &[(u32, String)],
    members: &[MemberSwitches],
) -> Option<BlockedDeletion> {
    let lowest = kept.iter().map(|(number, _)| *number).min()?;
    let blocking = members.iter().filter(|it| kept_by(it) > lowest);
    Some(BlockedDeletion {
        count,
        switches: kept.iter().map(|(_, name)| name.clone()).collect(),
        members: blocking.cloned().collect(),
    })
}

#[cfg(test)]
mod tests {
    use ic_settings::switches::Families;

    use super::*;

    #[test]
    fn member_keeps_its_announced_count_or_all() {
        let (count, families) = (3, Families::V4);
        let [three, unset] = [
            DesiredSwitches::Number { count, families },
            DesiredSwitches::Nothing,
        ]
        .map(|wanted| MemberSwitches {
            count: announced_count(&announce(Announcement::new([]), &wanted)),
            ..MemberSwitches::default()
        });
        let both = [three, unset];
        assert_eq!(
            [0, 1, 2].map(|it| kept_by_any(&both[..it])),
            [0, 3, u32::MAX]
        );

        let blocking = |number| {
            let blocked = blocked_deletion(1, &[(number, String::new())], &both);
            blocked.expect("a switch is kept").members
        };
        assert_eq!(blocking(2), both);
        assert_eq!(blocking(3), both[1..]);
        assert_eq!(blocked_deletion(1, &[], &both), None);
    }
}
