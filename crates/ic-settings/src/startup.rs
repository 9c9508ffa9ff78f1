//! The settings that a server has started with, and where each one came from. `ovn-ic-db report` shows them.

use std::ffi::OsString;
use std::path::Path;

use ovsdb_util::text;
use serde::{Deserialize, Serialize};

use crate::file::Values;
use crate::variables::{VARIABLES, Variable};
use crate::{Environment, RunFlags};

/// The beginning of the log line with the settings, which is all that is left of them when a server has exited.
pub const LOG_PREFIX: &str = "settings at startup: ";

/// What a server has started with.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StartupSettings {
    /// The program's name, version and commit.
    pub program: String,
    pub settings: Vec<Setting>,
    /// The warnings about them.
    pub warnings: Vec<String>,
    /// The absolute path of the directory of the log files.
    pub log_directory: String,
    /// The path of the settings file, or `None` if the server has read none.
    pub file: Option<String>,
    /// The known variables in that file, escaped like the settings.
    pub file_values: Values,
}

/// A setting. Its value is escaped, and has a placeholder instead of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Setting {
    /// The name of its variable.
    pub name: String,
    pub value: String,
    /// The flag or variable that has set it. `None` for the default.
    pub source: Option<String>,
}

impl Setting {
    /// Returns the values that are not defaults.
    pub fn given(settings: &[Setting]) -> Values {
        let given = settings.iter().filter(|it| it.source.is_some());
        given
            .map(|it| (it.name.clone(), it.value.clone()))
            .collect()
    }

    /// Returns all settings of `run`. Other variables are left out.
    pub fn all(flags: &RunFlags, environment: &Environment<'_>) -> Vec<Setting> {
        let mut settings = Vec::new();
        for variable in VARIABLES {
            // Variables with the same flag are one setting, and the first of them takes precedence.
            let is_same = |it: &&Variable| {
                it.name == variable.name || (it.flag.is_some() && it.flag == variable.flag)
            };
            let mut same = VARIABLES.iter().filter(is_same).peekable();
            if same.peek() != Some(&variable) {
                continue;
            }
            let of_flag = |flag| Some((flag, environment.clean(flag, &flags.value(flag)?)));
            let of_variable = |it: &Variable| {
                let is_no_switch = it.name == "TS_NAME" && environment.is_empty(it.name);
                let value = environment.get(it.name);
                Some((it.name, value.or(is_no_switch.then(OsString::new))?))
            };
            let given = variable
                .flag
                .and_then(of_flag)
                .or_else(|| same.find_map(of_variable));
            let (source, value) = given.unzip();
            settings.push(Setting {
                name: variable.name.to_owned(),
                value: value.map_or(variable.default.to_owned(), |it| text::path(Path::new(&it))),
                source: source.map(str::to_owned),
            });
        }
        settings
    }
}

impl StartupSettings {
    /// Logs the settings that are not defaults, and the warnings.
    pub fn log(&self) {
        let assignment = |it: &Setting| Some(format!("{}={}", it.source.as_ref()?, it.value));
        let given: Vec<_> = self.settings.iter().filter_map(assignment).collect();
        if given.is_empty() {
            tracing::info!("{LOG_PREFIX}only defaults")
        } else {
            tracing::info!("{LOG_PREFIX}{}", given.join(" "))
        }
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    #[test]
    fn each_flag_takes_precedence_over_its_variables() {
        let raw = |_: &str| Some(OsString::from("of the variable"));
        for flag in VARIABLES.iter().filter_map(|it| it.flag) {
            let value = if flag == "--quiet" { "true" } else { "given" };
            let words = ["run", flag, value];
            let words = &words[..if flag == "--quiet" { 2 } else { 3 }];
            let matches = RunFlags::augment_args(clap::Command::new("run")).get_matches_from(words);
            let flags = RunFlags::from_arg_matches(&matches).expect("flags");
            let mut all = Setting::all(&flags, &Environment::new(&raw));
            all.retain(|it| it.value != "of the variable");
            let found: Vec<_> = all
                .iter()
                .map(|it| (it.source.as_deref(), &*it.value))
                .collect();
            assert_eq!(found, [(Some(flag), value)]);
        }
    }
}
