//! Recognizes the first requests of client libraries that leave a member which is not the leader.
//!
//! | Library | Any member answers | The library then reads the role with |
//! |---|---|---|
//! | C | `get_schema` of `_Server` | a monitor with the ID `["monid","_Server"]` |
//! | Python | the same, with a UUID as a second parameter | a monitor whose ID is a UUID |
//! | libovsdb | `list_dbs`, and `get_schema` of each database | a `select` of certain columns of all rows |
//!
//! The first two ask for their lock before the role, and the lock must be the leader's.

use ovsdb::Uuid;
use ovsdb::json::Json;
use ovsdb::jsonrpc::{Framer, Message};

use crate::report::behavior::LibraryMonitor;
use crate::server_database;

/// Maximum size of the requests up to and including the role request, in bytes. No library sends a longer opening.
const MAX_OPENING: usize = 16 << 10;
/// Maximum size of a role request that goes to the leader ahead of its confirmation, in bytes. Those of the libraries
/// have about 200. A longer one could exceed a limit of the Raft port, and so fail the hand-over.
const MAX_LEADING_REQUEST: usize = 1 << 10;
/// The columns that libovsdb selects. Early versions lack the last one.
const LIBOVSDB_COLUMNS: [&str; 4] = ["name", "model", "leader", "sid"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Library {
    /// Open vSwitch's C library.
    C,
    /// Open vSwitch's Python library, with the ID that the client has in all its sessions.
    Python(Uuid),
    Libovsdb,
}

impl Library {
    /// Returns whether a request is the one by which this library reads the server's role.
    pub(crate) fn reads_role(self, method: &str, params: Json<'_>) -> bool {
        let second = params.element(1);
        names_server(params)
            && match self {
                Library::C => is_monitor(method) && LibraryMonitor::parse(params).is_some(),
                Library::Python(_) => is_monitor(method) && second.and_then(uuid).is_some(),
                Library::Libovsdb => {
                    method == "transact"
                        && params.len() == 2
                        && second.is_some_and(is_libovsdb_select)
                }
            }
    }
}

pub(super) fn is_monitor(method: &str) -> bool {
    matches!(method, "monitor" | "monitor_cond" | "monitor_cond_since")
}

pub(super) fn names_server(params: Json<'_>) -> bool {
    let database = params.element(0);
    database.is_some_and(|it| it.is_string(server_database::NAME))
}

fn uuid(json: Json<'_>) -> Option<Uuid> {
    json.string()?.parse().ok()
}

fn is_libovsdb_select(operation: Json<'_>) -> bool {
    let has_columns = |columns: Json<'_>| {
        let has = |name: &&str| columns.elements().any(|it| it.is_string(name));
        matches!(columns.len(), 3 | 4) && LIBOVSDB_COLUMNS.iter().take(columns.len()).all(has)
    };
    operation
        .member("op")
        .is_some_and(|it| it.is_string("select"))
        && operation.member("where").is_some_and(Json::is_empty)
        && operation.member("columns").is_some_and(has_columns)
}

/// How far a session's requests so far match a library's opening sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opening {
    Start,
    /// The client has listed the databases, and has requested no schema except that of `_Server`.
    Listed,
    /// The next requests decide.
    SchemaRead(Library),
    /// The session stays at this member.
    Over,
}

impl Opening {
    /// Returns the state after a request that this member has handled.
    pub(crate) fn after(self, method: &str, params: Json<'_>) -> Opening {
        match (self, method) {
            // A library sends inactivity probes if the member is slow to start.
            (_, "echo") => self,
            (Opening::Start, "get_schema") if names_server(params) => {
                match (params.len(), params.element(1).and_then(uuid)) {
                    (1, _) => Opening::SchemaRead(Library::C),
                    (2, Some(id)) => Opening::SchemaRead(Library::Python(id)),
                    _ => Opening::Over,
                }
            }
            (Opening::Start, "list_dbs") => Opening::Listed,
            (Opening::Listed, "get_schema") if names_server(params) => self,
            (Opening::Listed | Opening::SchemaRead(Library::Libovsdb), "get_schema") => {
                Opening::SchemaRead(Library::Libovsdb)
            }
            _ => Opening::Over,
        }
    }

    /// Returns the library whose role request may come next.
    pub(crate) fn library(self) -> Option<Library> {
        match self {
            Opening::SchemaRead(library) => Some(library),
            _ => None,
        }
    }
}

/// What follows the request for the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Continuation {
    /// The library's role request.
    Role,
    /// A lock request, followed by the role request.
    LockAndRole,
    /// A lock request, which the role request may still follow.
    Lock,
    /// Another message, or no complete one.
    Other,
}

/// Classifies the unprocessed input that follows the schema request.
pub fn continuation(library: Library, input: &[u8]) -> Continuation {
    let mut messages = Framer::default();
    messages.push(&input[..input.len().min(MAX_OPENING)]);
    let mut so_far = Continuation::Other;
    loop {
        let (document, length) = match messages.peek() {
            Ok(Some(next)) => next,
            Ok(None) if input.len() < MAX_OPENING => return so_far,
            _ => return Continuation::Other,
        };
        let Ok(Message::Request { method, params, .. }) = Message::parse(document.root()) else {
            return Continuation::Other;
        };
        match &*method {
            "lock" if library != Library::Libovsdb => so_far = Continuation::Lock,
            "echo" | "unlock" if so_far == Continuation::Lock => {}
            method if !library.reads_role(method, params) => return Continuation::Other,
            _ if so_far == Continuation::Lock => return Continuation::LockAndRole,
            _ => return Continuation::Role,
        }
        drop(method);
        drop(document);
        messages.consume(length);
    }
}

/// Returns the input up to the end of its first message, or `None` unless that is a short role request of a library.
pub(super) fn leading_role_request(input: &[u8]) -> Option<&[u8]> {
    let mut messages = Framer::default();
    messages.push(&input[..input.len().min(MAX_LEADING_REQUEST)]);
    let (document, length) = messages.peek().ok()??;
    let Ok(Message::Request { method, params, .. }) = Message::parse(document.root()) else {
        return None;
    };
    let libraries = [Library::C, Library::Python(Uuid::nil()), Library::Libovsdb];
    let reads_role = libraries
        .iter()
        .any(|library| library.reads_role(&method, params));
    reads_role.then(|| &input[..length])
}

#[cfg(test)]
mod tests {
    use ovsdb::json::Document;

    use super::*;

    #[test]
    fn first_requests_tell_the_library() {
        let after = |requests: &[(&str, &str)]| {
            requests
                .iter()
                .fold(Opening::Start, |state, (method, params)| {
                    state.after(
                        method,
                        Document::parse(params.as_bytes()).expect("JSON").root(),
                    )
                })
        };
        let (schema, echo) = (("get_schema", r#"["_Server"]"#), ("echo", "[]"));

        assert_eq!(after(&[echo, schema, echo]).library(), Some(Library::C));
        assert_eq!(after(&[schema, schema]), Opening::Over);
        let python = format!(r#"["_Server","{}"]"#, Uuid::max());
        assert_eq!(
            after(&[("get_schema", &python)]).library(),
            Some(Library::Python(Uuid::max()))
        );
        assert_eq!(
            after(&[("get_schema", r#"["_Server","x"]"#)]),
            Opening::Over
        );
        let (list, data) = (("list_dbs", "[null]"), ("get_schema", r#"["D"]"#));
        for requests in [[list, schema, data], [list, data, schema]] {
            assert_eq!(after(&requests).library(), Some(Library::Libovsdb));
        }
        assert_eq!(after(&[list, schema]).library(), None);
        assert_eq!(after(&[list, data, ("lock", "[]"), schema]), Opening::Over);
    }

    #[test]
    fn only_the_select_of_libovsdb_counts() {
        let (all, one) = (r#""name","model","leader","sid""#, r#"["name","==","D"]"#);
        for (condition, columns, expected) in [
            ("", all, true),
            ("", r#""name","model","leader""#, true),
            ("", r#""name","leader","sid""#, false),
            (one, all, false),
            (one, r#""leader""#, false),
        ] {
            let params = format!(
                r#"["_Server",{{"op":"select","where":[{condition}],"columns":[{columns}]}}]"#
            );
            let document = Document::parse(params.as_bytes()).expect("JSON");
            let found = Library::Libovsdb.reads_role("transact", document.root());
            assert_eq!(found, expected, "{params}");
        }
    }

    #[test]
    fn monitor_is_found_behind_a_lock() {
        let request =
            |method, params| format!(r#"{{"id":1,"method":"{method}","params":{params}}}"#);
        let monitor = &request("monitor_cond", r#"["_Server",["monid","_Server"],{}]"#);
        let other_monitor = &request("monitor_cond", r#"["_Server",null,{}]"#);
        let data_monitor = &request("monitor", r#"["D",["monid","D"],{}]"#);
        let (lock, echo) = (&request("lock", r#"["a"]"#), &request("echo", "[]"));
        let long = &" ".repeat(MAX_OPENING);
        for (input, expected) in [
            (monitor.clone(), Continuation::Role),
            (format!("{monitor}{long}]"), Continuation::Role),
            (format!("{lock}{echo}{monitor}"), Continuation::LockAndRole),
            (format!("{lock}{}", &monitor[..20]), Continuation::Lock),
            (monitor[..20].to_owned(), Continuation::Other),
            (format!("{echo}{monitor}"), Continuation::Other),
            (format!("{lock}{other_monitor}"), Continuation::Other),
            (data_monitor.clone(), Continuation::Other),
            (format!("{lock}{long}{monitor}"), Continuation::Other),
            (format!("{lock}]"), Continuation::Other),
        ] {
            assert_eq!(
                continuation(Library::C, input.as_bytes()),
                expected,
                "{input:.200}"
            );
        }
    }
}
