//! Tells a client that its follower no longer connects it to the leader.
//!
//! Open vSwitch's C library backs off for a second or more after a closed connection. If it learns from `_Server` that
//! its server is disconnected, it tries all its addresses at once instead. So a follower that stops or loses its leader
//! ends the session with that update. It takes the row's UUID from the leader's first replies.

use ovsdb::Uuid;
use ovsdb::json::Json;
use ovsdb::jsonrpc::{Framer, envelope};

/// Maximum number of bytes to scan for the `_Server` reply, which contains the schemas. Beyond it, no notice is sent.
const MAX_OPENING: usize = 256 << 10;

/// The suffixes of the leader's replies, updates and probes.
///
/// Matching suffixes avoids parsing every message, which would cost more than copying it. If the stream happens to
/// break off after such bytes in the middle of a message, the notice causes a syntax error, and the client just sees a
/// failed connection.
const MESSAGE_ENDS: [&[u8]; 3] = [br#","error":null}"#, b"}]}", br#","params":[]}"#];

/// Tracks the leader's output to decide whether a notice can be sent.
pub(crate) enum DisconnectNotice {
    /// The reply about `_Server` is still to come.
    Opening { replies: Box<Framer>, length: usize },
    Ready {
        row: Uuid,
        is_between_messages: bool,
    },
    /// The client would not understand the notice.
    Never,
}

impl DisconnectNotice {
    pub(crate) fn new() -> Self {
        Self::Opening {
            replies: Box::default(),
            length: 0,
        }
    }

    /// Processes the next bytes from the leader.
    pub(crate) fn observe(&mut self, bytes: &[u8]) {
        if let Self::Opening { replies, length } = self {
            *length += bytes.len();
            replies.push(bytes);
            match Self::after_opening(replies) {
                Some(next) => *self = next,
                None if *length > MAX_OPENING => *self = Self::Never,
                None => {}
            }
        }
        if let Self::Ready {
            is_between_messages,
            ..
        } = self
            && !bytes.is_empty()
        {
            *is_between_messages = MESSAGE_ENDS.iter().any(|end| bytes.ends_with(end));
        }
    }

    /// Returns the next state, or `None` if the reply about `_Server` is not among the complete messages.
    fn after_opening(replies: &mut Framer) -> Option<Self> {
        loop {
            let Ok(next) = replies.peek() else {
                return Some(Self::Never);
            };
            let (document, length) = next?;
            let result = document.root().member("result");
            if let Some(rows) = result.and_then(|it| it.member("Database")) {
                return Some(clustered_row(rows).map_or(Self::Never, |row| Self::Ready {
                    row,
                    is_between_messages: false,
                }));
            }
            drop(document);
            replies.consume(length);
        }
    }

    /// Returns the notice, or `None` if it cannot be sent at this point in the stream.
    pub(crate) fn message(&self) -> Option<Vec<u8>> {
        let Self::Ready {
            row,
            is_between_messages: true,
        } = self
        else {
            return None;
        };
        let params = format!(
            r#"["monid","_Server"],{{"Database":{{"{row}":{{"modify":{{"connected":false,"leader":false}}}}}}}}"#
        );
        let mut message = Vec::new();
        envelope::notification(&mut message, "update2", |out| out.extend(params.bytes()));
        Some(message)
    }
}

/// Finds the clustered database in a reply to `monitor_cond`, if the client monitors the columns of the notice.
fn clustered_row(rows: Json<'_>) -> Option<Uuid> {
    rows.members().find_map(|(uuid, update)| {
        let row = update.member("initial")?;
        let fits = row.member("model")?.is_string("clustered")
            && row.member("connected")?.boolean()?
            && row.member("leader")?.boolean()?;
        uuid.string()?.parse().ok().filter(|_| fits)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW: &str = "01234567-89ab-4def-8123-456789abcdef";

    fn opening() -> String {
        let row = |model| {
            format!(r#"{{"initial":{{"model":"{model}","connected":true,"leader":true}}}}"#)
        };
        let (other, server, data) = (Uuid::max(), row("standalone"), row("clustered"));
        let lock = r#"{"id":1,"result":{"locked":true},"error":null}"#;
        format!(
            r#"{lock}{{"id":2,"result":{{"Database":{{"{other}":{server},"{ROW}":{data}}}}},"error":null}}"#
        )
    }

    fn notice_after(pieces: &[&[u8]]) -> Option<String> {
        let mut notice = DisconnectNotice::new();
        pieces.iter().for_each(|piece| notice.observe(piece));
        notice.message().map(|it| String::from_utf8(it).unwrap())
    }

    #[test]
    fn notice_names_the_leaders_row() {
        let opening = opening();
        let (first, second) = opening.as_bytes().split_at(100);
        assert_eq!(notice_after(&[first]), None);
        assert!(notice_after(&[first, second, b""]).unwrap().contains(ROW));
    }

    #[test]
    fn notice_follows_only_a_whole_message() {
        let [mut update, mut reply, mut probe] = [const { Vec::<u8>::new() }; 3];
        let rows = br#""m",{"Route":{"a":{"insert":{"options":["map",[]]}}}}"#;
        envelope::notification(&mut update, "update2", |out| out.extend(rows));
        envelope::reply(&mut reply, b"3", |out| out.extend(br#"[{"count":1},{}]"#));
        envelope::probe(&mut probe);
        for message in [update, reply, probe] {
            for length in 1..=message.len() {
                let notice = notice_after(&[opening().as_bytes(), &message[..length]]);
                assert_eq!(notice.is_some(), length == message.len(), "{length}");
            }
        }
    }

    #[test]
    fn other_openings_get_no_notice() {
        for (before, opening) in [
            (String::new(), opening().replace("initial", "new")),
            (String::new(), opening().replace(r#""connected":true,"#, "")),
            ("]".to_owned(), opening()),
            (" ".repeat(MAX_OPENING + 1), opening()),
        ] {
            assert_eq!(notice_after(&[before.as_bytes(), opening.as_bytes()]), None);
        }
    }
}
