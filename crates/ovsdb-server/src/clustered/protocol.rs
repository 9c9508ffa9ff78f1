//! Formats of the messages by which an ovn-ic-db follower forwards transactions to an ovn-ic-db leader.
//!
//! Both are JSON arrays in an extension message. [`core::forwarding`](super::core::forwarding) describes the protocol.
//!
//! - `transactions`: `[incarnation, term, first unanswered number, [[number, ID, elapsed, permissions, params], ...]]`.
//!   `permissions` is `[read-only, role, client]`. The role and the client are left out if there are none, and so is
//!   the whole array if the client may do everything. For a leader that announces the guard, a transaction of a client
//!   on the network has permissions, and after `params` its sender: `[address, owns the lock, certificate's name if any]`.
//! - `answers`: `[incarnation, term, [[number, log index, results or null], ...]]`.

use std::sync::Arc;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::json::{Document, Json, write};
use ovsdb_engine::RbacRole;

use crate::policy::{Peer, Sender};

/// Kind of the message with a [`ForwardRequest`].
pub const TRANSACTIONS: &str = "transactions";
/// Kind of the message with a [`ForwardReply`].
pub const ANSWERS: &str = "answers";

/// Placeholder for results that the leader has dropped. A follower recomputes the results from its log. Older followers
/// pass the placeholder to the client, so it is `ovsdb-server`'s error for an unknown outcome.
pub const DROPPED_RESULTS: &[u8] =
    br#"[{"error":"cluster error","details":"results lost; the transaction may be committed"}]"#;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedTransaction {
    /// Number that the follower has given to the transaction. Later transactions have larger numbers.
    pub number: u64,
    pub id: Uuid,
    /// Time since the client's request arrived, in milliseconds.
    pub elapsed: u64,
    pub permissions: ClientPermissions,
    /// The `params` of the client's request.
    pub text: Bytes,
}

/// Permissions of a client. The default allows everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientPermissions {
    /// Whether the client may only read.
    pub read_only: bool,
    /// RBAC role of the client. `None` means that it may change everything.
    pub role: Option<Arc<RbacRole>>,
    /// The client's identity for the policy, or `None` for a local client.
    pub sender: Option<Sender>,
}

impl ClientPermissions {
    fn write(&self, out: &mut Vec<u8>) {
        let ClientPermissions {
            read_only,
            role,
            sender,
        } = self;
        if !read_only && role.is_none() && sender.is_none() {
            return;
        }
        out.extend_from_slice(if *read_only { b"[true" } else { b"[false" });
        let names = role
            .iter()
            .flat_map(|role| [Some(role.name()), role.client()]);
        for name in names.flatten() {
            out.push(b',');
            write::string(out, name);
        }
        out.extend_from_slice(b"],");
    }

    fn read(json: Json<'_>, sender: Option<Json<'_>>) -> Option<ClientPermissions> {
        let name = |position| match json.element(position) {
            None => Some(None),
            Some(name) => name.string().map(Some),
        };
        let client = name(2)?;
        let role = name(1)?.and_then(|role| RbacRole::new(&role, client.as_deref()));
        Some(ClientPermissions {
            read_only: json.element(0)?.boolean()?,
            role: role.map(Arc::new),
            sender: match sender {
                Some(sender) => Some(read_sender(sender)?),
                None => None,
            },
        })
    }
}

fn write_sender(out: &mut Vec<u8>, Sender { peer, owns_lock }: &Sender) {
    out.extend_from_slice(format!(",[\"{}\",{owns_lock}", peer.address).as_bytes());
    if let Some(name) = &peer.certificate {
        out.push(b',');
        write::string(out, name);
    }
    out.push(b']');
}

fn read_sender(json: Json<'_>) -> Option<Sender> {
    let address = json.element(0)?.string()?.parse().ok()?;
    let certificate = json.element(2).and_then(Json::string);
    Some(Sender {
        peer: Arc::new(Peer::new(address, certificate.map(String::from))),
        owns_lock: json.element(1)?.boolean()?,
    })
}

/// Transactions that a follower forwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardRequest {
    /// Random ID of this run of the follower's process.
    pub incarnation: Uuid,
    /// Term in which the leader may execute the transactions.
    pub term: u64,
    /// First number without a received result. The leader can forget all smaller ones.
    pub first_unanswered: u64,
    /// The transactions, ordered by number.
    pub all: Vec<ForwardedTransaction>,
}

/// Outcome of a transaction at the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ForwardOutcome {
    /// The transaction was executed with these results. Its changes are in the log, at [`ForwardResult::index`] or
    /// before.
    Results(Bytes),
    /// The transaction was not executed, because it is blocked in a `wait` or the schema has changed. The follower
    /// tries it again when it has applied the log up to [`ForwardResult::index`].
    NotExecuted,
}

/// A leader's result for a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardResult {
    pub number: u64,
    /// Index of the last entry that the leader had applied.
    pub index: u64,
    pub verdict: ForwardOutcome,
}

/// Results for a follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardReply {
    /// Incarnation of the follower, from its request.
    pub incarnation: Uuid,
    pub term: u64,
    /// The results. An empty list means that the receiver of the request does not accept transactions now.
    pub all: Vec<ForwardResult>,
}

fn write_number(out: &mut Vec<u8>, number: u64) {
    write::integer(out, i64::try_from(number).unwrap_or(i64::MAX));
    out.push(b',');
}

fn write_uuid(out: &mut Vec<u8>, uuid: &Uuid) {
    out.push(b'"');
    out.extend_from_slice(uuid.to_string().as_bytes());
    out.extend_from_slice(b"\",");
}

/// Writes an array of arrays, one per item. `write_item` writes the elements of an inner array.
fn write_list<T>(out: &mut Vec<u8>, items: &[T], write_item: impl Fn(&mut Vec<u8>, &T)) {
    write::array(out, items, |out, item| {
        out.push(b'[');
        write_item(out, item);
        out.push(b']');
    });
}

impl ForwardRequest {
    /// Returns the approximate length of the message in bytes.
    pub fn length(&self) -> usize {
        let transactions = self.all.iter().map(|one| one.text.len() + 80);
        transactions.sum::<usize>() + 100
    }

    /// Returns the message's text.
    pub fn write(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.length());
        out.push(b'[');
        write_uuid(&mut out, &self.incarnation);
        write_number(&mut out, self.term);
        write_number(&mut out, self.first_unanswered);
        write_list(&mut out, &self.all, |out, one| {
            write_number(out, one.number);
            write_uuid(out, &one.id);
            write_number(out, one.elapsed);
            one.permissions.write(out);
            out.extend_from_slice(&one.text);
            if let Some(sender) = &one.permissions.sender {
                write_sender(out, sender);
            }
        });
        out.push(b']');
        out.into()
    }

    /// Parses a message. Returns `None` if it is malformed.
    pub fn read(data: &Bytes) -> Option<ForwardRequest> {
        let document = Document::parse(data.clone()).ok()?;
        let root = document.root();
        let mut all = Vec::new();
        for one in root.element(3)?.elements() {
            let (permissions, text) = match one.element(4) {
                None => (ClientPermissions::default(), one.element(3)?),
                Some(text) => (
                    ClientPermissions::read(one.element(3)?, one.element(5))?,
                    text,
                ),
            };
            all.push(ForwardedTransaction {
                number: read_number(one.element(0)?)?,
                id: read_uuid(one.element(1)?)?,
                elapsed: read_number(one.element(2)?)?,
                permissions,
                text: Bytes::copy_from_slice(text.source()),
            });
        }
        Some(ForwardRequest {
            incarnation: read_uuid(root.element(0)?)?,
            term: read_number(root.element(1)?)?,
            first_unanswered: read_number(root.element(2)?)?,
            all,
        })
    }
}

impl ForwardReply {
    /// Returns the approximate length of the message in bytes.
    pub fn length(&self) -> usize {
        let results = self.all.iter().map(|result| match &result.verdict {
            ForwardOutcome::Results(results) => results.len() + 20,
            ForwardOutcome::NotExecuted => 20,
        });
        results.sum::<usize>() + 100
    }

    /// Returns the message's text.
    pub fn write(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.length());
        out.push(b'[');
        write_uuid(&mut out, &self.incarnation);
        write_number(&mut out, self.term);
        write_list(&mut out, &self.all, |out, one| {
            write_number(out, one.number);
            write_number(out, one.index);
            match &one.verdict {
                ForwardOutcome::Results(results) => out.extend_from_slice(results),
                ForwardOutcome::NotExecuted => out.extend_from_slice(b"null"),
            }
        });
        out.push(b']');
        out.into()
    }

    /// Parses a message. Returns `None` if it is malformed.
    pub fn read(data: &Bytes) -> Option<ForwardReply> {
        let document = Document::parse(data.clone()).ok()?;
        let root = document.root();
        let mut all = Vec::new();
        for one in root.element(2)?.elements() {
            let results = one.element(2)?;
            all.push(ForwardResult {
                number: read_number(one.element(0)?)?,
                index: read_number(one.element(1)?)?,
                verdict: match results.kind() {
                    ovsdb::json::JsonKind::Null => ForwardOutcome::NotExecuted,
                    _ => ForwardOutcome::Results(Bytes::copy_from_slice(results.source())),
                },
            });
        }
        Some(ForwardReply {
            incarnation: read_uuid(root.element(0)?)?,
            term: read_number(root.element(1)?)?,
            all,
        })
    }
}

fn read_number(json: Json<'_>) -> Option<u64> {
    u64::try_from(json.integer()?).ok()
}

fn read_uuid(json: Json<'_>) -> Option<Uuid> {
    json.string()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_messages_are_parsed() {
        let permissions = |read_only, role: &str, client| ClientPermissions {
            read_only,
            role: RbacRole::new(role, client).map(Arc::new),
            sender: None,
        };
        let sent_by = |number, address: &str, certificate: Option<&str>| ForwardedTransaction {
            number,
            id: Uuid::from_u128(number.into()),
            elapsed: 0,
            permissions: ClientPermissions {
                sender: Some(Sender {
                    peer: Arc::new(Peer::new(
                        address.parse().unwrap(),
                        certificate.map(String::from),
                    )),
                    owns_lock: certificate.is_some(),
                }),
                ..ClientPermissions::default()
            },
            text: Bytes::from_static(br#"["db"]"#),
        };
        let request = ForwardRequest {
            incarnation: Uuid::from_u128(7),
            term: 3,
            first_unanswered: 5,
            all: vec![
                ForwardedTransaction {
                    number: 5,
                    id: Uuid::from_u128(8),
                    elapsed: 2,
                    permissions: ClientPermissions::default(),
                    text: Bytes::from_static(br#"["db",{"op":"comment","comment":"a\nb"}]"#),
                },
                ForwardedTransaction {
                    number: 6,
                    id: Uuid::from_u128(9),
                    elapsed: 0,
                    permissions: permissions(true, "", None),
                    text: Bytes::from_static(br#"["db"]"#),
                },
                ForwardedTransaction {
                    number: 7,
                    id: Uuid::from_u128(10),
                    elapsed: 0,
                    permissions: permissions(false, "a \"role\"", None),
                    text: Bytes::from_static(br#"["db"]"#),
                },
                ForwardedTransaction {
                    number: 8,
                    id: Uuid::from_u128(11),
                    elapsed: 0,
                    permissions: permissions(true, "role", Some("client")),
                    text: Bytes::from_static(br#"["db"]"#),
                },
                sent_by(12, "10.0.0.1", None),
                sent_by(13, "fd00::1", Some("a \"zone\"")),
            ],
        };
        assert_eq!(ForwardRequest::read(&request.write()), Some(request));
        let reply = ForwardReply {
            incarnation: Uuid::from_u128(7),
            term: 3,
            all: vec![
                ForwardResult {
                    number: 5,
                    index: 12,
                    verdict: ForwardOutcome::Results(Bytes::from_static(b"[{}]")),
                },
                ForwardResult {
                    number: 6,
                    index: 12,
                    verdict: ForwardOutcome::NotExecuted,
                },
            ],
        };
        assert_eq!(ForwardReply::read(&reply.write()), Some(reply));
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for text in ["", "[]", "[1,2,3,4]", "{}", r#"["x",1,2,[[1]]]"#, "null"] {
            let data = Bytes::copy_from_slice(text.as_bytes());
            assert_eq!(ForwardRequest::read(&data), None, "{text}");
            assert_eq!(ForwardReply::read(&data), None, "{text}");
        }
        let id = Uuid::from_u128(7);
        for (permissions, is_valid) in [
            ("[false]", true),
            (r#"[false,"role"]"#, true),
            (r#"["role"]"#, false),
            ("[]", false),
            ("null", false),
            ("[true,1]", false),
            (r#"[true,"role",null]"#, false),
        ] {
            let text = format!(r#"["{id}",1,2,[[1,"{id}",0,{permissions},["db"]]]]"#);
            let read = ForwardRequest::read(&Bytes::from(text));
            assert_eq!(read.is_some(), is_valid, "{permissions}");
        }
    }
}
