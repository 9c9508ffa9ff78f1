//! Whether the database files fit the settings.

use std::path::{Path, PathBuf};

use ic_files::inspection::{Inspected, Problem, inspect};
use ic_files::local_file::{check_address, check_name};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Settings, tls_rows};
use ovsdb_raft::file::{FileMembership, Replayed};
use ovsdb_util::text::shell_word;

use super::Objections;

/// A database file that exists.
pub struct ExistingFile {
    pub database: IcDatabase,
    pub path: PathBuf,
    pub contents: Result<Inspected, Problem>,
}

impl ExistingFile {
    /// Reads the files in a directory. Blocks.
    pub fn all(directory: &Path) -> Vec<ExistingFile> {
        let read = |database| {
            let path = directory.join(Directories::database_name(database));
            let contents = path
                .try_exists()
                .unwrap_or(true)
                .then(|| inspect(&path, &|_| ()))?;
            Some(ExistingFile {
                database,
                path,
                contents,
            })
        };
        IcDatabase::BOTH.into_iter().filter_map(read).collect()
    }

    /// Returns the Raft state, or `None` if the file is standalone or damaged, or its server has left the cluster.
    pub fn member(&self) -> Option<&Replayed> {
        let member = self.contents.as_ref().ok()?.member.as_ref();
        member.filter(|it| it.membership() != FileMembership::Left)
    }

    fn check(
        &self,
        contents: &Inspected,
        settings: &Settings,
        is_member: bool,
    ) -> anyhow::Result<()> {
        let of_header = contents.member.as_ref().map(|it| &*it.header.identity.name);
        if let Some(name) = of_header.or(contents.version.as_ref().map(|it| &*it.schema().name)) {
            check_name(self.database, &self.path, name)?;
        }
        let row_keys = contents
            .version
            .clone()
            .map(|it| tls_rows::has_keys(self.database, settings, it));
        let has_row_keys = match row_keys.unwrap_or(Ok(false)) {
            // A member starts all the same, and keeps its client port closed.
            Err(_) if is_member => false,
            result => result?,
        };
        let Some(member) = self.member() else {
            return Ok(());
        };
        let address = &member.header.identity.local_address;
        anyhow::ensure!(
            !address.starts_with("ssl:") || settings.tls.is_some() || has_row_keys,
            "{}: the members of its cluster use TLS ({address}); set ENABLE_SSL=true",
            self.path.display()
        );
        settings.cluster.as_ref().map_or(Ok(()), |it| {
            check_address(self.database, &self.path, member, it)
        })
    }
}

/// Adds what the files in `directory` have against the settings. Blocks.
pub fn check(settings: &Settings, directory: &Path, found: &mut Objections) {
    let files = ExistingFile::all(directory);
    let is_member = files.iter().any(|it| it.member().is_some());
    let has_others = settings
        .cluster
        .as_ref()
        .is_some_and(|it| !it.nodes.others().is_empty());
    for file in &files {
        let path = shell_word(&file.path);
        match &file.contents {
            Ok(contents) => found.errors.extend(
                file.check(contents, settings, is_member)
                    .err()
                    .map(|it| it.to_string()),
            ),
            Err(Problem::Fault(fault)) if has_others => found.warnings.push(format!(
                "{path}: {fault}; the node needs the data of the others"
            )),
            Err(Problem::Fault(fault)) => found
                .errors
                .push(format!("{path}: {fault}; see \"ovn-ic-db check {path}\"")),
            Err(error) => found.errors.push(error.to_string()),
        }
    }
    if is_member && settings.cluster.is_none() {
        found.warnings.push(
            "the databases are those of a cluster's member, but NODE_IPS is not set".to_owned(),
        );
    }
}
