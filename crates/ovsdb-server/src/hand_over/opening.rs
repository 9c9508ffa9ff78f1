//! Recognizes the first requests of Open vSwitch's C library.
//!
//! It asks for the schema of `_Server`, and for its lock if it has one. With the schema it monitors `_Server` under the
//! ID `["monid","_Server"]`. Any member can answer the first request, but the lock must be the leader's.

use ovsdb::json::Json;
use ovsdb::jsonrpc::{Framer, Message};

use crate::report::behavior::LibraryMonitor;
use crate::server_database;

/// Maximum length of the requests up to the monitor, in bytes. Longer ones are not the library's.
const MAX_OPENING: usize = 16 << 10;

/// How far a session's handled requests are those of the library.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opening {
    Start,
    /// The next requests decide.
    SchemaRead,
    /// The session stays at this member.
    Over,
}

impl Opening {
    /// Returns the state after a request that this member has handled.
    pub(crate) fn after(self, method: &str, params: Json<'_>) -> Opening {
        let names_server = || {
            params.len() == 1
                && params
                    .element(0)
                    .is_some_and(|it| it.is_string(server_database::NAME))
        };
        match (self, method) {
            // The library probes a member that is slow to start.
            (_, "echo") => self,
            (Opening::Start, "get_schema") if names_server() => Opening::SchemaRead,
            _ => Opening::Over,
        }
    }
}

/// What follows the request for the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Continuation {
    /// The library's monitor.
    Library,
    /// A request for a lock, behind which the monitor may yet arrive.
    Lock,
    /// Another message, or no complete one.
    Other,
}

/// Reads the bytes that a session has not handled, after the request for the schema.
pub fn continuation(input: &[u8]) -> Continuation {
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
        let is_server = |it: LibraryMonitor| it.database == server_database::NAME;
        match &*method {
            "lock" => so_far = Continuation::Lock,
            "echo" | "unlock" if so_far == Continuation::Lock => {}
            "monitor" | "monitor_cond" | "monitor_cond_since"
                if LibraryMonitor::parse(params).is_some_and(is_server) =>
            {
                return Continuation::Library;
            }
            _ => return Continuation::Other,
        }
        drop(method);
        drop(document);
        messages.consume(length);
    }
}

#[cfg(test)]
mod tests {
    use ovsdb::json::Document;

    use super::*;

    #[test]
    fn only_the_first_request_for_the_server_schema_counts() {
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
        assert_eq!(after(&[echo, schema, echo]), Opening::SchemaRead);
        assert_eq!(after(&[schema, schema]), Opening::Over);
        assert_eq!(after(&[("list_dbs", "[]"), schema]), Opening::Over);
        let python = ("get_schema", r#"["_Server","an ID"]"#);
        assert_eq!(after(&[python]), Opening::Over);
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
            (monitor.clone(), Continuation::Library),
            (format!("{monitor}{long}]"), Continuation::Library),
            (format!("{lock}{echo}{monitor}"), Continuation::Library),
            (format!("{lock}{}", &monitor[..20]), Continuation::Lock),
            (monitor[..20].to_owned(), Continuation::Other),
            (format!("{echo}{monitor}"), Continuation::Other),
            (format!("{lock}{other_monitor}"), Continuation::Other),
            (data_monitor.clone(), Continuation::Other),
            (format!("{lock}{long}{monitor}"), Continuation::Other),
            (format!("{lock}]"), Continuation::Other),
        ] {
            assert_eq!(continuation(input.as_bytes()), expected, "{input:.200}");
        }
    }
}
