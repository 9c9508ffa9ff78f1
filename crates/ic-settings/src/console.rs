//! What `run` prints to the console, which is standard error. The log files do not depend on it.

use std::io::{IsTerminal, stderr};

use ovsdb_daemon::logging::Shape;

use crate::Settings;

/// The output on the console.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsoleOutput {
    /// All lines of the log.
    Log,
    /// The start screen, warnings and errors.
    StartScreen,
    /// Only warnings and errors.
    Quiet,
}

impl ConsoleOutput {
    /// Selects the output. A log level or JSON in the settings asks for the log, on a terminal too.
    pub fn of_process(settings: &Settings) -> Self {
        let asks_for_log = settings.is_log_level_set || settings.log_shape == Shape::Json;
        if settings.quiet {
            ConsoleOutput::Quiet
        } else if stderr().is_terminal() && !asks_for_log {
            ConsoleOutput::StartScreen
        } else {
            ConsoleOutput::Log
        }
    }
}
