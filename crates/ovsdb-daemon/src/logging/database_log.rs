//! The part of the log that one control socket shows and changes: the console, syslog and one log file.

use crate::logging::Logging;
use crate::logging::log_control::{LogControl, ModuleLevels};
use crate::logging::modules::MODULES;
use crate::logging::names::{Destination, Facility, Level};
use crate::logging::problem::Problem;
use crate::logging::sinks::LineFormat;

/// The console, syslog and the log file of one database.
#[derive(Clone)]
pub struct DatabaseLog {
    logging: Logging,
    database: Option<&'static str>,
}

impl DatabaseLog {
    pub(crate) fn new(logging: Logging, database: Option<&'static str>) -> DatabaseLog {
        DatabaseLog { logging, database }
    }

    /// Returns the last warning or error about the database, even if its level is not logged. `None` if there was none.
    pub fn problem(&self) -> Option<Problem> {
        let log = self.logging.sinks.file(self.database).state.lock();
        log.problem.clone()
    }
}

impl LogControl for DatabaseLog {
    fn modules(&self) -> &'static [&'static str] {
        &MODULES
    }

    fn levels(&self) -> Vec<ModuleLevels> {
        let sinks = &self.logging.sinks;
        let file = sinks.file(self.database);
        let modules = MODULES.iter().enumerate();
        modules
            .map(|(index, module)| ModuleLevels {
                module: (*module).to_owned(),
                console: sinks.console.levels.of(index),
                syslog: sinks.syslog.levels.of(index),
                file: file.levels.of(index),
                limited: sinks.rate_limit.is_limited(index),
            })
            .collect()
    }

    fn set_level(&self, module: Option<&str>, destination: Option<Destination>, level: Level) {
        let concerns = |one| destination.is_none_or(|destination| destination == one);
        self.logging.change_levels(|sinks| {
            if concerns(Destination::Console) {
                sinks.console.levels.set(module, level);
            }
            if concerns(Destination::Syslog) {
                sinks.syslog.levels.set(module, level);
            }
            if concerns(Destination::File) {
                sinks.file(self.database).levels.set(module, level);
            }
        });
    }

    fn pattern(&self, destination: Destination) -> (String, String) {
        let sinks = &self.logging.sinks;
        let (format, prefix) = match destination {
            Destination::Console => (&sinks.console.format, "none"),
            Destination::Syslog => (&sinks.syslog.format, sinks.syslog.prefix()),
            Destination::File => (&sinks.file(self.database).format, "none"),
        };
        let format = match &*format.read() {
            LineFormat::Json => "JSON".to_owned(),
            LineFormat::Pattern(pattern) => pattern.text().to_owned(),
        };
        (format, prefix.to_owned())
    }

    fn set_pattern(&self, destination: Option<Destination>, pattern: &str) {
        let sinks = &self.logging.sinks;
        for (one, format) in [
            (Destination::Console, &sinks.console.format),
            (Destination::Syslog, &sinks.syslog.format),
            (Destination::File, &sinks.file(self.database).format),
        ] {
            if destination.is_none_or(|destination| destination == one) {
                LineFormat::set(format, pattern);
            }
        }
    }

    fn set_facility(&self, facility: Facility) {
        self.logging.sinks.syslog.set_facility(facility);
    }

    fn limit_rate(&self, module: Option<&str>, limited: bool) {
        self.logging.sinks.rate_limit.set_limited(module, limited);
    }

    fn say(&self, message: &str) {
        tracing::info!(db = self.database, "{message}");
    }

    fn reopen(&self) -> Option<std::io::Result<()>> {
        self.logging.reopen(self.database)
    }

    fn close(&self) {
        self.logging.close(self.database);
    }
}
