//! Selects the settings file, and applies its values with a lower precedence than flags and environment variables.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use ic_schemas::IcDatabase;
use ovsdb_daemon::settings::Sources;
use ovsdb_util::text;

use crate::directories::Directories;
use crate::file::{SettingsFile, Values, store};
use crate::startup::Setting;
use crate::variables::{self, VARIABLES};
use crate::{Environment, RunFlags, SettingError, Settings};

/// The variable that names the file.
pub const CONFIG: &str = "OVN_IC_DB_CONFIG";
/// The variable that the image and the service set, with its value. It counts as a default, so a file overrides it.
pub const PRESET: (&str, &str) = ("OVN_IC_DB_HTTP", "127.0.0.1:6649");

const DOCKER_FILE: &str = "/etc/ovn/ovn-ic-db.env";
/// The settings file of the service.
pub const PACKAGE_FILE: &str = "/etc/default/ovn-ic-db";
/// A file that exists on a host only while the package is installed. Its settings outlast a removal.
const PACKAGE_MARKER: &str = "/usr/lib/sysusers.d/ovn-ic-db.conf";
/// Settings that an operator adds to watch a node's server, and that do not make it another server.
const OUTPUT_SETTINGS: [&str; 3] = [
    "OVN_IC_DB_LOG_LEVEL",
    "OVN_IC_DB_LOG_FORMAT",
    "OVN_IC_DB_QUIET",
];
/// Maximum number of errors or warnings about one file. Further ones are left out.
const MAX_MESSAGES: usize = 20;

/// A settings file with its path.
#[derive(Debug, Clone)]
pub struct Config {
    pub path: PathBuf,
    pub file: SettingsFile,
}

/// The file that a server reads, or a warning if it has the node's databases without the node's file.
#[derive(Debug, Default)]
pub struct Selection {
    pub config: Option<Config>,
    /// Whether the file is the node's, which nothing has named.
    pub is_implied: bool,
    pub warning: Option<String>,
}

/// Calls `read` with an environment that has only these variables.
pub fn with_values<T>(values: &Values, read: impl FnOnce(&Environment<'_>) -> T) -> T {
    read(&Environment::new(&|name| {
        values.get(name).map(OsString::from)
    }))
}

/// Returns the directory of the databases that these variables select.
pub fn database_directory(values: &Values) -> Result<PathBuf, SettingError> {
    with_values(values, |it| {
        Ok(Directories::look_for_databases(
            Settings::database_folder(&None, it)?,
            it,
        ))
    })
}

/// Returns whether a directory has the file of either database.
pub fn has_databases(directory: &Path) -> bool {
    IcDatabase::BOTH
        .iter()
        .any(|it| directory.join(Directories::database_name(*it)).exists())
}

impl Config {
    /// Reads a file, which may have invalid lines. Only that of the package may be missing, as is usual in its directory.
    pub fn read(path: &Path) -> anyhow::Result<Config> {
        let file = match store::read(path)? {
            Some(file) => file,
            None if path == Path::new(PACKAGE_FILE) => SettingsFile::default(),
            None => bail!("{}: the settings file does not exist", text::path(path)),
        };
        Ok(Config {
            path: path.to_owned(),
            file,
        })
    }

    /// Reads the file that `--config` or its variable names. Returns `None` if there is no such name.
    pub fn named(flags: &RunFlags, variables: &Environment<'_>) -> anyhow::Result<Option<Config>> {
        let path = Sources {
            environment: variables,
        }
        .path("--config", &flags.config, &[CONFIG])?;
        path.map(|it| Config::read(&it)).transpose()
    }

    /// Reads the file of this machine's node. Returns `None` if none has a setting.
    fn of_node() -> anyhow::Result<Option<Config>> {
        let paths = if Path::new(PACKAGE_MARKER).exists() {
            &[PACKAGE_FILE][..]
        } else {
            &[DOCKER_FILE, PACKAGE_FILE]
        };
        let path = paths
            .iter()
            .map(Path::new)
            .find(|it| it.symlink_metadata().is_ok());
        Ok(path
            .map(Config::read)
            .transpose()?
            .filter(|it| !it.file.is_empty()))
    }

    /// Reads the node's file, unless a setting is given: that may be meant for another server on this machine.
    pub(crate) fn implied(
        flags: &RunFlags,
        variables: &Environment<'_>,
    ) -> anyhow::Result<Option<Config>> {
        let counts = |it: &Setting| {
            it.source.is_some()
                && !OUTPUT_SETTINGS.contains(&&*it.name)
                && (&*it.name, &*it.value) != PRESET
        };
        if Setting::all(flags, variables).iter().any(counts) {
            return Ok(None);
        }
        Config::of_node()
    }

    /// Selects the file of a server. Without its settings, a node would serve clients that it must refuse.
    pub fn select(flags: &RunFlags, variables: &Environment<'_>) -> anyhow::Result<Selection> {
        let mut selection = Selection::default();
        if let Some(config) = Config::named(flags, variables)? {
            selection.config = Some(config);
        } else if let Some(config) = Config::implied(flags, variables)? {
            selection.config = Some(config);
            selection.is_implied = true;
        } else if let Ok(Some(config)) = Config::of_node() {
            selection.warning = config.warning_if_missed(flags, variables);
        }
        Ok(selection)
    }

    /// Returns a warning if a server has the databases of this file, but lacks some of its settings.
    fn warning_if_missed(&self, flags: &RunFlags, variables: &Environment<'_>) -> Option<String> {
        let named = Settings::database_folder(&flags.db_dir, variables).ok()?;
        let directory = Directories::look_for_databases(named, variables);
        let mut missed = self.below(flags, variables);
        missed.retain(|name, value| variables.get(name).unwrap_or_default() != **value);
        let names = missed.into_keys().collect::<Vec<_>>().join(", ");
        let path = self.path.display();
        (!names.is_empty() && Ok(directory) == database_directory(&self.file.values()))
            .then(|| format!("{path} sets {names}, but is not read, as other settings are given; add --config {path}"))
    }

    /// Returns the values that apply, as no flag and no variable overrides them.
    pub fn below(&self, flags: &RunFlags, variables: &Environment<'_>) -> Values {
        let is_set = |name: &str| match variables.get(name) {
            Some(value) => name != PRESET.0 || value != PRESET.1,
            None => variables::may_be_empty(name) && variables.is_empty(name),
        };
        let mut values = self.file.values();
        values.retain(
            |name, _| match variables::find(name).and_then(|it| it.flag) {
                _ if !variables::has_effect(name) => false,
                Some(flag) => {
                    flags.value(flag).is_none()
                        && !VARIABLES
                            .iter()
                            .any(|it| it.flag == Some(flag) && is_set(it.name))
                }
                None => !is_set(name),
            },
        );
        values
    }

    fn at_line(&self, (number, message): (usize, String)) -> String {
        format!("{}, line {number}: {message}", text::path(&self.path))
    }

    /// Fails with a message for each invalid line.
    pub fn check_syntax(&self) -> anyhow::Result<()> {
        let errors: Vec<_> = self
            .file
            .errors()
            .take(MAX_MESSAGES)
            .map(|it| self.at_line(it))
            .collect();
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        Ok(())
    }

    /// Returns a message for each assignment without effect.
    pub fn warnings(&self) -> Vec<String> {
        self.file
            .warnings()
            .take(MAX_MESSAGES)
            .map(|it| self.at_line(it))
            .collect()
    }

    /// Returns the text of an error, with its line if it is about one of the `applied` values of this file.
    pub fn locate(&self, error: &SettingError, applied: &Values) -> String {
        let name = VARIABLES
            .iter()
            .find(|it| it.flag == Some(error.setting()))
            .map_or(error.setting(), |it| it.name);
        match self
            .file
            .line_of(name)
            .filter(|_| applied.contains_key(name))
        {
            Some(number) => self.at_line((number, error.to_string())),
            None => error.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_below_flags_and_variables_but_above_the_preset() {
        let flags = RunFlags {
            nb_port: Some("1".into()),
            ..RunFlags::default()
        };
        for (line, variable, applies) in [
            ("TS_NUM=2", "TS_NUM=3", false),
            ("TS_NUM=2", "TS_NUM=", true),
            ("TS_NAME=a", "TS_NAME=", false),
            ("OVN_IC_DB_NB_PORT=2", "", false),
            ("OVN_IC_DB_DB_DIR=/a", "OVN_DBDIR=/b", false),
            ("OVN_IC_DB_HTTP=", "OVN_IC_DB_HTTP=127.0.0.1:6649", true),
            ("OVN_IC_DB_HTTP=", "OVN_IC_DB_HTTP=127.0.0.1:80", false),
            ("TZ=UTC", "", true),
            ("LD_PRELOAD=/a", "", false),
            ("OVN_IC_DB_CONFIG=/a", "", false),
        ] {
            let config = Config {
                path: PathBuf::new(),
                file: SettingsFile::parse(line.as_bytes()),
            };
            let variables = SettingsFile::parse(variable.as_bytes()).values();
            let values = with_values(&variables, |it| config.below(&flags, it));
            assert_eq!(!values.is_empty(), applies, "{line} {variable}");
        }
    }
}
