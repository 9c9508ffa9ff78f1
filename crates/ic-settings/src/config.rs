//! Selects the settings file, and applies its values with a lower precedence than flags and environment variables.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use ic_schemas::IcDatabase;
use ovsdb_daemon::settings::Sources;
use ovsdb_util::text;

use crate::directories::{Directories, is_same_directory};
use crate::file::{SettingsFile, Values, store};
use crate::misspelled::{self, UnknownVariable};
use crate::record::{RECORD_FILE, SettingsRecord};
use crate::startup::Setting;
use crate::variables::{self, VARIABLES};
use crate::{Environment, RunFlags, SettingError, Settings};

/// The variable that names the file.
pub const CONFIG: &str = "OVN_IC_DB_CONFIG";
/// The variable that the image and the service set, with its value. It counts as a default, so a file overrides it.
pub const PRESET: (&str, &str) = ("OVN_IC_DB_HTTP", "127.0.0.1:6649");

/// The settings file of the container.
pub const DOCKER_FILE: &str = "/etc/ovn/ovn-ic-db.env";
/// The settings file of the service.
pub const PACKAGE_FILE: &str = "/etc/default/ovn-ic-db";
/// A file that exists on a host only while the package is installed. Its settings outlast a removal.
pub(crate) const PACKAGE_MARKER: &str = "/usr/lib/sysusers.d/ovn-ic-db.conf";
/// Settings that an operator adds to watch a node's server, and that do not make it another server.
const OUTPUT_SETTINGS: [&str; 3] = [
    "OVN_IC_DB_LOG_LEVEL",
    "OVN_IC_DB_LOG_FORMAT",
    "OVN_IC_DB_QUIET",
];
/// Maximum number of errors or warnings about one file. Further ones are left out.
const MAX_MESSAGES: usize = 20;

/// A settings file with its path, and the node's record if the file is the node's.
#[derive(Debug, Clone)]
pub struct Config {
    pub path: PathBuf,
    pub file: SettingsFile,
    pub record: SettingsRecord,
}

/// The file that a server reads.
#[derive(Debug, Default)]
pub struct Selection {
    pub config: Option<Config>,
    /// Whether the file is the node's, which nothing has named.
    pub is_implied: bool,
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

/// Fails with a message for each misspelled TLS or listen setting in the file and among the variables. `settings` are
/// those that the server would have.
pub fn check_spelling(
    config: Option<&Config>,
    variables: &[UnknownVariable],
    settings: &[Setting],
) -> anyhow::Result<()> {
    let of_file = config.into_iter().flat_map(|config| {
        let values = config.file.values().into_iter();
        values.filter_map(|(name, value)| {
            let intended = misspelled::restriction_in_file(&name, &value)?;
            let error = misspelled::error(&name, &value, intended, settings)?;
            Some(config.at_line((config.file.line_of(&name)?, error)))
        })
    });
    let of_variables = variables.iter().filter_map(|it| it.error(settings));
    let errors: Vec<_> = of_file.chain(of_variables).take(MAX_MESSAGES).collect();
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

impl Config {
    /// Reads a file, which may have invalid lines. A missing one is an error, as the defaults admit every client.
    pub fn read(path: &Path) -> anyhow::Result<Config> {
        let Some(file) = store::read(path)? else {
            bail!(
                "{}: the settings file does not exist; restore it, or create an empty one to select the defaults",
                text::path(path)
            );
        };
        Ok(Config::of_file(path, file))
    }

    /// Completes the contents of the file at `path` with its record. Blocks.
    pub fn of_file(path: &Path, file: SettingsFile) -> Config {
        Config {
            path: path.to_owned(),
            file,
            record: SettingsRecord::of(path),
        }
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
    pub(crate) fn of_node() -> anyhow::Result<Option<Config>> {
        let path = if Path::new(PACKAGE_MARKER).exists() {
            Some(Path::new(PACKAGE_FILE))
        } else {
            let mut paths = [DOCKER_FILE, PACKAGE_FILE].map(Path::new).into_iter();
            paths.find(|it| it.symlink_metadata().is_ok())
        };
        let config = match path {
            Some(path) => Config::read(path)?,
            // A container that is started by hand may have no file, as where the service has taken over.
            None => Config {
                path: RECORD_FILE.into(),
                ..Config::of_file(Path::new(DOCKER_FILE), SettingsFile::default())
            },
        };
        let has_settings = !config.file.is_empty() || config.record != SettingsRecord::Absent;
        Ok(has_settings.then_some(config))
    }

    /// Reads the node's file for a command, unless a setting is given: that may be meant for another server on this machine.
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

    /// Selects the file of a server. Without its settings, a node would serve clients that it must refuse. So only
    /// another file, or another directory for the databases, makes a server a different one than the node's.
    pub fn select(flags: &RunFlags, variables: &Environment<'_>) -> anyhow::Result<Selection> {
        if let Some(config) = Config::named(flags, variables)? {
            return Ok(Selection {
                config: Some(config),
                is_implied: false,
            });
        }
        let of_node = Config::of_node();
        if let Some(named) = Settings::database_folder(&flags.db_dir, variables)? {
            // A file that cannot be read counts as one with the default directory.
            let values = of_node.iter().flatten().flat_map(Config::values);
            let directory = database_directory(&values.collect())
                .or_else(|_| database_directory(&Values::new()))?;
            if !is_same_directory(&named, &directory) {
                return Ok(Selection::default());
            }
        }
        let config = of_node?;
        Ok(Selection {
            is_implied: config.is_some(),
            config,
        })
    }

    /// Returns the values that apply, as no flag and no variable overrides them.
    pub fn below(&self, flags: &RunFlags, variables: &Environment<'_>) -> Values {
        let is_set = |name: &str| match variables.get(name) {
            Some(value) => name != PRESET.0 || value != PRESET.1,
            None => variables::may_be_empty(name) && variables.is_empty(name),
        };
        let mut values = self.values();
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
        self.check_record()
    }

    /// Fails like [`Config::check_syntax`], and also like [`check_spelling`] for a server that has only this file.
    pub fn check_alone(&self) -> anyhow::Result<()> {
        self.check_syntax()?;
        let values = self.values();
        let settings = with_values(&values, |it| Setting::all(&RunFlags::default(), it));
        check_spelling(Some(self), &[], &settings)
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
        if applied.contains_key(name) && self.recorded().contains_key(name) {
            return format!("{RECORD_FILE}: {error}");
        }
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
    fn misspelled_restriction_is_an_error_unless_it_would_restrict_nothing() {
        for (text, is_error) in [
            ("OVN_IC_DB_PLAINTXT=refuse", true),
            ("enable-tls=true", true),
            ("LISTEN=10.0.0.1", true),
            ("OVN_IC_DB_CACERT=/secret", true),
            ("ENABLE_SSL=false\nENABLE_TLS=true", true),
            ("OVN_IC_DB_LISTEN=::\nOVN_IC_DB_LISTN=::1", true),
            ("OVN_IC_DB_LISTEN=::1\nOVN_IC_DB_LISTN=::1", false),
            ("ENABLE_SSL=True\nUSE_TLS=0", false),
            ("ENABLE_TLS=", false),
            (
                "ENABLE_TLS=false\nUSE_SSL='Off'\nOVN_IC_DB_HTTPS=0\r",
                false,
            ),
            ("ENABLE_TLS=maybe", true),
            ("OVN_IC_DB_CACERT=false", true),
            ("OVN_IC_DB_LISTN=[::]", false),
            ("OVN_IC_DB_PLAINTXT=Allow", false),
            ("OVN_IC_DB_ALLOW_PLAINTEXT=true", false),
            ("OVN_IC_DB_ALLOW_PLAINTEXT=false", true),
            ("OVN_IC_DB_REFUSE_PLAINTEXT=no", false),
            ("OVN_IC_DB_REQUIRE_TLS=true", true),
            ("ENABLE_SSL=true\nssl_required=1", true),
            ("OVN_IC_DB_REQUIRE_TLS=false", false),
            (
                "OVN_IC_DB_PLAINTEXT=refuse\nOVN_IC_DB_REQUIRE_TLS=true",
                false,
            ),
            ("TS_NUMM=1\nOVN_IC_DB_OF_A_LATER_VERSION=1", false),
        ] {
            let config = Config::of_file(Path::new("file"), SettingsFile::parse(text.as_bytes()));
            let error = config.check_alone().err().map(|it| it.to_string());
            assert_eq!(error.is_some(), is_error, "{text}");
            assert!(error.is_none_or(|it| it.starts_with("file, line ") && !it.contains("secret")));
        }
    }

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
            let config = Config::of_file(Path::new("file"), SettingsFile::parse(line.as_bytes()));
            let variables = SettingsFile::parse(variable.as_bytes()).values();
            let values = with_values(&variables, |it| config.below(&flags, it));
            assert_eq!(!values.is_empty(), applies, "{line} {variable}");
        }
    }
}
