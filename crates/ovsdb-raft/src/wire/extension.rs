//! Announcements, by which ovn-ic-db members recognize each other.
//!
//! An announcement consists of a protocol version, features and facts about the sender, for example
//! `ovn-ic-db/1 own-messages data=empty`. It is the `comment` of the first message on a connection
//! (hello_request or add_server_request), which `ovsdb-server` ignores. A peer supports extension messages
//! as long as one of its open connections began with an announcement, so a member that is downgraded to
//! `ovsdb-server` is recognized as such once its old connections are closed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

const PREFIX: &str = "ovn-ic-db/";

/// Protocol version that this program announces. It only increases for a change that no feature can express.
pub const VERSION: u32 = 1;

/// Feature: accepts [`super::message::ExtensionMessage`]s.
pub const EXTENSION_MESSAGES: &str = "own-messages";
/// Feature: supports pre-votes.
pub const PRE_VOTE: &str = "pre-vote";
/// Feature: applies the access rules in the database to its own clients, and to transactions that are forwarded to it.
pub const GUARD: &str = "guard";
/// Feature: as a leader, serves the sessions that followers hand over. Also the kind of the message that begins one.
pub const HAND_OVER: &str = "hand-over";
/// Feature: also accepts a hand-over that carries the client's request for the server's role. Also the kind of that
/// message.
pub const HAND_OVER_WITH_ROLE: &str = "hand-over-with-role";
/// All features of the hand-over, and so all kinds of messages that begin one.
pub const HAND_OVER_FEATURES: [&str; 2] = [HAND_OVER, HAND_OVER_WITH_ROLE];

/// Maximum length of an announcement in bytes. A longer comment is not an announcement.
const MAX_BYTES: usize = 4096;
/// Maximum number of features and facts in an announcement. Further ones are ignored.
const MAX_WORDS: usize = 64;

/// Version, features and state that an ovn-ic-db member announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announcement {
    pub version: u32,
    /// Supported features. Unknown ones are ignored.
    pub features: BTreeSet<String>,
    /// Values by name, for example about the cluster that the sender would create. Neither names nor values
    /// contain white space or `=`.
    pub facts: BTreeMap<String, String>,
}

impl Announcement {
    /// Creates an announcement of this program's protocol version and the given features, without facts.
    pub fn new<'a>(features: impl IntoIterator<Item = &'a str>) -> Self {
        Announcement {
            version: VERSION,
            features: features.into_iter().map(sanitize).collect(),
            facts: BTreeMap::new(),
        }
    }

    /// Adds a fact. White space and `=` are replaced by `_`.
    #[must_use]
    pub fn with_fact(mut self, name: &str, value: &str) -> Self {
        self.facts.insert(sanitize(name), sanitize(value));
        self
    }

    /// Returns whether the sender supports a feature.
    pub fn has_feature(&self, feature: &str) -> bool {
        self.features.contains(feature)
    }

    /// Returns the value of a fact, or `None` if the announcement does not contain it.
    pub fn fact(&self, name: &str) -> Option<&str> {
        self.facts.get(name).map(String::as_str)
    }

    /// Parses the comment of a message. Returns `None` if it is not an announcement.
    pub fn parse(comment: &str) -> Option<Announcement> {
        if comment.len() > MAX_BYTES {
            return None;
        }
        let mut words = comment.split_whitespace();
        let version = words.next()?.strip_prefix(PREFIX)?.parse().ok()?;
        let mut announcement = Announcement {
            version,
            features: BTreeSet::new(),
            facts: BTreeMap::new(),
        };
        for word in words.take(MAX_WORDS) {
            match word.split_once('=') {
                None => {
                    announcement.features.insert(word.to_owned());
                }
                Some((name, value)) => {
                    announcement.facts.insert(name.to_owned(), value.to_owned());
                }
            }
        }
        Some(announcement)
    }
}

/// Replaces the characters that separate words, names and values.
fn sanitize(text: &str) -> String {
    text.replace(|c: char| c.is_whitespace() || c == '=', "_")
}

impl fmt::Display for Announcement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.version)?;
        for feature in &self.features {
            write!(f, " {feature}")?;
        }
        for (name, value) in &self.facts {
            write!(f, " {name}={value}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcement_round_trip() {
        let announcement = Announcement::new([PRE_VOTE, EXTENSION_MESSAGES])
            .with_fact("leader", "tcp:10.0.0.1:6647")
            .with_fact("a b", "c=d");
        let text = announcement.to_string();
        assert_eq!(
            text,
            "ovn-ic-db/1 own-messages pre-vote a_b=c_d leader=tcp:10.0.0.1:6647"
        );
        let back = Announcement::parse(&text).expect("announcement");
        assert_eq!(back, announcement);
        assert!(back.has_feature(PRE_VOTE) && !back.has_feature("flight"));
        assert_eq!(back.fact("leader"), Some("tcp:10.0.0.1:6647"));
    }

    #[test]
    fn other_comments_are_not_announcements() {
        for comment in [
            "",
            "heartbeat",
            "via unixctl",
            "ovn-ic-db/",
            "ovn-ic-db/x a",
        ] {
            assert_eq!(Announcement::parse(comment), None, "{comment}");
        }
        let newer = Announcement::parse("ovn-ic-db/7 flight").expect("announcement");
        assert_eq!(newer.version, 7);
    }
}
