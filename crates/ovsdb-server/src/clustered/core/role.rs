//! Which server executes the database's transactions: this one, the leader, or none while there is no leader.
//!
//! [`RoleState`] is the only record of this.

use ovsdb::Uuid;

/// What this server does with its clients' transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseRole {
    /// It executes them in this term.
    Leader(u64),
    /// It forwards them to the leader.
    Follower,
    /// It keeps them until a leader is known.
    Suspended,
}

/// The role of this server, and what it depends on.
#[derive(Debug, Default)]
pub struct RoleState {
    /// The role that the database has. `None` before it has one.
    role: Option<DatabaseRole>,
    /// The leader and its term, if that is another server.
    leader: Option<(Uuid, u64)>,
    /// The term in which the database executes transactions. `None` until it has taken over.
    executing_term: Option<u64>,
    /// The term of the last applied entry, or 0 if there is none.
    applied_term: u64,
}

impl RoleState {
    /// Handles a leadership change. `own_term` is the term in which this server leads; `leader` is another leader and
    /// its term. Returns the database's new role, or `None` if the role is unchanged. In that case the writer must not
    /// be reset, because it has proposals in flight.
    pub fn update(
        &mut self,
        own_term: Option<u64>,
        leader: Option<(Uuid, u64)>,
    ) -> Option<DatabaseRole> {
        let role = match (own_term, leader) {
            (Some(term), _) => DatabaseRole::Leader(term),
            (None, Some(_)) => DatabaseRole::Follower,
            (None, None) => DatabaseRole::Suspended,
        };
        self.leader = leader.filter(|_| own_term.is_none());
        if self.executing_term != own_term {
            self.executing_term = None;
        }
        debug_assert!(
            self.executing_term
                .is_none_or(|term| role == DatabaseRole::Leader(term)),
            "only a leader executes, and only in its term"
        );
        (self.role.replace(role) != Some(role)).then_some(role)
    }

    /// Records that the database now executes transactions, provided that this server is still the leader in `term`.
    pub fn taken_over(&mut self, term: u64) {
        if self.is_leader_in(term) {
            self.executing_term = Some(term);
        }
    }

    /// Records that an entry of `term` was applied. Returns whether it is the first entry of a new term.
    pub fn entry_applied(&mut self, term: u64) -> bool {
        let is_later = term > self.applied_term;
        self.applied_term = self.applied_term.max(term);
        is_later
    }

    /// Returns the leader and its term, or `None` if this server is the leader or none is known.
    pub fn leader(&self) -> Option<(Uuid, u64)> {
        self.leader
    }

    /// Returns the first term in which this server may still execute transactions.
    pub fn first_open_term(&self) -> u64 {
        match self.role {
            Some(DatabaseRole::Leader(term)) => term,
            _ => self.applied_term,
        }
    }

    pub fn is_leader_in(&self, term: u64) -> bool {
        self.role == Some(DatabaseRole::Leader(term))
    }

    /// Returns whether the database executes transactions in a term.
    pub fn is_executing_in(&self, term: u64) -> bool {
        self.executing_term == Some(term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Uuid = Uuid::from_u128(1);

    /// Plays one event: `leads N`, `follows N` (a leader in that term), `alone`, or `executes N`. Returns the database's
    /// new role, and the term in which it executes transactions.
    fn play(state: &mut RoleState, event: &str) -> String {
        let (name, term) = event.split_once(' ').unwrap_or((event, "0"));
        let term: u64 = term.parse().expect("a term");
        let new_role = match name {
            "executes" => {
                state.taken_over(term);
                None
            }
            "leads" => state.update(Some(term), None),
            "follows" => state.update(None, Some((LEADER, term))),
            _ => state.update(None, None),
        };
        let new_role = new_role.map_or("same".to_owned(), |role| format!("{role:?}"));
        let executes = (1..9).find(|term| state.is_executing_in(*term));
        format!("{new_role}, executing {executes:?}")
    }

    #[test]
    fn database_executes_only_in_the_term_that_it_has_taken_over() {
        let script = "
            alone     -> Suspended, executing None
            follows 2 -> Follower, executing None
            follows 2 -> same, executing None
            leads 3   -> Leader(3), executing None
            executes 3 -> same, executing Some(3)
            leads 3   -> same, executing Some(3)
            alone     -> Suspended, executing None
            follows 4 -> Follower, executing None
            leads 5   -> Leader(5), executing None
            leads 6   -> Leader(6), executing None
            executes 5 -> same, executing None
            executes 6 -> same, executing Some(6)
            alone     -> Suspended, executing None
            executes 6 -> same, executing None";
        let mut state = RoleState::default();
        for line in script.lines().filter(|line| !line.trim().is_empty()) {
            let (event, expected) = line.split_once("->").expect("an arrow");
            assert_eq!(play(&mut state, event.trim()), expected.trim(), "{event}");
        }
    }

    #[test]
    fn leader_is_another_server_only() {
        let mut state = RoleState::default();
        play(&mut state, "follows 2");
        assert_eq!(state.leader(), Some((LEADER, 2)));
        play(&mut state, "leads 3");
        assert_eq!(state.leader(), None);
    }

    #[test]
    fn first_entry_of_later_term_is_reported_once() {
        let mut state = RoleState::default();
        let applied = [1, 1, 3, 2, 3, 4].map(|term| state.entry_applied(term));
        assert_eq!(applied, [true, false, true, false, false, true]);
    }
}
