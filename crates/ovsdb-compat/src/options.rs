//! The command line of ovsdb-server(1).

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

use ovsdb_daemon::settings::sync_policy;
use ovsdb_daemon::tls_sources::TlsSources;
use ovsdb_file::SyncPolicy;
use ovsdb_server::remotes::DefaultOptions;
use ovsdb_server::remotes::DesiredRemotes;

use super::known::{self, OptionId, OptionValue};
use super::process_role::ProcessRole;

/// The options and databases of the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// `--remote`, by the text that `ovsdb-server/list-remotes` shows.
    pub remotes: DesiredRemotes,
    /// `--unixctl`. The inner `None` is the value `none`: the server has no control socket.
    pub control: Option<Option<PathBuf>>,
    pub run: Option<String>,
    pub config_file: Option<PathBuf>,
    /// `--pidfile`. The inner `None` is the default path.
    pub pid_file: Option<Option<PathBuf>>,
    pub overwrite_pid_file: bool,
    /// `--log-file`. The inner `None` is the default path.
    pub log_file: Option<Option<PathBuf>>,
    /// `-v`, `--verbose`: specifications as for `vlog/set`, in order. An empty one is `-v` without a value.
    pub verbosity: Vec<String>,
    pub syslog_method: Option<String>,
    pub syslog_target: Option<String>,
    /// `--client-memory`, an additional option of this server. It is read together with its variable.
    pub client_memory: Option<String>,
    /// `--durable`, an additional option of this server.
    pub durability: SyncPolicy,
    pub detach: bool,
    pub monitor: bool,
    /// `--no-chdir`.
    pub keep_working_dir: bool,
    pub user: Option<String>,
    /// The role of this process among those of the server.
    pub process_role: ProcessRole,
    /// `--private-key`, `--certificate`, `--ca-cert` and the other options for TLS.
    pub tls: TlsSources,
    pub sync_from: Option<String>,
    /// `--sync-exclude-tables`.
    pub sync_exclude: Option<String>,
    pub active: bool,
    /// Whether files store differences of columns: `--disable-file-column-diff` is not given.
    pub column_differences: bool,
    /// Whether `--disable-file-no-data-conversion` is given.
    pub data_with_conversion: bool,
    /// The databases: files and relays. `None` for the default database.
    pub databases: Option<Vec<String>>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            remotes: DesiredRemotes::new(),
            control: None,
            run: None,
            config_file: None,
            pid_file: None,
            overwrite_pid_file: false,
            log_file: None,
            verbosity: Vec::new(),
            syslog_method: None,
            syslog_target: None,
            client_memory: None,
            durability: SyncPolicy::Always,
            detach: false,
            monitor: false,
            keep_working_dir: false,
            user: None,
            process_role: ProcessRole::Called,
            tls: TlsSources::default(),
            sync_from: None,
            sync_exclude: None,
            active: false,
            column_differences: true,
            data_with_conversion: false,
            databases: None,
        }
    }
}

/// What the command line requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Help,
    Version,
    /// To serve, without both.
    Serve(Box<Options>),
}

impl Request {
    /// Reads the arguments after the program's name. Options and files can be in any order; after `--` there are only
    /// files.
    ///
    /// # Errors
    /// The messages of `ovsdb-server` and of the C library.
    pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Request, String> {
        let mut arguments = arguments.into_iter();
        let mut options = Options::default();
        let mut databases = Vec::new();
        let mut no_default_database = false;
        while let Some(argument) = arguments.next() {
            let bytes = argument.as_bytes();
            if bytes == b"--" {
                for rest in arguments.by_ref() {
                    databases.push(text(rest)?);
                }
                break;
            }
            let (shown, known, attached) = if let Some(long) = bytes.strip_prefix(b"--") {
                let (name, value) = split(long);
                (format!("--{name}"), known::find(&name)?, value)
            } else if bytes.len() > 1 && bytes[0] == b'-' {
                let known = known::find_letter(bytes[1])?;
                let rest = (bytes.len() > 2).then(|| OsStr::from_bytes(&bytes[2..]).to_owned());
                (format!("-{}", char::from(bytes[1])), known, rest)
            } else {
                databases.push(text(argument)?);
                continue;
            };
            let (_, takes_value, id) = known;
            let value = match (takes_value, attached) {
                (OptionValue::None, Some(_)) => {
                    return Err(format!("option '{shown}' doesn't allow an argument"));
                }
                (OptionValue::Needed, None) => Some(
                    arguments
                        .next()
                        .ok_or_else(|| format!("option '{shown}' requires an argument"))?,
                ),
                (_, attached) => attached,
            };
            match id {
                OptionId::Help => return Ok(Request::Help),
                OptionId::Version => return Ok(Request::Version),
                OptionId::Unsupported => {
                    return Err(format!("option '{shown}' is not supported by this server"));
                }
                OptionId::NoDatabases => no_default_database = true,
                id => options.set(id, value)?,
            }
        }
        options.set_databases(databases, no_default_database)?;
        Ok(Request::Serve(Box::new(options)))
    }
}

impl Options {
    fn set(&mut self, id: OptionId, value: Option<OsString>) -> Result<(), String> {
        let path = || value.clone().map(PathBuf::from);
        let text = || text(value.clone().unwrap_or_default());
        match id {
            OptionId::Remote => {
                let text = text()?;
                let options = DefaultOptions::OVSDB_SERVER.of(&text);
                self.remotes.insert(text, options);
            }
            OptionId::Control => {
                self.control = Some(path().filter(|path| path.as_os_str() != "none"));
            }
            OptionId::Run => self.run = Some(text()?),
            OptionId::ConfigFile => self.config_file = path(),
            OptionId::PidFile => self.pid_file = Some(path()),
            OptionId::OverwritePidFile => self.overwrite_pid_file = true,
            OptionId::LogFile => self.log_file = Some(path()),
            OptionId::Verbose => self.verbosity.push(text()?),
            OptionId::SyslogMethod => self.syslog_method = Some(text()?),
            OptionId::SyslogTarget => self.syslog_target = Some(text()?),
            OptionId::ClientMemory => self.client_memory = Some(text()?),
            OptionId::Durable => {
                let text = text()?;
                self.durability = sync_policy(&text)
                    .ok_or_else(|| format!("--durable={text}: must be always or asked"))?;
            }
            OptionId::Detach => self.detach = true,
            OptionId::Monitor => self.monitor = true,
            OptionId::NoChdir => self.keep_working_dir = true,
            OptionId::User => self.user = Some(text()?),
            OptionId::ProcessRole => {
                let text = text()?;
                let role = ProcessRole::ALL
                    .into_iter()
                    .find(|role| role.name() == text);
                self.process_role = role.ok_or_else(|| format!("unknown part {text}"))?;
            }
            OptionId::Key => self.tls.key = Some(text()?),
            OptionId::Certificate => self.tls.certificate = Some(text()?),
            // The last one on the command line takes precedence.
            OptionId::Authorities | OptionId::BootstrapAuthorities => {
                self.tls.authorities = Some(text()?);
                self.tls.bootstrap = id == OptionId::BootstrapAuthorities;
            }
            OptionId::PeerAuthorities => self.tls.peer_authorities = path(),
            OptionId::Protocols => self.tls.protocols = Some(text()?),
            OptionId::Ciphers => self.tls.ciphers = Some(text()?),
            OptionId::CipherSuites => self.tls.cipher_suites = Some(text()?),
            OptionId::SyncFrom => self.sync_from = Some(text()?),
            OptionId::SyncExclude => self.sync_exclude = Some(text()?),
            OptionId::Active => self.active = true,
            OptionId::NoColumnDifference => self.column_differences = false,
            OptionId::DataWithConversion => self.data_with_conversion = true,
            // They have no effect: this server checks no host names, and does not restrict paths.
            OptionId::ServerName | OptionId::NoConfinement => {}
            OptionId::NoDatabases | OptionId::Help | OptionId::Version | OptionId::Unsupported => {}
        }
        Ok(())
    }

    fn set_databases(
        &mut self,
        databases: Vec<String>,
        no_default_database: bool,
    ) -> Result<(), String> {
        if self.config_file.is_some() {
            if self.sync_from.is_some() || self.sync_exclude.is_some() || self.active {
                return Err("--config-file is mutually exclusive with --sync-from, \
                            --sync-exclude and --active"
                    .to_owned());
            }
            if !self.remotes.is_empty() {
                return Err("--config-file is mutually exclusive with --remote".to_owned());
            }
            if !databases.is_empty() {
                return Err("Databases should be specified in a config file".to_owned());
            }
        }
        let use_default =
            databases.is_empty() && !no_default_database && self.config_file.is_none();
        self.databases = (!use_default).then_some(databases);
        Ok(())
    }
}

fn text(value: OsString) -> Result<String, String> {
    value
        .into_string()
        .map_err(|value| format!("{}: is not UTF-8", value.to_string_lossy()))
}

/// Splits `name=value`. The value is `None` without a `=`.
fn split(long: &[u8]) -> (String, Option<OsString>) {
    let equals = long.iter().position(|byte| *byte == b'=');
    let (name, value) = match equals {
        Some(at) => (
            &long[..at],
            Some(OsString::from_vec(long[at + 1..].to_vec())),
        ),
        None => (long, None),
    };
    (String::from_utf8_lossy(name).into_owned(), value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Request, String> {
        Request::parse(line.split_whitespace().map(OsString::from))
    }

    fn options(line: &str) -> Options {
        match parse(line) {
            Ok(Request::Serve(options)) => *options,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn common_options_are_parsed() {
        let options = options(
            "--no-chdir --remote=punix:/d/db.sock --remote ptcp:6640:127.0.0.1 --unixctl=/d/db.ctl \
             --pidfile=/d/db.pid --log-file -vconsole:off -v --durable=asked a.db --detach -- -b.db",
        );
        let remotes: Vec<_> = options.remotes.keys().map(String::as_str).collect();
        assert_eq!(remotes, ["ptcp:6640:127.0.0.1", "punix:/d/db.sock"]);
        assert_eq!(options.control, Some(Some("/d/db.ctl".into())));
        assert_eq!(options.pid_file, Some(Some("/d/db.pid".into())));
        assert_eq!(options.log_file, Some(None));
        assert_eq!(options.verbosity, ["console:off", ""]);
        assert_eq!(options.durability, SyncPolicy::OnRequest);
        assert!(options.detach && options.keep_working_dir && !options.process_role.is_detached());
        let databases = ["a.db", "-b.db"].map(str::to_owned);
        assert_eq!(options.databases, Some(databases.to_vec()));
    }

    #[test]
    fn every_write_is_synced_by_default() {
        assert_eq!(options("a.db").durability, SyncPolicy::Always);
    }

    #[test]
    fn tls_options_and_process_role_are_parsed() {
        let options = options(
            "-p key.pem -c db:D,SSL,certificate --bootstrap-ca-cert=ca.pem --ssl-protocols TLSv1.3 \
             --no-dbs --process-part=detached-saving-worker",
        );
        assert_eq!(options.tls.key.as_deref(), Some("key.pem"));
        assert_eq!(
            options.tls.certificate.as_deref(),
            Some("db:D,SSL,certificate")
        );
        assert_eq!(options.tls.authorities.as_deref(), Some("ca.pem"));
        assert!(options.tls.bootstrap);
        assert_eq!(options.tls.protocols.as_deref(), Some("TLSv1.3"));
        assert_eq!(options.databases, Some(Vec::new()));
        assert!(options.process_role.is_detached());
    }

    #[test]
    fn defaults_and_abbreviations_are_accepted() {
        assert_eq!(options(""), Options::default());
        assert_eq!(options("--unixctl=none").control, Some(None));
        assert_eq!(options("--pid").pid_file, Some(None));
        for (line, request) in [
            ("--version", Request::Version),
            ("-V x", Request::Version),
            ("-h", Request::Help),
            ("--help", Request::Help),
        ] {
            assert_eq!(parse(line), Ok(request));
        }
    }

    #[test]
    fn invalid_options_are_rejected_with_reason() {
        for (line, error) in [
            ("--bogus", "unrecognized option '--bogus'"),
            ("--re=x", "option '--re' is ambiguous"),
            ("-x", "invalid option -- 'x'"),
            ("--detach=1", "option '--detach' doesn't allow an argument"),
            ("--remote", "option '--remote' requires an argument"),
            (
                "--durable=never",
                "--durable=never: must be always or asked",
            ),
            (
                "--replay",
                "option '--replay' is not supported by this server",
            ),
            (
                "--config-file=a --remote=punix:b",
                "--config-file is mutually exclusive with --remote",
            ),
            (
                "--config-file=a --active",
                "--config-file is mutually exclusive with --sync-from, --sync-exclude and --active",
            ),
            (
                "--config-file=a b.db",
                "Databases should be specified in a config file",
            ),
        ] {
            assert_eq!(parse(line), Err(error.to_owned()), "{line}");
        }
    }
}
