//! Members of other clusters whose connections were rejected. They connect, for example, when an address is reused.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::wire::{Announcement, ClusterId};

/// Maximum number of addresses. When it is exceeded, the address with the oldest rejection is dropped. There is a limit
/// because any server can connect.
const MAX_FOREIGN_MEMBERS: usize = 32;

/// A member of another cluster whose connection was rejected.
#[derive(Debug, Clone)]
pub struct ForeignMember {
    /// Address at which it accepts connections from other members, or the connection's address if it has not sent one.
    pub address: String,
    pub cluster: ClusterId,
    /// Its announcement, or `None` if it is an `ovsdb-server`.
    pub announcement: Option<Announcement>,
    /// Time of the rejection.
    pub at: Instant,
}

/// Last rejected member at each address.
#[derive(Debug, Default)]
pub(super) struct ForeignMembers(BTreeMap<String, ForeignMember>);

impl ForeignMembers {
    /// Adds a member. It replaces the previous one at its address.
    pub(super) fn add(&mut self, member: ForeignMember) {
        self.0.insert(member.address.clone(), member);
        if self.0.len() > MAX_FOREIGN_MEMBERS {
            let oldest = self.0.values().min_by_key(|member| member.at);
            if let Some(address) = oldest.map(|oldest| oldest.address.clone()) {
                self.0.remove(&address);
            }
        }
    }

    /// Returns all members, sorted by address.
    pub(super) fn all(&self) -> Vec<ForeignMember> {
        self.0.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use uuid::Uuid;

    use super::*;

    #[test]
    fn newest_members_are_kept_once_per_address() {
        let (mut members, start) = (ForeignMembers::default(), Instant::now());
        for second in 0..1000 {
            for address in ["again".to_owned(), format!("once {second}")] {
                members.add(ForeignMember {
                    address,
                    cluster: Uuid::from_u128(second.into()),
                    announcement: None,
                    at: start + Duration::from_secs(second),
                });
            }
        }
        let all = members.all();
        assert_eq!(all.len(), MAX_FOREIGN_MEMBERS);
        let cluster = |address: &str| {
            let found = all.iter().find(|member| member.address == address);
            found.map(|member| member.cluster.as_u128())
        };
        assert_eq!(cluster("again"), Some(999));
        assert_eq!((cluster("once 999"), cluster("once 0")), (Some(999), None));
    }
}
