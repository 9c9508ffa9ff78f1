//! Destinations, levels and facilities of log messages, with their `vlog` names.

/// A destination of log messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    Syslog,
    /// Standard error.
    Console,
    File,
}

impl Destination {
    /// All destinations in the order of `vlog/list-pattern`.
    pub const ALL: [Destination; 3] =
        [Destination::Syslog, Destination::Console, Destination::File];

    /// Returns the `vlog` name.
    pub fn name(self) -> &'static str {
        match self {
            Destination::Syslog => "syslog",
            Destination::Console => "console",
            Destination::File => "file",
        }
    }

    /// Returns the destination with a name, ignoring case.
    pub(super) fn named(word: &str) -> Option<Destination> {
        let mut all = Destination::ALL.into_iter();
        all.find(|destination| destination.name().eq_ignore_ascii_case(word))
    }
}

/// A log level. Each level includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Nothing.
    Off,
    /// Errors that stop the program.
    Emergency,
    Error,
    Warning,
    Info,
    Debug,
}

impl Level {
    /// All levels in ascending order of verbosity.
    pub const ALL: [Level; 6] = [
        Level::Off,
        Level::Emergency,
        Level::Error,
        Level::Warning,
        Level::Info,
        Level::Debug,
    ];

    /// Returns the `vlog` name.
    pub fn name(self) -> &'static str {
        match self {
            Level::Off => "OFF",
            Level::Emergency => "EMER",
            Level::Error => "ERR",
            Level::Warning => "WARN",
            Level::Info => "INFO",
            Level::Debug => "DBG",
        }
    }

    /// Returns the syslog severity, as Open vSwitch maps it.
    pub fn severity(self) -> u8 {
        match self {
            Level::Off | Level::Emergency => 1,
            Level::Error => 3,
            Level::Warning => 4,
            Level::Info => 5,
            Level::Debug => 7,
        }
    }

    /// Returns the level with a name, ignoring case.
    pub(super) fn named(word: &str) -> Option<Level> {
        let mut all = Level::ALL.into_iter();
        all.find(|level| level.name().eq_ignore_ascii_case(word))
    }
}

/// A syslog facility (RFC 5424).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Facility(u8);

impl Facility {
    /// Default facility for the system log.
    pub const DAEMON: Facility = Facility(3);
    /// Default facility for a separate syslog target.
    pub const LOCAL0: Facility = Facility(16);

    /// Names of the facilities, in the order of their numbers.
    const NAMES: [&str; 24] = [
        "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "clock", "",
        "ftp", "ntp", "audit", "alert", "clock2", "local0", "local1", "local2", "local3", "local4",
        "local5", "local6", "local7",
    ];

    /// Returns the facility with a name, ignoring case.
    pub(super) fn named(word: &str) -> Option<Facility> {
        let mut names = Facility::NAMES.iter();
        let number = names.position(|name| name.eq_ignore_ascii_case(word));
        let number = number.filter(|_| !word.is_empty())?;
        u8::try_from(number).ok().map(Facility)
    }

    /// Returns the priority value with which a message of this level starts.
    pub fn priority(self, level: Level) -> u8 {
        self.0 << 3 | level.severity()
    }

    pub fn number(self) -> u8 {
        self.0
    }

    pub fn numbered(number: u8) -> Option<Facility> {
        (usize::from(number) < Facility::NAMES.len()).then_some(Facility(number))
    }
}
