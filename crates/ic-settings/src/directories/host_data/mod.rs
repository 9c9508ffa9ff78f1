//! Decides whether a start would overlook data that the host has elsewhere.
//!
//! A zone deletes each transit switch that the server lacks, and the hold cannot recognize the zones of a standalone
//! `ovsdb-server`. So the server, `ovn-ic-db-node` and the installers all ask [`Host::decide`] before a start. The files'
//! dates are all that it knows, so it never chooses between two sets of databases: it leaves that to the operator.

mod conflict;
mod files;
mod other_names;

use std::path::Path;
use std::time::SystemTime;

use ic_schemas::IcDatabase;

pub use self::conflict::{Conflict, comparison_advice, describe, move_command};
pub use self::files::{AUXILIARY_PATTERNS, HostFile, HostFiles, is_auxiliary};
use super::choice::Choice;
use super::is_same_directory;
use crate::Settings;

/// The default directory of this server.
pub const DEFAULT_DIRECTORY: &str = "/etc/ovn";
/// Where Debian, Ubuntu and RHEL keep the databases.
pub const DISTRIBUTION_DIRECTORY: &str = "/var/lib/ovn";
/// The directories of `ovn-ctl`: that of the distributions, and that of a build from source.
pub const OTHER_DIRECTORIES: [&str; 2] = [DISTRIBUTION_DIRECTORY, "/usr/local/etc/ovn"];

/// The program that is about to start the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Starter {
    /// The server itself, possibly at boot.
    Server,
    /// `ovn-ic-db-node start`.
    Operator,
    /// An installation, which nobody has asked for a start.
    Installer,
}

/// What the server's directory has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    /// Neither a database nor an auxiliary file of this server.
    Nothing,
    /// An auxiliary file, but no database, as after `set-aside`.
    OnlyAuxiliary,
    /// Databases without an auxiliary file, which thus come from another server or from a backup.
    NewDatabases,
    /// Databases and an auxiliary file.
    UsedDatabases,
}

/// The input of the decision.
#[derive(Debug)]
pub struct Host {
    pub files: HostFiles,
    /// Whether a setting prefers the directory to others: see [`Choice::is_deliberate`].
    pub is_chosen: bool,
    /// Whether the settings are those of a cluster's node.
    pub is_cluster: bool,
    /// Whether a server runs with the directory's databases.
    pub is_served: bool,
}

/// Whether the server may start.
#[derive(Debug)]
pub enum Decision {
    Start,
    /// The server starts, although other files may have later data.
    Warn(Conflict),
    Refuse(Conflict),
}

impl Host {
    /// Lists the files for a server with these settings and this directory. Blocks.
    pub fn read(settings: &Settings, choice: &Choice, directory: &Path, is_served: bool) -> Host {
        Host {
            files: HostFiles::read(directory),
            is_chosen: choice.is_deliberate(),
            is_cluster: settings.cluster.is_some(),
            is_served,
        }
    }

    pub fn decide(&self, starter: Starter) -> Decision {
        let other_names = self.files.under_other_names();
        if !other_names.is_empty() {
            return Decision::Refuse(Conflict {
                other_names,
                ..self.conflict_of(Vec::new(), Vec::new())
            });
        }
        if let Some(conflict) = self.conflict_with_default() {
            return Decision::Refuse(conflict);
        }
        let Some(conflict) = self.conflict() else {
            return Decision::Start;
        };
        let has_databases = self.files.own_databases().next().is_some();
        // Images and old units name the default directory too, so that does not show a wish to start empty.
        let is_deliberate = self.is_apart() || self.is_chosen && has_databases;
        let is_refused = match starter {
            Starter::Server if is_deliberate => return Decision::Start,
            // A server with databases always starts, so that no reboot fails.
            Starter::Server => !has_databases,
            Starter::Operator => !is_deliberate,
            Starter::Installer => true,
        };
        if is_refused {
            Decision::Refuse(conflict)
        } else {
            Decision::Warn(conflict)
        }
    }

    /// Returns whether a setting names another directory than the default one.
    fn is_apart(&self) -> bool {
        self.is_chosen && !is_same_directory(&self.files.directory, DEFAULT_DIRECTORY)
    }

    /// Returns the server's later databases in the default directory, if a setting selects those that a migration has
    /// left behind in the distribution's.
    fn conflict_with_default(&self) -> Option<Conflict> {
        let files = &self.files;
        let later = &files.of_default_directory;
        let own = Vec::from_iter(files.own_databases().cloned());
        let newest = own.iter().map(|it| it.modified).max();
        let others = later.iter().filter(|it| it.database().is_some());
        let others = Vec::from_iter(others.cloned());
        (files.contents() == Contents::NewDatabases
            && later.iter().any(|it| is_auxiliary(&it.name()))
            && others.iter().any(|it| Some(it.modified) > newest))
        .then(|| self.conflict_of(own, others))
    }

    fn conflict_of(&self, own: Vec<HostFile>, others: Vec<HostFile>) -> Conflict {
        Conflict {
            directory: self.files.directory.clone(),
            has_directory: self.files.has_directory,
            is_cluster: self.is_cluster,
            can_serve_in_place: !self.is_chosen && self.files.has_only_distributions_databases(),
            contents: self.files.contents(),
            own,
            others,
            other_names: Vec::new(),
        }
    }

    /// Returns the files that may have later data than the directory, or `None` if there are none.
    fn conflict(&self) -> Option<Conflict> {
        let files = &self.files;
        let contents = files.contents();
        // Another directory may be that of a second pair of servers. But if it is empty, a rollback may have cleared it.
        if self.is_apart() && contents != Contents::Nothing {
            return None;
        }
        let (own, rivals): (Vec<&HostFile>, Vec<&HostFile>) = match contents {
            Contents::Nothing => (Vec::new(), files.possible_databases().collect()),
            Contents::OnlyAuxiliary => (
                files.auxiliary_files().collect(),
                files.other_databases().collect(),
            ),
            _ if self.is_served => return None,
            _ => (
                files.own_databases().collect(),
                files.other_databases().collect(),
            ),
        };
        let newest: Option<SystemTime> = own.iter().map(|it| it.modified).max();
        // A copy that has left out the northbound file would serve no switch, whatever the date of the other file is.
        let is_northbound = |file: &HostFile| file.database() == Some(IcDatabase::Northbound);
        let lacks_northbound =
            contents == Contents::NewDatabases && !own.iter().any(|it| is_northbound(it));
        let counts = |file: &HostFile| {
            Some(file.modified) > newest || lacks_northbound && is_northbound(file)
        };
        // The two databases of a directory belong together.
        let has_one_that_counts = |file: &&HostFile| {
            let mut all = rivals.iter();
            all.any(|it| it.directory() == file.directory() && counts(it))
        };
        let others: Vec<HostFile> = rivals
            .iter()
            .copied()
            .filter(has_one_that_counts)
            .cloned()
            .collect();
        (!others.is_empty()).then(|| self.conflict_of(own.into_iter().cloned().collect(), others))
    }
}

#[cfg(test)]
mod tests;
