//! Why a session ends, and what is logged about it.

use std::io;

use crate::counters::SessionEnd;

pub(super) enum SessionExit {
    /// The client or the server has closed the connection normally.
    Closed(SessionEnd),
    /// The connection is dropped because of a problem; the text is for the log.
    Because(SessionEnd, String),
}

impl SessionExit {
    /// Returns the exit for a client whose host does not respond.
    pub(super) fn host_gone() -> SessionExit {
        let why = "no response from the client's host";
        SessionExit::Because(SessionEnd::ProbeTimeout, why.to_owned())
    }

    /// Returns the exit for a client that has neither sent nor read anything for two probe intervals.
    pub(super) fn probe_timeout() -> SessionExit {
        let why = "no response to inactivity probe";
        SessionExit::Because(SessionEnd::ProbeTimeout, why.to_owned())
    }

    /// Returns the label for counters.
    pub(super) fn kind(&self) -> SessionEnd {
        match self {
            SessionExit::Closed(end) | SessionExit::Because(end, _) => *end,
        }
    }
}

impl From<io::Error> for SessionExit {
    fn from(error: io::Error) -> SessionExit {
        match error.kind() {
            io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                SessionExit::Closed(SessionEnd::Client)
            }
            // The kernel reports these errors if TCP keepalives get no response.
            io::ErrorKind::TimedOut
            | io::ErrorKind::HostUnreachable
            | io::ErrorKind::NetworkUnreachable => SessionExit::host_gone(),
            _ => SessionExit::Because(SessionEnd::IoError, error.to_string()),
        }
    }
}
