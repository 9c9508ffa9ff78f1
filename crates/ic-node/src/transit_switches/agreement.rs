//! Decides which numbered switches a leader keeps for other members.
//!
//! Deleting a switch also deletes the zones' ports on it, and creating it again does not restore them. So one node with
//! an outdated `TS_NUM` must not decide alone.

use std::time::Duration;

use ic_settings::switches::DesiredSwitches;
use ovsdb_raft::node::Node;
use ovsdb_raft::wire::Announcement;

/// Name of the fact by which a member announces its `TS_NUM`.
const COUNT_FACT: &str = "switches";
/// How long a silent member still counts, because it may be restarting.
const MAX_ABSENCE: Duration = Duration::from_secs(30);

/// Adds this node's `TS_NUM` to the announcement of a member.
pub fn announce(announcement: Announcement, wanted: &DesiredSwitches) -> Announcement {
    match wanted {
        DesiredSwitches::Number { count, .. } => {
            announcement.with_fact(COUNT_FACT, &count.to_string())
        }
        _ => announcement,
    }
}

/// Returns how many switches the other members want to keep. `tenure` is how long this member has been the leader.
pub fn kept_by_others(node: &Node, tenure: Duration) -> u32 {
    let status = node.status();
    let all = status.servers.iter().chain(&status.changes);
    let counts = all.filter(|it| it.id != status.server_id).map(|server| {
        let silence = server
            .last_message
            .map_or(Duration::MAX, Duration::from_millis);
        // Followers do not talk to each other, so only the silence since the election counts. Allow for heartbeats that
        // are up to one election timer apart.
        let absence = silence
            .min(tenure)
            .saturating_sub(Duration::from_millis(status.election_timer));
        kept_by(node.announcement(server.id).as_ref(), absence)
    });
    counts.max().unwrap_or(0)
}

/// Returns how many switches a member wants to keep: all, if it has no `TS_NUM` or is too old to announce it.
fn kept_by(announcement: Option<&Announcement>, absence: Duration) -> u32 {
    if absence > MAX_ABSENCE {
        return 0;
    }
    let count = announcement.and_then(|it| it.fact(COUNT_FACT)?.parse().ok());
    count.unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use ic_settings::switches::Families;

    use super::*;

    #[test]
    fn member_keeps_its_count_or_all_until_it_is_gone() {
        let (count, families) = (3, Families::V4);
        let three = announce(
            Announcement::new([]),
            &DesiredSwitches::Number { count, families },
        );
        let unset = announce(Announcement::new([]), &DesiredSwitches::Nothing);
        for (announcement, kept) in [
            (Some(&three), 3),
            (Some(&unset), u32::MAX),
            (None, u32::MAX),
        ] {
            assert_eq!(kept_by(announcement, MAX_ABSENCE), kept);
            assert_eq!(kept_by(announcement, MAX_ABSENCE * 2), 0);
        }
    }
}
