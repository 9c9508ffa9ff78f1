//! The directories for databases, sockets and logs, and the names of the files in them.

pub mod choice;
pub mod host_data;
pub mod standard_directories;

use std::env;
use std::fmt;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ic_schemas::IcDatabase;
use ovsdb_daemon::settings::Environment;
use rustix::fs::{Access, AtFlags, CWD, accessat};

/// The three directories as absolute paths. Each exists and is writable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directories {
    /// The directory of the database files.
    pub databases: PathBuf,
    /// The directory of client sockets, control sockets and pid files.
    pub run: PathBuf,
    /// The directory of the log files.
    pub logs: PathBuf,
    /// Log lines for the start, one for each directory that replaces an unavailable default.
    pub notes: Vec<String>,
}

/// The directories from flags and variables. `None` selects the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DirectorySettings {
    /// `--db-dir`, `OVN_IC_DB_DB_DIR`, `OVN_DBDIR`.
    pub databases: Option<PathBuf>,
    /// `--run-dir`, `OVN_IC_DB_RUN_DIR`, `OVN_RUNDIR`.
    pub run: Option<PathBuf>,
    /// `--log-dir`, `OVN_IC_DB_LOG_DIR`, `OVN_LOGDIR`.
    pub logs: Option<PathBuf>,
}

/// The error for a directory that cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub struct DirectoryError {
    directory: PathBuf,
    purpose: &'static Purpose,
    reason: String,
}

impl fmt::Display for DirectoryError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "the directory for {} {} cannot be used: {}; make it writable for this user, or set another one with {} or {}",
            self.purpose.description,
            self.directory.display(),
            self.reason,
            self.purpose.flag,
            self.purpose.variable,
        )
    }
}

impl std::error::Error for DirectoryError {}

/// What a directory is for, and how it is selected.
#[derive(Debug, PartialEq, Eq)]
struct Purpose {
    description: &'static str,
    flag: &'static str,
    variable: &'static str,
    default_path: &'static str,
    /// The XDG variable and the local subdirectory that replace an unavailable default.
    fallback: (&'static str, &'static str),
}

const DATABASES: &Purpose = &Purpose {
    description: "databases",
    flag: "--db-dir",
    variable: "OVN_DBDIR",
    default_path: "etc/ovn",
    fallback: ("XDG_STATE_HOME", "db"),
};
const RUN: &Purpose = &Purpose {
    description: "sockets and pid files",
    flag: "--run-dir",
    variable: "OVN_RUNDIR",
    default_path: "var/run/ovn",
    fallback: ("XDG_RUNTIME_DIR", "run"),
};
const LOGS: &Purpose = &Purpose {
    description: "logs",
    flag: "--log-dir",
    variable: "OVN_LOGDIR",
    default_path: "var/log/ovn",
    fallback: ("XDG_STATE_HOME", "log"),
};

impl Directories {
    /// Determines the directories and creates missing ones. `environment` contains the `XDG_*` variables.
    pub fn find(
        named: &DirectorySettings,
        environment: &Environment<'_>,
    ) -> Result<Self, DirectoryError> {
        Self::find_under(Path::new("/"), named, environment)
    }

    /// Does the same with default directories under `root`, for tests.
    fn find_under(
        root: &Path,
        named: &DirectorySettings,
        environment: &Environment<'_>,
    ) -> Result<Self, DirectoryError> {
        let mut notes = Vec::new();
        let mut find = |purpose: &'static Purpose, named: &Option<PathBuf>| {
            if let Some(directory) = named {
                return create_if_missing(purpose, directory);
            }
            let default = root.join(purpose.default_path);
            // An existing default is always used, even if it is a link to a disk that is not mounted. Another
            // directory would start with an empty database.
            if !is_missing(&default) || fs::create_dir_all(&default).is_ok() {
                return create_if_missing(purpose, &default);
            }
            let replacement = fallback(purpose, environment);
            let replacement = create_if_missing(purpose, &replacement)?;
            notes.push(format!(
                "using {1} for {0}, as {2} does not exist and cannot be created",
                purpose.description,
                replacement.display(),
                default.display()
            ));
            Ok(replacement)
        };
        let databases = find(DATABASES, &named.databases)?;
        let run = find(RUN, &named.run)?;
        let logs = find(LOGS, &named.logs)?;
        Ok(Directories {
            databases,
            run,
            logs,
            notes,
        })
    }

    /// Checks that [`Directories::find`] would succeed, but creates nothing.
    pub fn check(named: &DirectorySettings) -> Result<(), DirectoryError> {
        for (purpose, named) in [
            (DATABASES, &named.databases),
            (RUN, &named.run),
            (LOGS, &named.logs),
        ] {
            // A missing default is created or replaced.
            let default =
                Some(Path::new("/").join(purpose.default_path)).filter(|it| !is_missing(it));
            let Some(directory) = named.clone().or(default) else {
                continue;
            };
            let existing = directory
                .ancestors()
                .find(|it| !is_missing(it))
                .unwrap_or(Path::new("."));
            let reason = match suspicious_name(&directory).filter(|_| is_missing(&directory)) {
                Some(reason) => Some(reason.to_owned()),
                None => check_access(&existing.join("."))
                    .err()
                    .map(|it| creation_error(existing, &it)),
            };
            if let Some(reason) = reason {
                return Err(DirectoryError {
                    directory,
                    purpose,
                    reason,
                });
            }
        }
        Ok(())
    }

    /// Returns the run directory of a server on this machine, for its clients. Does not create it.
    pub fn look_for_run(named: Option<PathBuf>, environment: &Environment<'_>) -> PathBuf {
        look_for(RUN, named, environment)
    }

    /// Returns the directory of the database files, for commands that read them. Does not create it.
    pub fn look_for_databases(named: Option<PathBuf>, environment: &Environment<'_>) -> PathBuf {
        look_for(DATABASES, named, environment)
    }

    /// Returns the directory of the log files, for commands that read them. Does not create it.
    pub fn look_for_logs(named: Option<PathBuf>, environment: &Environment<'_>) -> PathBuf {
        look_for(LOGS, named, environment)
    }

    /// Returns the name of the log file: `ovsdb-server-ic-nb.log` or `ovsdb-server-ic-sb.log`.
    pub fn log_name(database: IcDatabase) -> String {
        format!("ovsdb-server-ic-{}.log", database.short())
    }

    /// Returns the file name of the Unix socket for clients.
    pub fn socket_name(database: IcDatabase) -> String {
        file_name(database, "sock")
    }

    /// Returns the file name of the control socket.
    pub fn control_name(database: IcDatabase) -> String {
        file_name(database, "ctl")
    }

    /// Returns the name of the file that lists the keys of the row `SSL` for commands.
    pub fn key_list_name(database: IcDatabase) -> String {
        file_name(database, "tls")
    }

    /// Returns the name of the database file: `ovn_ic_nb_db.db`, `ovn_ic_sb_db.db`.
    pub fn database_name(database: IcDatabase) -> String {
        file_name(database, "db")
    }

    /// Returns the path of the database file.
    pub fn database(&self, database: IcDatabase) -> PathBuf {
        self.databases.join(Directories::database_name(database))
    }

    /// Returns the path of the Unix socket for clients.
    pub fn socket(&self, database: IcDatabase) -> PathBuf {
        self.run.join(Directories::socket_name(database))
    }

    /// Returns the path of the control socket, which is the argument of `ovn-appctl -t`.
    pub fn control(&self, database: IcDatabase) -> PathBuf {
        self.run.join(Directories::control_name(database))
    }

    /// Returns the path of the pid file.
    pub fn pid(&self, database: IcDatabase) -> PathBuf {
        self.run.join(file_name(database, "pid"))
    }

    /// Returns the path of the log file.
    pub fn log(&self, database: IcDatabase) -> PathBuf {
        self.logs.join(Directories::log_name(database))
    }
}

/// Returns whether two paths lead to one directory, which need not exist yet. Blocks.
pub(crate) fn is_same_directory(one: &Path, other: impl AsRef<Path>) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    one == other.as_ref() || id(one).is_some_and(|it| Some(it) == id(other.as_ref()))
}

fn look_for(purpose: &Purpose, named: Option<PathBuf>, environment: &Environment<'_>) -> PathBuf {
    let default = Path::new("/").join(purpose.default_path);
    named.unwrap_or_else(|| used_directory(default, fallback(purpose, environment)))
}

/// Returns the fallback only if a server has created it. The default run directory is also missing after each boot.
fn used_directory(default: PathBuf, fallback: PathBuf) -> PathBuf {
    if is_missing(&default) && fallback.is_dir() {
        fallback
    } else {
        default
    }
}

/// Returns whether nothing has this name, not even a broken link. A path that cannot be accessed is not missing.
fn is_missing(path: &Path) -> bool {
    let found = fs::symlink_metadata(path);
    found.is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

fn file_name(database: IcDatabase, extension: &str) -> String {
    format!("ovn_ic_{}_db.{extension}", database.short())
}

fn fallback(purpose: &Purpose, environment: &Environment<'_>) -> PathBuf {
    // The XDG specification says that relative paths in these variables are ignored.
    let (variable, subdirectory) = purpose.fallback;
    let local = Path::new("ovn-ic-db");
    match environment.get(variable).map(PathBuf::from) {
        Some(base) if base.is_absolute() => base.join(local),
        _ => local.join(subdirectory),
    }
}

/// Creates the directory if it is missing, and returns its absolute path.
///
/// # Errors
/// If this process cannot create it or write to it.
fn create_if_missing(
    purpose: &'static Purpose,
    directory: &Path,
) -> Result<PathBuf, DirectoryError> {
    let error_for = |reason: String| DirectoryError {
        directory: directory.to_owned(),
        purpose,
        reason,
    };
    if let Some(reason) = suspicious_name(directory)
        && is_missing(directory)
    {
        return Err(error_for(reason.to_owned()));
    }
    fs::create_dir_all(directory).map_err(|error| error_for(creation_error(directory, &error)))?;
    check_access(directory).map_err(|error| error_for(error.to_string()))?;
    if directory.is_absolute() {
        return Ok(directory.to_owned());
    }
    let here = env::current_dir().map_err(|error| error_for(error.to_string()))?;
    Ok(here.join(directory))
}

/// Root needs this check, too: it cannot write to a file system that is mounted read-only.
fn check_access(directory: &Path) -> io::Result<()> {
    let needed = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
    Ok(accessat(CWD, directory, needed, AtFlags::EACCESS)?)
}

/// Returns why a missing directory is not created: its name contains text that a shell would have replaced or removed.
/// The databases would be empty there.
fn suspicious_name(directory: &Path) -> Option<&'static str> {
    let name = directory.to_string_lossy();
    if name.starts_with('~') || name.contains('$') {
        return Some("it does not exist, and ~ and $ are only replaced by a shell");
    }
    let comment = name.contains(" #") || name.contains("\t#");
    comment.then_some("it does not exist, and its name seems to end with a comment")
}

fn creation_error(directory: &Path, error: &io::Error) -> String {
    match fs::read_link(directory) {
        Ok(target) if fs::metadata(directory).is_err() => format!(
            "it is a link to {}, which does not exist (check that its disk is mounted)",
            target.display()
        ),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests;
