//! Chooses the directory of the databases, for the server, the commands, `ovn-ic-db-node` and the installers.
//!
//! It performs no I/O: the caller passes the function that lists the files.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Result, bail};
use ovsdb_util::text::shell_word;

use super::host_data::{
    Contents, DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFiles, Starter, comparison_advice,
    describe,
};
use crate::config::{Config, with_values};
use crate::record::{DIRECTORY, DIRECTORY_NOTE, OWN_DIRECTORY, RECORD_FILE, SettingsRecord};
use crate::{Environment, RunFlags, SettingError, Settings};

/// What has selected the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Nothing names it.
    Default,
    /// A setting names it, and no take-over has chosen it.
    Operator,
    /// A setting names the directory that a take-over has chosen.
    TakeOver,
    /// Only the record names it, as the settings file has been overwritten.
    Record,
}

/// The directory that a server would use now.
#[derive(Debug)]
pub struct Choice {
    pub origin: Origin,
    /// Whether a flag, a variable or `OVN_IC_DB_DB_DIR` names it, so that a take-over could not name another one.
    pub is_overridden: bool,
    /// The files of the directory.
    pub files: HostFiles,
    /// The files of the default directory.
    default: HostFiles,
}

/// Chooses the directory for a server with these flags, its own variables, and this file. `list` returns the files as a
/// server in some directory sees them.
pub fn choose(
    flags: &RunFlags,
    variables: &Environment<'_>,
    config: Option<&Config>,
    list: &dyn Fn(&Path) -> HostFiles,
) -> Result<Choice, SettingError> {
    let default = Path::new(DEFAULT_DIRECTORY);
    let values = config.map(Config::values).unwrap_or_default();
    let mut named = Settings::database_folder(&flags.db_dir, variables)?;
    let is_overridden =
        named.is_some() || with_values(&values, |it| it.get(OWN_DIRECTORY).is_some());
    if named.is_none() {
        named = with_values(&values, |it| Settings::database_folder(&None, it))?;
    }
    let origin = match (&named, config) {
        (None, _) => Origin::Default,
        (_, Some(config)) if !is_overridden && config.recorded().contains_key(DIRECTORY) => {
            Origin::Record
        }
        (Some(directory), Some(config)) if is_derived(config, directory) => Origin::TakeOver,
        _ => Origin::Operator,
    };
    Ok(Choice {
        origin,
        is_overridden,
        files: list(named.as_deref().unwrap_or(default)),
        default: list(default),
    })
}

fn is_derived(config: &Config, directory: &Path) -> bool {
    // A stored file has no note for the directory until the node gets its record, which needs the mount.
    if config.record == SettingsRecord::Absent && config.file.note(DIRECTORY_NOTE).is_none() {
        return config.was_migrated() && directory == Path::new(DISTRIBUTION_DIRECTORY);
    }
    let mut files = config.record.file().into_iter().chain([&config.file]);
    files.any(|it| it.note(DIRECTORY_NOTE).map(Path::new) == Some(directory))
}

/// Returns when a server last wrote to a directory, or `None` if it has no such file.
fn last_use(files: &HostFiles) -> Option<SystemTime> {
    let all = files.own_databases().chain(files.auxiliary_files());
    all.map(|it| it.modified).max()
}

impl Choice {
    pub fn directory(&self) -> &Path {
        &self.files.directory
    }

    /// Returns the directory if a setting names it. Otherwise a server may have to replace the default one.
    pub fn named(&self) -> Option<PathBuf> {
        (self.origin != Origin::Default).then(|| self.directory().to_owned())
    }

    fn is_default_directory(&self) -> bool {
        self.directory() == Path::new(DEFAULT_DIRECTORY)
    }

    /// Returns whether a setting prefers the directory to others with databases. A take-over names the default one only
    /// to notice a missing volume.
    pub fn is_deliberate(&self) -> bool {
        match self.origin {
            Origin::Default => false,
            Origin::Operator => true,
            Origin::TakeOver | Origin::Record => !self.is_default_directory(),
        }
    }

    /// Returns whether a derived setting names the default directory.
    pub fn names_default(&self) -> bool {
        self.origin != Origin::Default && !self.is_deliberate()
    }

    /// Returns whether the node has had its databases in the directory, and nothing of it is left there.
    pub fn is_missing(&self) -> bool {
        let is_expected = match self.origin {
            Origin::Default | Origin::Operator => false,
            // The record is in that directory, so it is mounted. Outdated databases must not replace lost ones, though.
            Origin::Record if self.is_default_directory() => self.has_other_databases(),
            Origin::TakeOver | Origin::Record => true,
        };
        is_expected && self.files.contents() == Contents::Nothing
    }

    /// Returns whether this server has used the directory.
    pub fn has_served(&self) -> bool {
        self.files.auxiliary_files().next().is_some()
    }

    /// Returns whether the distribution's directory has databases, and is not the chosen one.
    pub(crate) fn has_other_databases(&self) -> bool {
        let mut others = self.files.other_databases();
        others.any(|it| it.directory() == Path::new(DISTRIBUTION_DIRECTORY))
    }

    /// Returns whether nothing binds the node to a directory yet. A setting that is left from before a rollback does not.
    pub fn is_open(&self) -> bool {
        self.default.contents() == Contents::Nothing
            && !self.is_overridden
            && (self.origin == Origin::Default || self.files.contents() == Contents::NewDatabases)
    }

    /// Returns whether a take-over continues with the databases that the old service has in this directory.
    /// `is_seen_by_server` says whether they are those of a distribution's package, under their usual names.
    pub fn takes_over(&self, old_directory: &Path, is_seen_by_server: bool) -> bool {
        // The server's refusal leaves the choice between two sets of databases to the operator.
        let has_rivals = is_seen_by_server && !self.default.has_only_distributions_databases();
        let is_other = self.origin != Origin::Default && self.directory() != old_directory;
        self.is_open() && !has_rivals && !is_other
    }

    /// Fails with the ways out if the directory may not have the node's current databases.
    pub fn check(&self, starter: Starter) -> Result<()> {
        if self.is_missing() {
            bail!(self.describe_missing());
        }
        if self.origin != Origin::Record || self.is_default_directory() {
            return Ok(());
        }
        let directory = shell_word(self.directory());
        let confirm =
            format!("`ovn-ic-db-node set {DIRECTORY}={directory} && ovn-ic-db-node start`");
        if self.default.contents() == Contents::UsedDatabases
            && last_use(&self.default) > last_use(&self.files)
        {
            let all = || {
                self.files
                    .own_databases()
                    .chain(self.default.own_databases())
            };
            bail!(
                "the settings no longer name {directory}, which {RECORD_FILE} has, and a server has used \
                 {DEFAULT_DIRECTORY} since:\n{}\n{}\nTo serve {directory}, run:\n  {confirm}\n\
                 To serve {DEFAULT_DIRECTORY}, run:\n  {UNSET}",
                describe(all()),
                comparison_advice(all())
            );
        }
        // The old servers may have served them since a rollback, and to fewer clients. The others run the take-over.
        if starter == Starter::Server && self.files.contents() == Contents::NewDatabases {
            bail!(
                "the settings no longer name {directory}, which {RECORD_FILE} has, and its databases come from another \
                 server or from a backup. To continue with them, run:\n  {confirm}"
            );
        }
        Ok(())
    }

    fn describe_missing(&self) -> String {
        let directory = shell_word(self.directory());
        let mut text = format!(
            "{directory} has no databases, although this node keeps them there, so its mount seems to be missing.\n\
             Mount it, and start the server again. A container needs the option -v {directory}:{directory}.\n\
             If the databases are lost, restore a backup with `ovn-ic-db restore --to {directory} BACKUP`.\n\
             To start empty on purpose, as a member that is to join its cluster again, run:\n  \
             `ovn-ic-db-node set-aside && ovn-ic-db-node start`"
        );
        let own = self.default.own_databases();
        let others = Vec::from_iter(own.chain(self.default.other_databases()));
        if !others.is_empty() && !self.is_overridden {
            text += &format!(
                "\nThis host has other databases. If they are outdated, zones delete their newer transit switches:\n{}\n\
                 Only if the databases were moved there, as by a rollback, run:\n  {UNSET}",
                describe(others)
            );
        }
        text
    }
}

/// The command that returns a node to the default directory, or to a take-over.
const UNSET: &str = "`ovn-ic-db-node unset OVN_DBDIR && ovn-ic-db-node start`";
