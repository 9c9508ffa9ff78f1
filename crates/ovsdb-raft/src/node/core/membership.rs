//! Which server may become a member, and which member is replaced or removed.
//!
//! One server is added or removed at a time (Raft dissertation, section 4.1).

use std::collections::VecDeque;

use ovsdb_net::address::same_address;

use crate::entry::{Index, ServerId, Servers};

/// Maximum number of joining servers whose first snapshot is remembered. At the limit, the oldest one is forgotten.
const MAX_FIRST_SNAPSHOTS: usize = 32;

/// Reason why a change of membership failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReconfigureError {
    #[error("not leader")]
    NotLeader,
    #[error("another change of members is in progress")]
    InProgress,
    /// The server to remove is not a member.
    #[error("no such server")]
    NoSuchServer,
    /// The server to remove is the only member.
    #[error("the only member of its cluster cannot be removed")]
    OnlyMember,
    /// Any other reason.
    #[error("{0}")]
    Failed(String),
}

/// The reply to a server that asks to become a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum AddDecision {
    /// Another server is the leader.
    NotLeader,
    /// The server is only querying this cluster, and has not decided to join it.
    NotJoining,
    AlreadyMember,
    Add,
}

/// Decides how to answer server `from`'s request to become a member. `is_undecided` is whether that server is only
/// collecting information about clusters.
pub(in crate::node) fn decide_add_request(
    is_leader: bool,
    members: &Servers,
    from: ServerId,
    is_undecided: bool,
) -> AddDecision {
    if !is_leader {
        AddDecision::NotLeader
    } else if is_undecided {
        AddDecision::NotJoining
    } else if members.contains_key(&from) {
        AddDecision::AlreadyMember
    } else {
        AddDecision::Add
    }
}

/// The snapshots that joining servers have received from this server.
///
/// Adding a server can fail after it has installed its snapshot: the server that it replaces still counts as alive, or
/// a new leader has yet to commit an entry. The joining server then repeats its request every second, and must not get
/// a snapshot each time.
#[derive(Debug, Default)]
pub(in crate::node) struct FirstSnapshots(VecDeque<(ServerId, Index)>);

impl FirstSnapshots {
    /// Records that a server has installed the snapshot of the entries up to `index`.
    pub(in crate::node) fn installed(&mut self, server: ServerId, index: Index) {
        if self.0.len() == MAX_FIRST_SNAPSHOTS {
            self.0.pop_front();
        }
        self.0.push_back((server, index));
    }

    /// Returns whether a server can catch up without another snapshot, from a log whose entries start after
    /// `log_start`.
    pub(in crate::node) fn suffices(&self, server: ServerId, log_start: Index) -> bool {
        let mut all = self.0.iter();
        all.any(|(known, index)| *known == server && *index >= log_start)
    }
}

/// Returns the member that a new server at `address` replaces, or `None` if it replaces none. A member with the same
/// address has lost its disk. It must be removed first, so that it and its replacement do not both count toward the
/// quorum.
///
/// # Errors
/// If the member is alive, or is the leader itself.
pub(in crate::node) fn replaced_member(
    members: &Servers,
    address: &str,
    own_id: ServerId,
    is_alive: impl Fn(ServerId) -> bool,
) -> Result<Option<ServerId>, ReconfigureError> {
    let mut at_address = members
        .iter()
        .filter(|(_, known)| same_address(known, address));
    let Some((&old, _)) = at_address.next() else {
        return Ok(None);
    };
    if is_alive(old) {
        let why = format!("server {old} is alive at {address}");
        return Err(ReconfigureError::Failed(why));
    }
    if old == own_id {
        let why = "this is the leader's address".to_owned();
        return Err(ReconfigureError::Failed(why));
    }
    Ok(Some(old))
}

/// Checks that the remaining members can commit the removal of a member that is being replaced. A removal takes effect
/// even if it is never committed, and restoring the old member's file would then no longer bring back the quorum.
///
/// # Errors
/// If no majority of them answers.
pub(in crate::node) fn check_quorum(
    remaining: &Servers,
    answers: impl Fn(ServerId) -> bool,
) -> Result<(), ReconfigureError> {
    let answering = remaining.keys().filter(|id| answers(**id)).count();
    if answering * 2 > remaining.len() {
        Ok(())
    } else {
        Err(ReconfigureError::Failed(format!(
            "no quorum to replace the member at its address: {answering} of the other {} members answer",
            remaining.len()
        )))
    }
}

/// Returns the members without `target`.
///
/// # Errors
/// If `target` is not a member, or is the only one.
pub(in crate::node) fn members_without(
    members: &Servers,
    target: ServerId,
) -> Result<Servers, ReconfigureError> {
    let mut others = members.clone();
    if others.remove(&target).is_none() {
        return Err(ReconfigureError::NoSuchServer);
    }
    if others.is_empty() {
        return Err(ReconfigureError::OnlyMember);
    }
    Ok(others)
}

/// Returns the member that had this server's address before and has lost its disk, if there is one. An ovn-ic-db leader
/// removes it when it adds this server, but an `ovsdb-server` does not.
pub(in crate::node) fn predecessor(
    members: &Servers,
    own_id: ServerId,
    own_address: &str,
    is_alive: impl Fn(ServerId) -> bool,
) -> Option<ServerId> {
    let mut at_address = members
        .iter()
        .filter(|(server, address)| **server != own_id && same_address(address, own_address));
    let (&old, _) = at_address.next()?;
    (!is_alive(old)).then_some(old)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const A: ServerId = Uuid::from_u128(0xa);
    const B: ServerId = Uuid::from_u128(0xb);
    const NEW: ServerId = Uuid::from_u128(0xc);

    fn members() -> Servers {
        let address = |n: u8| format!("tcp:10.0.0.{n}:6647");
        [(A, address(1)), (B, address(2))].into()
    }

    #[test]
    fn only_a_leader_adds_a_server_that_has_decided_to_join() {
        let decide = |is_leader, from, is_undecided| {
            decide_add_request(is_leader, &members(), from, is_undecided)
        };
        assert_eq!(decide(false, NEW, false), AddDecision::NotLeader);
        assert_eq!(decide(true, NEW, true), AddDecision::NotJoining);
        assert_eq!(decide(true, B, false), AddDecision::AlreadyMember);
        assert_eq!(decide(true, NEW, false), AddDecision::Add);
    }

    #[test]
    fn new_server_replaces_a_dead_member_at_its_address() {
        let replaced = |address: &str, is_alive: bool| {
            replaced_member(&members(), address, A, |_| is_alive).map_err(|e| e.to_string())
        };
        assert_eq!(replaced("tcp:10.0.0.3:6647", true), Ok(None));
        // Another spelling of the same address.
        assert_eq!(replaced("tcp:[10.0.0.2]:6647", false), Ok(Some(B)));
        let alive = replaced("tcp:10.0.0.2:6647", true).expect_err("alive");
        assert!(alive.contains("is alive at"), "{alive}");
        let own = replaced("tcp:10.0.0.1:6647", false).expect_err("own address");
        assert!(own.contains("leader's address"), "{own}");
    }

    #[test]
    fn replacement_needs_a_majority_of_the_remaining_members() {
        assert!(check_quorum(&members(), |_| true).is_ok());
        assert!(check_quorum(&members(), |id| id == A).is_err());
        let alone = members_without(&members(), B).expect("a member");
        assert!(check_quorum(&alone, |id| id == A).is_ok());
    }

    #[test]
    fn first_snapshot_suffices_while_the_log_has_the_later_entries() {
        let mut snapshots = FirstSnapshots::default();
        snapshots.installed(NEW, 40);
        assert!(snapshots.suffices(NEW, 40));
        assert!(!snapshots.suffices(NEW, 41) && !snapshots.suffices(B, 1));
        (0..MAX_FIRST_SNAPSHOTS).for_each(|_| snapshots.installed(B, 50));
        assert!(!snapshots.suffices(NEW, 40));
    }

    #[test]
    fn last_member_cannot_be_removed() {
        let left = members_without(&members(), A).expect("a member");
        assert_eq!(left.keys().collect::<Vec<_>>(), [&B]);
        assert_eq!(
            members_without(&left, A),
            Err(ReconfigureError::NoSuchServer)
        );
        assert_eq!(members_without(&left, B), Err(ReconfigureError::OnlyMember));
    }

    #[test]
    fn predecessor_is_a_dead_member_at_the_own_address() {
        let at = "tcp:10.0.0.2:6647";
        assert_eq!(predecessor(&members(), NEW, at, |_| false), Some(B));
        assert_eq!(predecessor(&members(), NEW, at, |_| true), None);
        assert_eq!(predecessor(&members(), B, at, |_| false), None);
    }
}
