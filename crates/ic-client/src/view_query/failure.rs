//! The error message that a command prints when no server replies.

use std::fmt;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use ic_files::repair::describe_failed_start;
use ic_terminal::plain;
use ovsdb_net::address::Address;

use crate::leader::{LACKS_TLS, LOCKED_OUT, closing_hint, may_lack_tls};

/// The advice if no server runs on this machine.
const START_HINT: &str = "To start the server, run \"ovn-ic-db-node start\".";

/// A server that has not replied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerFailure {
    /// The address of its southbound database.
    pub server: Address,
    /// The reason.
    pub why: String,
}

impl ServerFailure {
    /// Returns whether the server has closed a network connection, before or after the TLS handshake. The message then
    /// advises on keys and the guard.
    pub fn has_closed(&self) -> bool {
        let has_sign = ["closed", "reset", "Broken pipe"]
            .iter()
            .any(|sign| self.why.contains(sign));
        has_sign && matches!(self.server, Address::Network { .. })
    }

    /// Returns the sentence about this machine's server, which has not replied.
    pub(super) fn as_local_state(&self) -> String {
        if is_stopped_here(self) {
            return "No server runs on this node.".to_owned();
        }
        let why = uncapitalized(&self.why);
        format!("This node's server does not answer ({why}).")
    }
}

/// Why there is no view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoReply {
    /// No server has replied.
    Servers(Vec<ServerFailure>),
    /// The rows of a server that does not have the view could not be read.
    Rows(String),
}

impl NoReply {
    /// Returns the message as lines for a terminal.
    pub fn screen(&self) -> String {
        ic_terminal::paragraph(&ovsdb_util::text::line(&self.to_string()))
    }

    /// Prints the message, and returns the exit status. The message has no program name before it, as it replaces the
    /// output.
    pub fn print(&self) -> ExitCode {
        let mut text = plain(&self.screen());
        if let NoReply::Servers(failures) = self {
            text.extend(
                failures
                    .iter()
                    .map(|failure| describe_failed_start(&failure.server)),
            );
        }
        let _ = std::io::stderr().write_all(text.as_bytes());
        ExitCode::FAILURE
    }
}

impl std::error::Error for NoReply {}

impl fmt::Display for NoReply {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(out, LOCKED_OUT)
    }
}

impl NoReply {
    /// Returns the message with other advice for a host that the guard may have refused.
    pub fn with_guard_advice(&self, advice: &str) -> String {
        let mut text = String::new();
        let _ = self.write(&mut text, advice);
        text
    }

    fn write(&self, out: &mut impl fmt::Write, locked_out: &str) -> fmt::Result {
        let failures = match self {
            NoReply::Rows(why) => return write!(out, "The databases cannot be read: {why}"),
            NoReply::Servers(failures) => failures,
        };
        if let [ServerFailure { server, .. }] = failures.as_slice()
            && let Some(directory) = missing_socket_directory(server)
        {
            let directory = directory.display();
            return write!(
                out,
                "No server here: no socket in {directory}. {START_HINT} To ask another one: --host HOST"
            );
        }
        out.write_str("No answer from ")?;
        for (position, failure) in failures.iter().enumerate() {
            let separator = match position {
                0 => "",
                last if last + 1 == failures.len() => " and ",
                _ => ", ",
            };
            let server = name(&failure.server);
            let why = match missing_socket_directory(&failure.server) {
                Some(directory) => format!("no socket in {}", directory.display()),
                None => uncapitalized(&failure.why),
            };
            write!(out, "{separator}{server} ({why})")?;
        }
        let closed: Vec<_> = failures
            .iter()
            .filter(|it| it.has_closed())
            .map(|it| &it.server)
            .collect();
        out.write_str(".")?;
        if failures.iter().any(is_stopped_here) {
            write!(out, " {START_HINT}")?;
        }
        if failures.iter().any(|it| may_lack_tls(&it.why)) {
            write!(out, " {LACKS_TLS}")?;
        } else if !closed.is_empty() {
            write!(out, " {}", closing_hint(closed, locked_out))?;
        }
        Ok(())
    }
}

/// Returns whether this machine's server does not run. One that was killed has left its socket behind.
fn is_stopped_here(failure: &ServerFailure) -> bool {
    missing_socket_directory(&failure.server).is_some()
        || (matches!(failure.server, Address::Unix(_))
            && failure.why.contains("Connection refused"))
}

/// Returns the directory of a Unix socket that does not exist.
fn missing_socket_directory(server: &Address) -> Option<&Path> {
    match server {
        Address::Unix(path) if matches!(Path::new(path).try_exists(), Ok(false)) => {
            Path::new(path).parent()
        }
        _ => None,
    }
}

fn name(server: &Address) -> String {
    match server {
        Address::Network { host, .. } => host.to_resolve(),
        Address::Unix(_) => "this machine".to_owned(),
    }
}

/// Returns a text of the system such as `Connection refused` for the middle of a sentence.
fn uncapitalized(text: &str) -> String {
    let mut letters = text.chars();
    match (letters.next(), letters.next()) {
        (Some(first), Some(second)) if second.is_lowercase() => first
            .to_lowercase()
            .chain([second])
            .chain(letters)
            .collect(),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(failures: &[(&str, &str)]) -> String {
        let failures = failures.iter().map(|(server, why)| ServerFailure {
            server: server.parse().expect("an address"),
            why: (*why).to_owned(),
        });
        NoReply::Servers(failures.collect()).to_string()
    }

    #[test]
    fn message_names_the_servers_and_reasons() {
        assert_eq!(
            text(&[
                ("tcp:192.168.65.3:6646", "Connection refused"),
                ("ssl:[fd00::2]:6646", "timed out after 5 s"),
                ("tcp:node-3:6646", "TLS failed"),
            ]),
            "No answer from 192.168.65.3 (connection refused), fd00::2 (timed out after 5 s) and node-3 (TLS failed)."
        );
        assert_eq!(
            text(&[("unix:/nowhere/s", "No such file or directory")]),
            "No server here: no socket in /nowhere. To start the server, run \"ovn-ic-db-node start\". To ask another one: --host HOST"
        );
        assert_eq!(
            text(&[("unix:/", "Connection refused")]),
            "No answer from this machine (connection refused). To start the server, run \"ovn-ic-db-node start\"."
        );
    }
}
