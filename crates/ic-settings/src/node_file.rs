//! Gives a command the settings of the node that it runs on.
//!
//! Nobody has asked for this file, and it describes the next start rather than the running server. So it must not fail
//! a command: an invalid value is left out, and so is a directory that the server does not use yet.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use ic_schemas::IcDatabase;
use ovsdb_daemon::program;
use ovsdb_daemon::settings::{Sources, hosts};
use ovsdb_net::unix;

use crate::config::{Config, with_values};
use crate::directories::Directories;
use crate::file::Values;
use crate::{Environment, RunFlags, SettingError, Settings};

const RUN_VARIABLES: [&str; 2] = ["OVN_IC_DB_RUN_DIR", "OVN_RUNDIR"];
const LOG_VARIABLES: [&str; 2] = ["OVN_IC_DB_LOG_DIR", "OVN_LOGDIR"];

static APPLIED: OnceLock<NodeFile> = OnceLock::new();

/// The node's settings file, as a command uses it.
#[derive(Debug)]
pub struct NodeFile {
    pub path: PathBuf,
    /// The first reason why a server would reject the file, or `None` if it is valid.
    pub mistake: Option<String>,
}

impl NodeFile {
    /// Applies the node's file to this process, and returns it. Returns `None` if the environment has a setting, or if
    /// there is no file that this user can read.
    pub fn apply() -> Option<&'static NodeFile> {
        let (flags, variables) = (RunFlags::default(), Environment::of_process());
        let config = Config::implied(&flags, &variables).ok()??;
        let mut values = config.below(&flags, &variables);
        let mistake = first_mistake(&config, &values);
        remove_invalid(&mut values);
        remove_future_directories(&mut values, &variables);
        Environment::override_process(values);
        let path = config.path;
        Some(APPLIED.get_or_init(|| NodeFile { path, mistake }))
    }

    /// Returns the file that [`NodeFile::apply`] has applied, if any.
    pub fn applied() -> Option<&'static NodeFile> {
        APPLIED.get()
    }
}

fn first_mistake(config: &Config, values: &Values) -> Option<String> {
    if let Err(errors) = config.check_syntax() {
        return errors.to_string().lines().next().map(str::to_owned);
    }
    let error = with_values(values, |it| Settings::resolve(&RunFlags::default(), it)).err()?;
    Some(config.locate(&error, values))
}

/// Removes the values that a command would reject. The others stay, as `cluster recover` needs all that it can get.
fn remove_invalid(values: &mut Values) {
    while let Err(error) = with_values(values, check_for_commands)
        && values.remove(error.setting()).is_some()
    {}
}

/// Checks the variables that commands read.
fn check_for_commands(environment: &Environment<'_>) -> Result<(), SettingError> {
    let sources = Sources { environment };
    Settings::database_folder(&None, environment)?;
    sources.path_variable(&RUN_VARIABLES)?;
    sources.path_variable(&LOG_VARIABLES)?;
    crate::tls_enabled(environment)?;
    crate::key_files(&Default::default(), environment)?;
    for name in ["OVN_IC_DB_NB_PORT", "OVN_IC_DB_SB_PORT"] {
        sources.variable(name)?.map(|it| it.port()).transpose()?;
    }
    for name in ["NODE_IPS", "LOCAL_IP", "POD_IP"] {
        sources.variable(name)?.map(|it| hosts(&it)).transpose()?;
    }
    Ok(())
}

/// Removes the directories for sockets and logs if the server still uses the default ones. That for databases stays:
/// `cluster recover` prepares the next start, and files in the default directory may be outdated.
fn remove_future_directories(values: &mut Values, environment: &Environment<'_>) {
    let named = |values: &Values, names: &[&'static str]| {
        with_values(values, |it| {
            Sources { environment: it }.path_variable(names).ok()?
        })
    };
    if let Some(named) = named(values, &RUN_VARIABLES)
        && has_better_sockets(&Directories::look_for_run(None, environment), &named)
    {
        values.retain(|name, _| !RUN_VARIABLES.contains(&&**name));
    }
    let has_log = |directory: &Path| files(directory, Directories::log_name).any(|it| it.exists());
    if let Some(named) = named(values, &LOG_VARIABLES)
        && !has_log(&named)
        && has_log(&Directories::look_for_logs(None, environment))
    {
        values.retain(|name, _| !LOG_VARIABLES.contains(&&**name));
    }
}

fn has_better_sockets(default: &Path, named: &Path) -> bool {
    let sockets = |directory| files(directory, Directories::socket_name);
    if default == named || !sockets(default).any(|it| it.exists()) {
        return false;
    }
    // A server that was killed has left its sockets behind.
    !sockets(named).any(|it| it.exists())
        || !sockets(named).any(|it| may_listen(&it)) && sockets(default).any(|it| may_listen(&it))
}

fn files(directory: &Path, name: fn(IcDatabase) -> String) -> impl Iterator<Item = PathBuf> {
    IcDatabase::BOTH
        .map(|it| directory.join(name(it)))
        .into_iter()
}

/// Returns `false` only if it is certain that no server listens at a socket. Does not block.
fn may_listen(socket: &Path) -> bool {
    let connected = program::block_on(async { unix::connect(socket).map(drop) });
    let absent = [ErrorKind::ConnectionRefused, ErrorKind::NotFound];
    !matches!(connected, Ok(Err(error)) if absent.contains(&error.kind()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::SettingsFile;

    #[test]
    fn invalid_values_are_left_out_and_the_first_is_named() {
        let text = "OVN_RUNDIR=/srv/run\nOVN_IC_DB_NB_PORT=nb\nOVN_IC_DB_SB_PORT=7\nNODE_IPS=10.0.2\n\
                    LOCAL_IP=10.0.0.1:1\nENABLE_SSL=maybe\nOVN_DBDIR=/a\u{202e}b\nOVN_IC_DB_CA_CERT=/ca";
        let config = Config::of_file(Path::new("file"), SettingsFile::parse(text.as_bytes()));
        let mut values = config.file.values();
        let mistake = first_mistake(&config, &values).expect("a mistake");
        assert!(
            mistake.starts_with("file, line 6: ENABLE_SSL=maybe"),
            "{mistake}"
        );
        remove_invalid(&mut values);
        assert_eq!(
            Vec::from_iter(values.keys()),
            ["OVN_IC_DB_CA_CERT", "OVN_IC_DB_SB_PORT", "OVN_RUNDIR"]
        );
    }
}
