//! The value of a setting with its source, and the types of settings.

use std::ffi::OsString;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;

use ovsdb_file::SyncPolicy;
use ovsdb_net::address::Host;
use tracing::level_filters::LevelFilter;

use super::environment::Environment;
use crate::logging::Shape;

/// An invalid setting. The program ends with status 2.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingError {
    source: String,
    value: String,
    reason: String,
}

impl SettingError {
    /// The exit status for a wrong command line or environment.
    pub const EXIT_STATUS: u8 = 2;

    /// Returns the name of the flag or variable.
    pub fn setting(&self) -> &str {
        &self.source
    }

    /// Appends advice to the reason.
    #[must_use]
    pub fn with_advice(mut self, advice: &str) -> SettingError {
        self.reason = format!("{}; {advice}", self.reason);
        self
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = ovsdb_util::text::value(&self.value);
        let reason = if ovsdb_util::text::is_pem_content(&self.value) {
            // The reason may quote the value, which must not be printed.
            "is the content of a key or certificate file; set the name of the file instead".into()
        } else {
            ovsdb_util::text::line(&self.reason)
        };
        write!(out, "{}={value}: {reason}", self.source)
    }
}

impl std::error::Error for SettingError {}

/// The value of a setting, and the flag or variable that has set it.
pub struct Given {
    /// The name of the flag or variable.
    pub source: &'static str,
    pub value: String,
}

impl Given {
    /// Returns the error that names the setting, its value and why it cannot be used.
    pub fn reject(&self, reason: impl Into<String>) -> SettingError {
        SettingError {
            source: self.source.to_owned(),
            value: self.value.clone(),
            reason: reason.into(),
        }
    }

    /// Returns the value in lower case, to compare it with keywords.
    pub fn word(&self) -> String {
        self.value.to_ascii_lowercase()
    }

    /// Returns whether the value is `off`, or `false`, into which YAML turns an unquoted `off`.
    fn is_off(&self) -> bool {
        matches!(self.word().as_str(), "off" | "false")
    }

    /// Reads a number from 0 to `max`.
    pub fn number(&self, max: u64) -> Result<u64, SettingError> {
        match self.value.parse() {
            Ok(number) if number <= max => Ok(number),
            _ => Err(self.reject(format!("must be a number from 0 to {max}"))),
        }
    }

    /// Reads a port; 0 is any free one.
    pub fn port(&self) -> Result<u16, SettingError> {
        let number = self.number(u64::from(u16::MAX))?;
        u16::try_from(number).map_err(|_| self.reject("is not a port"))
    }

    /// Reads an address and a port. Returns `None` for an empty value and for `off`. An IPv6 address may lack its
    /// brackets, as in the result of `$(POD_IP):PORT` in Kubernetes.
    pub fn socket_address(&self) -> Result<Option<SocketAddr>, SettingError> {
        if self.value.is_empty() || self.is_off() {
            return Ok(None);
        }
        let text = &self.value;
        let bare = text.rsplit_once(':').and_then(|(address, port)| {
            // This is the only name that means the same on all machines, and needs no resolver.
            let address: IpAddr = if address.eq_ignore_ascii_case("localhost") {
                Ipv4Addr::LOCALHOST.into()
            } else {
                address.parse().ok()?
            };
            Some(SocketAddr::new(address, port.parse().ok()?))
        });
        let address = text.parse().ok().or(bare);
        address.map(Some).ok_or_else(|| {
            self.reject("must be ADDRESS:PORT with an IP address or localhost, such as 127.0.0.1:6649, [::1]:6649, or 0.0.0.0:6649 for all hosts; or empty")
        })
    }

    /// Reads `true` or `false`, or another common word for them.
    pub fn boolean(&self) -> Result<bool, SettingError> {
        match self.word().as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err(self.reject("must be true or false (or yes, no, on, off, 1, 0)")),
        }
    }
}

/// The sources of settings: flags, and environment variables for those that are not given.
pub struct Sources<'a> {
    pub environment: &'a Environment<'a>,
}

impl Sources<'_> {
    /// Returns the value of a variable, or `None` if it is unset or empty.
    pub fn variable(&self, source: &'static str) -> Result<Option<Given>, SettingError> {
        match self.environment.get(source) {
            None => Ok(None),
            Some(value) => match value.into_string() {
                Ok(value) => Ok(Some(Given { source, value })),
                Err(value) => Err(SettingError {
                    source: source.to_owned(),
                    value: value.to_string_lossy().into_owned(),
                    reason: "is not UTF-8".to_owned(),
                }),
            },
        }
    }

    /// Returns the value of a flag, or that of a variable if the flag is not given.
    pub fn either(
        &self,
        flag: &'static str,
        value: &Option<String>,
        name: &'static str,
    ) -> Result<Option<Given>, SettingError> {
        match value {
            Some(value) => {
                let value = self.environment.clean(flag, value.as_ref());
                // It is still UTF-8: only whole characters are removed.
                let value = value.into_string().unwrap_or_default();
                let source = flag;
                Ok(Some(Given { source, value }))
            }
            None => self.variable(name),
        }
    }

    /// Reads a variable that is true or false. Returns `None` if it is unset or empty.
    pub fn boolean(&self, name: &'static str) -> Result<Option<bool>, SettingError> {
        let given = self.variable(name)?;
        given.map(|given| given.boolean()).transpose()
    }

    /// Reads a port from a flag or a variable; 0 is any free one.
    pub fn port(
        &self,
        flag: &'static str,
        value: &Option<String>,
        name: &'static str,
        default: u16,
    ) -> Result<u16, SettingError> {
        match self.either(flag, value, name)? {
            None => Ok(default),
            Some(given) => given.port(),
        }
    }

    /// Returns the path in a flag, or in the first of some variables that is set. It need not be UTF-8.
    pub fn path(
        &self,
        flag: &'static str,
        value: &Option<OsString>,
        variables: &[&'static str],
    ) -> Result<Option<PathBuf>, SettingError> {
        match value {
            Some(value) => checked_path(flag, self.environment.clean(flag, value)).map(Some),
            None => self.path_variable(variables),
        }
    }

    /// Returns the path in the first of some variables that is set. It need not be UTF-8.
    pub fn path_variable(
        &self,
        variables: &[&'static str],
    ) -> Result<Option<PathBuf>, SettingError> {
        let mut variables = variables.iter();
        let found = variables.find_map(|name| Some((*name, self.environment.get(name)?)));
        found
            .map(|(name, value)| checked_path(name, value))
            .transpose()
    }
}

/// Rejects a path with stray quotation marks or invisible characters: the server would create it, and start with empty
/// databases there.
fn checked_path(source: &'static str, value: OsString) -> Result<PathBuf, SettingError> {
    let text = value.to_string_lossy();
    let marks = ['"', '\'', '“', '”', '‘', '’'];
    let reason = if ovsdb_util::text::is_pem_content(&text)
        || text.contains(ovsdb_util::text::is_invisible)
    {
        "contains invisible characters"
    } else if text.starts_with(marks) || text.ends_with(marks) {
        "has a quotation mark at one end, or several around it"
    } else {
        return Ok(PathBuf::from(value));
    };
    let value = text.into_owned();
    Err(Given { source, value }.reject(reason))
}

/// Reads a list of addresses, separated by commas or white space. IPv6 addresses may have brackets.
pub fn addresses(given: &Given) -> Result<Vec<IpAddr>, SettingError> {
    given
        .value
        .split(|c: char| c == ',' || c.is_whitespace())
        .filter(|part| !part.is_empty())
        .map(|part| {
            let bare = part
                .strip_prefix('[')
                .and_then(|part| part.strip_suffix(']'))
                .unwrap_or(part);
            bare.parse()
                .map_err(|_| given.reject(format!("{part} is not an IP address")))
        })
        .collect()
}

/// Reads a list of IP addresses and host names, separated by commas or white space.
pub fn hosts(given: &Given) -> Result<Vec<Host>, SettingError> {
    let parts = given.value.split(|c: char| c == ',' || c.is_whitespace());
    let host = |part| {
        let reject = || given.reject(format!("{part} is not an IP address or a host name"));
        Host::parse(part).ok_or_else(reject)
    };
    parts.filter(|part| !part.is_empty()).map(host).collect()
}

/// Checks that a socket can be bound to an address: it is one of this machine's, or stands for all of them.
pub fn own_address(source: &'static str, address: IpAddr) -> Result<(), SettingError> {
    // `::` is accepted on a machine without IPv6, where binding it would fail.
    if address.is_unspecified() {
        return Ok(());
    }
    let given = Given {
        source,
        value: address.to_string(),
    };
    match TcpListener::bind((address, 0)) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::AddrNotAvailable => {
            Err(given.reject("is not an address of this machine (`ip address` shows those)"))
        }
        Err(error) => Err(given.reject(format!("cannot bind a socket to this address: {error}"))),
    }
}

/// Reads when transactions are acknowledged. With `always` it is after their fsync. With `asked` it is after their
/// write, unless the client requests durability (RFC 7047 5.2.7). Returns `None` for any other text.
pub fn sync_policy(text: &str) -> Option<SyncPolicy> {
    match text {
        "always" => Some(SyncPolicy::Always),
        "asked" => Some(SyncPolicy::OnRequest),
        _ => None,
    }
}

/// Reads the most detailed level that is logged.
pub fn level(given: &Given) -> Result<LevelFilter, SettingError> {
    Ok(match given.word().as_str() {
        _ if given.is_off() => LevelFilter::OFF,
        "error" => LevelFilter::ERROR,
        "warn" => LevelFilter::WARN,
        "info" => LevelFilter::INFO,
        "debug" => LevelFilter::DEBUG,
        "trace" => LevelFilter::TRACE,
        _ => return Err(given.reject("must be off, error, warn, info, debug or trace")),
    })
}

/// Reads the format of log lines from the flag or its variable. The default is text.
pub fn log_shape(sources: &Sources<'_>, flag: &Option<String>) -> Result<Shape, SettingError> {
    match sources.either("--log-format", flag, "OVN_IC_DB_LOG_FORMAT")? {
        None => Ok(Shape::Text),
        Some(given) => {
            Shape::parse(&given.word()).ok_or_else(|| given.reject("must be text or json"))
        }
    }
}
