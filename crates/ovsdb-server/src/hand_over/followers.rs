//! Decides when the leader closes the sessions that a follower has handed over.
//!
//! A follower that hangs closes nothing, and its kernel keeps the connections alive. Its clients go to another member,
//! and would wait there for the locks of their own earlier sessions.

use std::collections::BTreeMap;
use std::time::Duration;

use ovsdb::Uuid;

/// Interval of [`Followers::check`].
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of consecutive checks at which a follower must be silent before its sessions are closed. Its clients give up
/// on it after 5 to 10 s. Checks are counted instead of time, because all members seem silent to a leader that was
/// paused.
const MAX_SILENT_CHECKS: u32 = 5;

/// The state of the leader's contact with a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Contact {
    Heard,
    /// It has sent nothing for an election timer.
    Silent,
    Removed,
}

#[derive(Debug)]
struct Follower {
    address: String,
    silent_checks: u32,
}

/// The members that have handed sessions over.
#[derive(Debug, Default)]
pub(super) struct Followers(BTreeMap<Uuid, Follower>);

impl Followers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that a member has handed a session over.
    pub(super) fn add(&mut self, id: Uuid, address: String) {
        // Forget any earlier member at this address: its connections ended when its process exited.
        self.0.retain(|_, it| it.address != address);
        let follower = Follower {
            address,
            silent_checks: 0,
        };
        self.0.insert(id, follower);
    }

    /// Returns the addresses of the members whose sessions must end, and forgets those members.
    pub(super) fn check(&mut self, contact: impl Fn(Uuid) -> Contact) -> Vec<String> {
        let lost = self.0.extract_if(.., |id, follower| {
            follower.silent_checks = match contact(*id) {
                Contact::Heard => 0,
                Contact::Silent => follower.silent_checks + 1,
                Contact::Removed => return true,
            };
            follower.silent_checks >= MAX_SILENT_CHECKS
        });
        lost.map(|(_, follower)| follower.address).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the checks at which a follower's sessions are closed. Each character is one check; `+` also adds a
    /// session.
    fn given_up_at(checks: &str) -> Vec<usize> {
        let mut followers = Followers::default();
        let is_given_up = |(_, letter): &(usize, char)| {
            let contact = match letter {
                '+' => {
                    followers.add(Uuid::max(), "tcp:10.0.0.1:6648".to_owned());
                    Contact::Silent
                }
                's' => Contact::Silent,
                'r' => Contact::Removed,
                _ => Contact::Heard,
            };
            !followers.check(|_| contact).is_empty()
        };
        let checks = checks.chars().enumerate().filter(is_given_up);
        checks.map(|(check, _)| check).collect()
    }

    #[test]
    fn follower_is_given_up_once_after_a_long_silence_or_its_removal() {
        assert_eq!(given_up_at("+hsssssssssss"), [6]);
        assert_eq!(given_up_at("+ssshsssshssss+sssh"), [0; 0]);
        assert_eq!(given_up_at("+hrr+r"), [2, 5]);
    }
}
