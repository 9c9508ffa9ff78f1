//! The last warning or error about a database, for status reports.

use std::time::Instant;

use ovsdb_server::report::ProblemReport;
use tracing::Level;

use crate::line::Parts;

/// Maximum length of the stored message, in characters. A longer one is truncated.
const MAX_MESSAGE_LENGTH: usize = 300;

/// A warning or an error.
pub(crate) struct Problem {
    at: Instant,
    level: &'static str,
    message: String,
}

impl Problem {
    /// Returns the problem that an event reports, or `None` if its level is below warning.
    pub(crate) fn of(parts: &Parts, level: Level) -> Option<Problem> {
        let level = match level {
            Level::ERROR => "error",
            Level::WARN => "warning",
            _ => return None,
        };
        Some(Problem {
            at: Instant::now(),
            level,
            message: parts.text(MAX_MESSAGE_LENGTH),
        })
    }

    /// Returns the problem as status reports contain it.
    pub(crate) fn report(&self) -> ProblemReport {
        let age = self.at.elapsed().as_millis();
        ProblemReport {
            level: self.level.to_owned(),
            message: self.message.clone(),
            age: u64::try_from(age).unwrap_or(u64::MAX),
        }
    }
}
