//! The message with which a follower opens a session at the leader.
//!
//! It describes the client, and can carry the client's request for the server's role, which saves a round trip. An
//! opening that seems to have failed may still have reached the leader, and the follower repeats it or serves the client
//! itself. So no other request may go along: a write could take effect twice, and a lock could be taken for a client
//! that is served elsewhere.

use ovsdb::json::Document;
use ovsdb_raft::wire::extension::{HAND_OVER, HAND_OVER_WITH_ROLE};
use ovsdb_raft::wire::message::ExtensionMessage;

use super::VouchedClient;
use super::opening::leading_role_request;

/// What the leader learns before it confirms a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Introduction {
    pub client: VouchedClient,
    /// The beginning of the session's input: the client's role request, or nothing.
    pub(crate) role_request: Vec<u8>,
}

impl Introduction {
    /// Introduces a client, with the first message of its `input` if that is a role request.
    pub(super) fn new(client: &VouchedClient, input: &[u8]) -> Introduction {
        Introduction {
            client: client.clone(),
            role_request: leading_role_request(input).unwrap_or_default().to_vec(),
        }
    }

    /// Returns the message. One with a request has a kind of its own, because a leader without that feature would
    /// ignore a new field, and the client would wait for the reply forever.
    pub fn to_message(&self) -> ExtensionMessage {
        let client = self.client.to_json();
        if self.role_request.is_empty() {
            return ExtensionMessage {
                kind: HAND_OVER.to_owned(),
                data: client,
            };
        }
        let parts: [&[u8]; 5] = [b"[", &client, b",", &self.role_request, b"]"];
        ExtensionMessage {
            kind: HAND_OVER_WITH_ROLE.to_owned(),
            data: parts.concat().into(),
        }
    }

    /// Parses a message of either kind.
    ///
    /// # Errors
    /// If the description is invalid, or if anything but one role request goes along.
    pub fn parse(message: &ExtensionMessage) -> Result<Introduction, &'static str> {
        const INVALID: &str = "invalid description of the client";
        let document = Document::parse(&message.data[..]).map_err(|_| INVALID)?;
        let data = document.root();
        let (client, role_request) = if message.kind == HAND_OVER_WITH_ROLE {
            let (Some(client), Some(request), 2) = (data.element(0), data.element(1), data.len())
            else {
                return Err(INVALID);
            };
            let request = leading_role_request(request.source());
            let request = request.ok_or("its request is not one for the server's role")?;
            (client, request.to_vec())
        } else {
            (data, Vec::new())
        };
        Ok(Introduction {
            client: VouchedClient::parse(client.source()).map_err(|_| INVALID)?,
            role_request,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: &str = r#"{"address":null,"tls":false,"read_only":false}"#;
    const ROLE: &str = r#"{"id":1,"method":"monitor","params":["_Server",["monid","_Server"],{}]}"#;
    const LOCK: &str = r#"{"id":2,"method":"lock","params":["a"]}"#;
    const WRITE: &str =
        r#"{"id":3,"method":"transact","params":["D",{"op":"delete","table":"T","where":[]}]}"#;

    #[test]
    fn only_a_leading_role_request_goes_along() {
        let client = VouchedClient::parse(CLIENT.as_bytes()).expect("a client");
        let long = ROLE.replace(r#""id":1"#, &format!(r#""id":"{}""#, "x".repeat(2000)));
        for (input, kind, expected) in [
            (ROLE.to_owned(), HAND_OVER_WITH_ROLE, ROLE),
            (format!("{ROLE}{LOCK}{WRITE}"), HAND_OVER_WITH_ROLE, ROLE),
            (format!("\n{ROLE}\n{ROLE}"), HAND_OVER_WITH_ROLE, ROLE),
            (format!("{LOCK}{ROLE}"), HAND_OVER, ""),
            (WRITE.to_owned(), HAND_OVER, ""),
            (long, HAND_OVER, ""),
            (String::new(), HAND_OVER, ""),
        ] {
            let message = Introduction::new(&client, input.as_bytes()).to_message();
            let received = Introduction::parse(&message).expect(&input);
            assert_eq!(message.kind, kind, "{input}");
            assert_eq!(received.role_request, expected.as_bytes(), "{input}");
            assert_eq!(received.client, client);
        }
    }

    #[test]
    fn leader_takes_no_other_request_with_an_opening() {
        for data in [
            format!("[{CLIENT},{LOCK}]"),
            format!("[{CLIENT},{WRITE}]"),
            format!("[{CLIENT},{ROLE},{WRITE}]"),
            format!("[{CLIENT}]"),
            format!("[{{}},{ROLE}]"),
            CLIENT.to_owned(),
        ] {
            let message = ExtensionMessage {
                kind: HAND_OVER_WITH_ROLE.to_owned(),
                data: data.clone().into(),
            };
            assert!(Introduction::parse(&message).is_err(), "{data}");
        }
    }
}
