//! What the commands `vlog/...` can change in a log.

use crate::logging::names::{Destination, Facility, Level};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModuleLevels {
    pub module: String,
    pub console: Level,
    /// Level for the system log.
    pub syslog: Level,
    pub file: Level,
    /// Whether frequent warnings are suppressed.
    pub limited: bool,
}

/// Control over the logging of a program.
pub trait LogControl: Send + Sync + 'static {
    /// Returns the names of all modules.
    fn modules(&self) -> &'static [&'static str];
    fn levels(&self) -> Vec<ModuleLevels>;
    /// Sets the level of a module, ignoring the case of its name, for a destination. `None` means all.
    fn set_level(&self, module: Option<&str>, destination: Option<Destination>, level: Level);
    /// Returns the pattern and the prefix of a destination's lines.
    fn pattern(&self, destination: Destination) -> (String, String);
    /// Sets the pattern of a destination. `None` means all.
    fn set_pattern(&self, destination: Option<Destination>, pattern: &str);
    /// Sets the facility of messages to the system log.
    fn set_facility(&self, facility: Facility);
    /// Sets whether frequent warnings of a module are suppressed. `None` means all.
    fn limit_rate(&self, module: Option<&str>, limited: bool);
    /// Logs a message of a user (`vlog/message`).
    fn say(&self, message: &str);
    /// Reopens the log file after a rotation. Returns `None` if there is no log file.
    fn reopen(&self) -> Option<std::io::Result<()>>;
    /// Closes the log file until it is reopened.
    fn close(&self);
}
