//! The last warning or error about a database, for status reports.

use std::time::Instant;

use tracing::Level;

use crate::logging::line::Parts;

/// Maximum length of the stored message, in characters. A longer one is truncated.
const MAX_MESSAGE_LENGTH: usize = 300;

/// A warning or an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub at: Instant,
    /// `warning` or `error`.
    pub level: &'static str,
    pub message: String,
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
}
