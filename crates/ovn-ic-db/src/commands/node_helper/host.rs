//! The description of the host that each verb works on.

use std::path::{Path, PathBuf};

use anyhow::Result;
use ic_settings::RunFlags;
use ic_settings::config::{Config, DOCKER_FILE, PACKAGE_FILE, PRESET, with_values};
use ic_settings::directories::choice::{Choice, choose};
use ic_settings::directories::host_data::HostFiles;
use ic_settings::file::{Values, store};

use super::migration::sources;

/// How a host runs the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runner {
    /// Docker or Podman.
    Container,
    /// The unit of the package or the archive.
    Service,
    /// Neither, as the settings file is in another place.
    Other,
}

/// The host's kind of installation, and the sources of its server's settings.
#[derive(Debug, Clone)]
pub struct ThisHost {
    pub runner: Runner,
    pub settings_file: PathBuf,
    /// What the script has read from our unit. Each is `NAME=VALUE`, or a line of systemd's `EnvironmentFiles`.
    pub unit_entries: Vec<String>,
}

impl ThisHost {
    /// Describes a host without a unit's variables. The scripts tell the kind of installation by the file's path.
    pub fn new(settings_file: &Path) -> ThisHost {
        let runner = match settings_file.to_str() {
            Some(DOCKER_FILE) => Runner::Container,
            Some(PACKAGE_FILE) => Runner::Service,
            _ => Runner::Other,
        };
        ThisHost {
            runner,
            settings_file: settings_file.to_owned(),
            unit_entries: Vec::new(),
        }
    }

    /// Returns the same host with these [`ThisHost::unit_entries`].
    pub fn with_unit(&self, entries: &[&str]) -> ThisHost {
        ThisHost {
            unit_entries: Vec::from_iter(entries.iter().map(|it| it.to_string())),
            ..self.clone()
        }
    }

    pub fn is_service(&self) -> bool {
        self.runner == Runner::Service
    }

    /// Reads the node's settings. A new node has none.
    pub fn config(&self) -> Result<Config> {
        let file = store::read(&self.settings_file)?.unwrap_or_default();
        Ok(Config::of_file(&self.settings_file, file))
    }

    /// Changes the node's settings and its record.
    pub fn edit<T>(&self, change: impl FnOnce(&mut Config) -> Result<T>) -> Result<T> {
        Config::edit(&self.settings_file, change)
    }

    /// Returns the variables that the server gets from its unit or its image.
    pub fn unit_variables(&self) -> Result<Values> {
        let mut values = Values::from([(PRESET.0.to_owned(), PRESET.1.to_owned())]);
        for entry in &self.unit_entries {
            if let Some((file, _)) = entry.rsplit_once(" (ignore_errors=") {
                // An edited copy of an earlier unit may name the settings file itself.
                if Path::new(file) != self.settings_file {
                    let bytes = store::read_bytes(Path::new(file))?.unwrap_or_default();
                    values.extend(sources::variables(&String::from_utf8_lossy(&bytes)));
                }
            } else if let Some((name, value)) = entry.split_once('=') {
                values.insert(name.to_owned(), value.to_owned());
            }
        }
        Ok(values)
    }

    /// Returns the values that the next server gets.
    pub fn server_values(&self) -> Result<Values> {
        self.values_with(&self.config()?)
    }

    /// Returns the values that it would get with these settings, which the unit's variables override.
    pub fn values_with(&self, config: &Config) -> Result<Values> {
        let mut values = config.values();
        values.extend(self.unit_variables()?);
        Ok(values)
    }

    /// Returns the directory of the databases. Fails for any invalid line, which may be the one that names it.
    pub fn directory(&self) -> Result<PathBuf> {
        let config = self.config()?;
        config.check_syntax()?;
        // The script compares the text, in which a final slash must not matter.
        Ok(self.choose(&config)?.directory().components().collect())
    }

    /// Chooses the directory of the databases for a server with these settings.
    pub fn choose(&self, config: &Config) -> Result<Choice> {
        Ok(with_values(&self.unit_variables()?, |it| {
            choose(&RunFlags::default(), it, Some(config), &HostFiles::read)
        })?)
    }
}
