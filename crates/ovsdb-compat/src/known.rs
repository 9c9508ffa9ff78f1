//! The options of ovsdb-server(1), and the additional ones of this server.

/// Whether an option takes a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionValue {
    /// Never.
    None,
    /// Only as `--name=value`.
    Optional,
    /// As `--name=value` or `--name value`.
    Needed,
}

/// The identity of an option, regardless of how it is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionId {
    Remote,
    /// `--unixctl`.
    Control,
    Run,
    NoDatabases,
    ConfigFile,
    PidFile,
    OverwritePidFile,
    LogFile,
    Verbose,
    SyslogMethod,
    SyslogTarget,
    ClientMemory,
    Durable,
    Detach,
    Monitor,
    NoChdir,
    /// `--no-self-confinement`.
    NoConfinement,
    User,
    /// `--private-key`.
    Key,
    Certificate,
    /// `--ca-cert`.
    Authorities,
    /// `--bootstrap-ca-cert`.
    BootstrapAuthorities,
    /// `--peer-ca-cert`.
    PeerAuthorities,
    /// `--ssl-protocols`.
    Protocols,
    /// `--ssl-ciphers`.
    Ciphers,
    /// `--ssl-ciphersuites`.
    CipherSuites,
    /// `--ssl-server-name`.
    ServerName,
    SyncFrom,
    /// `--sync-exclude-tables`.
    SyncExclude,
    Active,
    /// `--disable-file-column-diff`.
    NoColumnDifference,
    /// `--disable-file-no-data-conversion`.
    DataWithConversion,
    /// [`PROCESS_ROLE`].
    ProcessRole,
    Help,
    Version,
    /// An option of `ovsdb-server` that this server does not support.
    Unsupported,
}

/// The name of an option, whether it takes a value, and its identity.
pub type KnownOption = (&'static str, OptionValue, OptionId);

/// The hidden option with the role of a process that another process of the server starts.
pub const PROCESS_ROLE: &str = "process-part";

const OPTIONS: &[KnownOption] = &[
    ("remote", OptionValue::Needed, OptionId::Remote),
    ("unixctl", OptionValue::Needed, OptionId::Control),
    ("run", OptionValue::Needed, OptionId::Run),
    ("no-dbs", OptionValue::None, OptionId::NoDatabases),
    ("config-file", OptionValue::Needed, OptionId::ConfigFile),
    ("pidfile", OptionValue::Optional, OptionId::PidFile),
    (
        "overwrite-pidfile",
        OptionValue::None,
        OptionId::OverwritePidFile,
    ),
    ("log-file", OptionValue::Optional, OptionId::LogFile),
    ("verbose", OptionValue::Optional, OptionId::Verbose),
    ("syslog-method", OptionValue::Needed, OptionId::SyslogMethod),
    ("syslog-target", OptionValue::Needed, OptionId::SyslogTarget),
    ("client-memory", OptionValue::Needed, OptionId::ClientMemory),
    ("durable", OptionValue::Needed, OptionId::Durable),
    ("detach", OptionValue::None, OptionId::Detach),
    ("monitor", OptionValue::None, OptionId::Monitor),
    ("no-chdir", OptionValue::None, OptionId::NoChdir),
    (
        "no-self-confinement",
        OptionValue::None,
        OptionId::NoConfinement,
    ),
    ("user", OptionValue::Needed, OptionId::User),
    ("private-key", OptionValue::Needed, OptionId::Key),
    ("certificate", OptionValue::Needed, OptionId::Certificate),
    ("ca-cert", OptionValue::Needed, OptionId::Authorities),
    (
        "bootstrap-ca-cert",
        OptionValue::Needed,
        OptionId::BootstrapAuthorities,
    ),
    (
        "peer-ca-cert",
        OptionValue::Needed,
        OptionId::PeerAuthorities,
    ),
    ("ssl-protocols", OptionValue::Needed, OptionId::Protocols),
    ("ssl-ciphers", OptionValue::Needed, OptionId::Ciphers),
    (
        "ssl-ciphersuites",
        OptionValue::Needed,
        OptionId::CipherSuites,
    ),
    ("ssl-server-name", OptionValue::Needed, OptionId::ServerName),
    ("sync-from", OptionValue::Needed, OptionId::SyncFrom),
    (
        "sync-exclude-tables",
        OptionValue::Needed,
        OptionId::SyncExclude,
    ),
    ("active", OptionValue::None, OptionId::Active),
    (
        "disable-file-column-diff",
        OptionValue::None,
        OptionId::NoColumnDifference,
    ),
    (
        "disable-file-no-data-conversion",
        OptionValue::None,
        OptionId::DataWithConversion,
    ),
    (PROCESS_ROLE, OptionValue::Needed, OptionId::ProcessRole),
    ("help", OptionValue::None, OptionId::Help),
    ("version", OptionValue::None, OptionId::Version),
    ("record", OptionValue::Optional, OptionId::Unsupported),
    ("replay", OptionValue::Optional, OptionId::Unsupported),
];

/// The one-letter forms of options.
const SHORT_OPTIONS: &[(u8, &str)] = &[
    (b'v', "verbose"),
    (b'h', "help"),
    (b'V', "version"),
    (b'p', "private-key"),
    (b'c', "certificate"),
    (b'C', "ca-cert"),
];

/// Returns an option by its name, or by an unambiguous prefix of it (getopt_long(3)).
///
/// # Errors
/// The message of the C library.
pub fn find(name: &str) -> Result<KnownOption, String> {
    if let Some(known) = OPTIONS.iter().find(|(known, ..)| *known == name) {
        return Ok(*known);
    }
    let mut matches = OPTIONS
        .iter()
        .filter(|(known, ..)| known.starts_with(name) && *known != PROCESS_ROLE);
    match (matches.next(), matches.next()) {
        (Some(known), None) => Ok(*known),
        (Some(_), Some(_)) => Err(format!("option '--{name}' is ambiguous")),
        (None, _) => Err(format!("unrecognized option '--{name}'")),
    }
}

/// Returns an option by its letter.
///
/// # Errors
/// The message of the C library.
pub fn find_letter(letter: u8) -> Result<KnownOption, String> {
    let long = SHORT_OPTIONS.iter().find(|(short, _)| *short == letter);
    let (_, name) = long.ok_or_else(|| format!("invalid option -- '{}'", char::from(letter)))?;
    find(name)
}
