//! A server's role for one database, such as leader or follower.

use serde::{Deserialize, Serialize};

/// A server's role for one database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    /// A member that has no vote yet.
    Joining,
    Standalone,
    Relay,
    /// A role that a later version has added. It must not make that version's whole report unreadable.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Role {
    /// Returns the role as screens and JSON have it.
    pub fn name(self) -> &'static str {
        match self {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
            Role::Joining => "joining",
            Role::Standalone => "standalone",
            Role::Relay => "relay",
            Role::Unknown => "unknown",
        }
    }

    /// Returns whether the server decides what is written, and so has the newest data.
    pub fn is_leading(self) -> bool {
        matches!(self, Role::Leader | Role::Standalone)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Members of different versions exchange these words during an upgrade.
    #[test]
    fn roles_keep_their_words_in_json() {
        for word in [
            "leader",
            "follower",
            "candidate",
            "joining",
            "standalone",
            "relay",
        ] {
            let role: Role = serde_json::from_value(json!(word)).expect("a role");
            assert_eq!((role.name(), json!(role)), (word, json!(word)));
        }
    }
}
