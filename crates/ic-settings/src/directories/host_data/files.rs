//! Lists the files in the directories where a host may have interconnection databases, and tells their kinds apart.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use ic_schemas::IcDatabase;

use super::other_names::read_schema_name;
use super::{Contents, DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, OTHER_DIRECTORIES};
use crate::directories::Directories;

/// An entry of a directory. For a symbolic link, all but the path describe its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostFile {
    pub path: PathBuf,
    pub modified: SystemTime,
    /// The numbers of the device and the inode.
    pub id: (u64, u64),
}

/// The entries of the server's directory and of [`OTHER_DIRECTORIES`], sorted by path.
#[derive(Debug)]
pub struct HostFiles {
    /// The server's directory.
    pub directory: PathBuf,
    /// Whether that directory exists.
    pub has_directory: bool,
    all: Vec<HostFile>,
    /// The entries of the default directory if the server has that of the distributions. Otherwise none.
    pub(super) of_default_directory: Vec<HostFile>,
    /// Returns the name of the database in a file, if it is known. Only a first start needs it, and files can be large.
    pub(super) schema_name: fn(&Path) -> Option<String>,
}

/// Patterns for the entries which show that this server has used a directory. `ovn-ctl` creates none of them.
///
/// `start_container` in `packaging/ovn-ic-db-node` has a copy of these names.
pub const AUXILIARY_PATTERNS: [&str; 3] = ["ovn_ic_zones.json", "ovn_ic_events.jsonl", "aside-*"];

/// Returns whether a name matches one of [`AUXILIARY_PATTERNS`].
pub fn is_auxiliary(name: &str) -> bool {
    AUXILIARY_PATTERNS
        .iter()
        .any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == *pattern,
        })
}

impl HostFile {
    fn read(path: PathBuf) -> Option<HostFile> {
        let found = fs::metadata(&path).ok()?;
        Some(HostFile {
            modified: found.modified().ok()?,
            id: (found.dev(), found.ino()),
            path,
        })
    }

    /// Parses what `find -printf '%D %i %T@ %p'` prints.
    fn parse(entry: &[u8]) -> Option<HostFile> {
        let mut fields = entry.splitn(4, |it| *it == b' ');
        let mut text = || std::str::from_utf8(fields.next()?).ok();
        let (id, date) = ((text()?.parse().ok()?, text()?.parse().ok()?), text()?);
        let (seconds, fraction) = date.split_once('.').unwrap_or((date, ""));
        let seconds: i64 = seconds.parse().ok()?;
        let nanoseconds: u32 = format!("{fraction:0<9.9}").parse().ok()?;
        let since_epoch = Duration::new(u64::try_from(seconds).unwrap_or(0), nanoseconds);
        Some(HostFile {
            path: OsStr::from_bytes(fields.next()?).into(),
            modified: SystemTime::UNIX_EPOCH.checked_add(since_epoch)?,
            id,
        })
    }

    pub fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    pub fn name(&self) -> String {
        let name = self.path.file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }

    /// Returns the database whose usual name the file has, or `None` for any other name.
    pub fn database(&self) -> Option<IcDatabase> {
        let name = self.name();
        let mut both = IcDatabase::BOTH.into_iter();
        both.find(|it| Directories::database_name(*it) == name)
    }
}

impl HostFiles {
    pub fn new(directory: &Path, all: Vec<HostFile>) -> HostFiles {
        let mut files = HostFiles {
            directory: directory.to_owned(),
            has_directory: true,
            all: Vec::new(),
            of_default_directory: Vec::new(),
            schema_name: |_| None,
        };
        files.add(all);
        files
    }

    /// Lists the directories. One that cannot be read counts as empty. Blocks.
    pub fn read(directory: &Path) -> HostFiles {
        let directories = OTHER_DIRECTORIES.map(Path::new).into_iter();
        let default = Path::new(DEFAULT_DIRECTORY);
        let entries = directories
            .chain([directory])
            .chain((directory == Path::new(DISTRIBUTION_DIRECTORY)).then_some(default))
            .flat_map(|it| fs::read_dir(it).into_iter().flatten().flatten());
        let all = entries.filter_map(|it| HostFile::read(it.path()));
        HostFiles {
            has_directory: directory.exists(),
            schema_name: read_schema_name,
            ..HostFiles::new(directory, all.collect())
        }
    }

    /// Adds the entries that `ovn-ic-db-node` has listed, each ended by a zero byte. A program in a container does not
    /// see the host's other directories.
    pub fn add_listing(&mut self, listing: &[u8]) -> Result<()> {
        let entries = listing.split(|it| *it == 0).filter(|it| !it.is_empty());
        let listed: Option<Vec<HostFile>> = entries.map(HostFile::parse).collect();
        self.add(listed.context("the list of the host's files cannot be read")?);
        Ok(())
    }

    fn add(&mut self, files: Vec<HostFile>) {
        for file in files {
            let is_apart = self.directory == Path::new(DISTRIBUTION_DIRECTORY)
                && file.directory() == Path::new(DEFAULT_DIRECTORY);
            if is_apart {
                self.of_default_directory.push(file);
            } else {
                self.all.push(file);
            }
        }
        self.all.sort_by(|a, b| a.path.cmp(&b.path));
        self.all.dedup_by(|a, b| a.path == b.path);
    }

    /// Returns the file at a path, or `None` if there is none.
    pub fn get(&self, path: &Path) -> Option<&HostFile> {
        self.all.iter().find(|it| it.path == path)
    }

    pub(super) fn own(&self) -> impl Iterator<Item = &HostFile> {
        let all = self.all.iter();
        all.filter(|it| it.directory() == self.directory)
    }

    pub fn own_databases(&self) -> impl Iterator<Item = &HostFile> {
        self.own().filter(|it| it.database().is_some())
    }

    pub fn auxiliary_files(&self) -> impl Iterator<Item = &HostFile> {
        self.own().filter(|it| is_auxiliary(&it.name()))
    }

    pub fn contents(&self) -> Contents {
        let has_databases = self.own_databases().next().is_some();
        match (has_databases, self.auxiliary_files().next()) {
            (false, None) => Contents::Nothing,
            (false, Some(_)) => Contents::OnlyAuxiliary,
            (true, None) => Contents::NewDatabases,
            (true, Some(_)) => Contents::UsedDatabases,
        }
    }

    /// Returns whether the server's directory is unused, and the host's newest database is that of a distribution's
    /// package.
    pub fn has_only_distributions_databases(&self) -> bool {
        let newest = self.other_databases().max_by_key(|it| it.modified);
        self.contents() == Contents::Nothing
            && newest.is_some_and(|it| it.directory() == Path::new(DISTRIBUTION_DIRECTORY))
    }

    /// Returns the databases with the usual names outside the server's directory.
    pub(crate) fn other_databases(&self) -> impl Iterator<Item = &HostFile> {
        let all = self.all.iter();
        all.filter(|it| it.directory() != self.directory && it.database().is_some())
    }

    /// Returns all files that have the name of an interconnection database, or a similar one, unless they are known to
    /// hold another database.
    pub(super) fn possible_databases(&self) -> impl Iterator<Item = &HostFile> {
        let is_foreign = |file: &HostFile| {
            let name = (self.schema_name)(&file.path);
            name.is_some_and(|name| IcDatabase::BOTH.iter().all(|it| it.database() != name))
        };
        self.all.iter().filter(move |it| {
            let name = it.name();
            let is_similar =
                (name.starts_with("ovn_ic") || name.starts_with("ovn-ic")) && name.ends_with(".db");
            it.database().is_some() || is_similar && !is_foreign(it)
        })
    }
}
