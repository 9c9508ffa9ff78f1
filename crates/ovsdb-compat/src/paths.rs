//! Resolves relative and omitted paths on the command line to absolute ones.

use std::path::PathBuf;

use super::options::Options;
use ovsdb_daemon::settings::{Environment, Sources};

/// The directories and files of the server. All are absolute, as the working directory may change.
#[derive(Debug, PartialEq, Eq)]
pub struct Paths {
    /// The directory of relative socket paths.
    pub run_dir: PathBuf,
    /// The working directory at the start, for relative paths of databases and other files.
    pub working_dir: PathBuf,
    /// The control socket; `None` if the server has none.
    pub control: Option<PathBuf>,
    /// The pid file; `None` if the server has none.
    pub pid_file: Option<PathBuf>,
    /// The log file; `None` if the server has none.
    pub log_file: Option<PathBuf>,
    /// The configuration file; `None` if the command line has the configuration.
    pub config_file: Option<PathBuf>,
    /// The database that is served if the command line names none.
    pub default_database: PathBuf,
}

impl Paths {
    /// Completes the paths of the options. The directories are those of `OVS_RUNDIR`, `OVS_LOGDIR`, `OVS_DBDIR` and
    /// `OVS_SYSCONFDIR` in `environment`. Relative paths of sockets and pid files are in the run directory, that of the
    /// configuration file is in the database directory, and those of databases and logs are in the working directory.
    ///
    /// # Errors
    /// If there is no working directory, or a variable has an invalid path.
    pub fn complete(options: &Options, environment: &Environment<'_>) -> anyhow::Result<Paths> {
        let variable = |name| Sources { environment }.path_variable(&[name]);
        let dir = |name, default: &str| -> anyhow::Result<PathBuf> {
            let dir = variable(name)?.unwrap_or_else(|| PathBuf::from(default));
            Ok(std::path::absolute(dir)?)
        };
        let run = dir("OVS_RUNDIR", "/var/run/openvswitch")?;
        let databases = match (variable("OVS_DBDIR")?, variable("OVS_SYSCONFDIR")?) {
            (None, Some(dir)) => std::path::absolute(dir.join("openvswitch"))?,
            _ => dir("OVS_DBDIR", "/etc/openvswitch")?,
        };
        let log_file = match &options.log_file {
            None => None,
            Some(None) => Some(dir("OVS_LOGDIR", "/var/log/openvswitch")?.join("ovsdb-server.log")),
            Some(Some(path)) => Some(std::path::absolute(path)?),
        };
        let default_control = || format!("ovsdb-server.{}.ctl", std::process::id());
        let in_run = |path: &Option<PathBuf>, default: &str| match path {
            Some(path) => run.join(path),
            None => run.join(default),
        };
        Ok(Paths {
            control: match &options.control {
                None => Some(run.join(default_control())),
                Some(None) => None,
                Some(Some(path)) => Some(run.join(path)),
            },
            pid_file: options
                .pid_file
                .as_ref()
                .map(|path| in_run(path, "ovsdb-server.pid")),
            log_file,
            config_file: options
                .config_file
                .as_ref()
                .map(|path| databases.join(path)),
            default_database: databases.join("conf.db"),
            working_dir: std::env::current_dir()?,
            run_dir: run,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::super::options::Request;
    use super::*;

    fn complete(line: &str) -> Paths {
        let request = Request::parse(line.split_whitespace().map(OsString::from));
        let Ok(Request::Serve(options)) = request else {
            panic!("{line}: {request:?}");
        };
        let environment = |name: &str| (name == "OVS_RUNDIR").then(|| OsString::from("/run/x"));
        Paths::complete(&options, &Environment::new(&environment)).expect("paths")
    }

    #[test]
    fn relative_paths_are_completed_by_file_type() {
        let paths = complete("--pidfile --log-file --unixctl=/d/b.ctl --config-file=c.json");
        assert_eq!(
            paths,
            Paths {
                run_dir: "/run/x".into(),
                working_dir: std::env::current_dir().expect("a directory"),
                control: Some("/d/b.ctl".into()),
                pid_file: Some("/run/x/ovsdb-server.pid".into()),
                log_file: Some("/var/log/openvswitch/ovsdb-server.log".into()),
                config_file: Some("/etc/openvswitch/c.json".into()),
                default_database: "/etc/openvswitch/conf.db".into(),
            }
        );
        let paths = complete("--pidfile=p.pid");
        assert_eq!(paths.pid_file, Some("/run/x/p.pid".into()));
        let control = paths.control.expect("a control socket");
        assert!(control.starts_with("/run/x"), "{}", control.display());
    }
}
