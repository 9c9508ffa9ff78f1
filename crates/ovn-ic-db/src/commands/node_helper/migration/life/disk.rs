//! The files of the model's host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{HostFile, HostFiles, OTHER_DIRECTORIES};
use ic_settings::file::SettingsFile;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct File {
    /// Its position among the dates of all files. Only their order matters, so equal states look the same.
    date: u64,
    /// The same among the settings files and the record, which no decision compares with the others.
    text_date: u64,
    /// The contents of a settings file or a record.
    text: String,
    /// Whether it is a database with the data that was last served, or that the operator has chosen.
    is_current: bool,
    /// Whether it is a database from a backup that no server has opened yet.
    is_backup: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Disk {
    files: BTreeMap<PathBuf, File>,
    /// The directory whose volume is not mounted, or `None` if all are.
    pub unmounted: Option<&'static Path>,
    /// The files of that volume.
    hidden: BTreeMap<PathBuf, File>,
}

fn databases(directory: &Path) -> [PathBuf; 2] {
    IcDatabase::BOTH.map(|it| directory.join(Directories::database_name(it)))
}

impl Disk {
    /// Does what [`HostFiles::read`] does.
    pub fn list(&self, directory: &Path) -> HostFiles {
        let is_in_place = directory == Path::new(OTHER_DIRECTORIES[0]);
        let is_seen = |file: &HostFile| {
            file.directory() == directory
                || file.directory() == Path::new(OTHER_DIRECTORIES[0])
                || is_in_place && file.directory() == Path::new(super::DEFAULT_DIRECTORY)
        };
        HostFiles::new(directory, self.all().filter(is_seen).collect())
    }

    pub fn all(&self) -> impl Iterator<Item = HostFile> {
        self.files.iter().map(|(path, file)| {
            let mut inode = DefaultHasher::new();
            path.hash(&mut inode);
            HostFile {
                path: path.clone(),
                modified: SystemTime::UNIX_EPOCH + Duration::from_secs(file.date),
                id: (0, inode.finish()),
            }
        })
    }

    pub fn read(&self, path: &Path) -> Option<SettingsFile> {
        Some(SettingsFile::parse(self.files.get(path)?.text.as_bytes()))
    }

    /// Writes a settings file or a record, unless it has this text.
    pub fn write(&mut self, path: &Path, text: &[u8]) {
        let text = String::from_utf8_lossy(text);
        if self.files.get(path).is_none_or(|it| it.text != text) {
            self.files.entry(path.to_owned()).or_default().text = text.into_owned();
            self.change_dates(&[path.to_owned()], |it| &mut it.text_date);
        }
    }

    pub fn is_older(&self, path: &Path, other: &Path) -> bool {
        let date = |path| self.files.get(path).map(|it| it.text_date);
        date(path) < date(other)
    }

    /// Creates or changes files of a server, all at one time.
    pub fn touch(&mut self, paths: &[PathBuf]) {
        self.change_dates(paths, |it| &mut it.date);
    }

    fn change_dates(&mut self, paths: &[PathBuf], date: fn(&mut File) -> &mut u64) {
        for path in paths {
            *date(self.files.entry(path.clone()).or_default()) = u64::MAX;
        }
        let files = self.files.values_mut().chain(self.hidden.values_mut());
        let all = Vec::from_iter(files.map(date));
        let dates = BTreeSet::from_iter(all.iter().map(|it| **it).chain([0]));
        for date in all {
            *date = dates.range(..*date).count() as u64;
        }
    }

    /// Lets a server write to the databases in a directory, which outdates all others.
    pub fn write_databases(&mut self, directory: &Path) {
        let paths = databases(directory);
        self.touch(&paths);
        for (path, file) in &mut self.files {
            file.is_current = paths.contains(path);
            file.is_backup &= !file.is_current;
        }
    }

    pub fn restore(&mut self, directory: &Path) {
        self.write_databases(directory);
        for file in self.files.values_mut().filter(|it| it.is_current) {
            file.is_backup = true;
        }
    }

    /// Makes all databases count as the operator's choice.
    pub fn accept_all(&mut self) {
        self.files.values_mut().for_each(|it| it.is_current = true);
    }

    /// Returns whether the databases in a directory are the current ones, or `None` if it has none.
    pub fn is_current(&self, directory: &Path) -> Option<bool> {
        Some(self.files.get(&databases(directory)[0])?.is_current)
    }

    /// Returns whether a directory has databases that a server has written.
    pub fn has_served_databases(&self, directory: &Path) -> bool {
        let file = self.files.get(&databases(directory)[0]);
        file.is_some_and(|it| !it.is_backup)
    }

    pub fn copy_databases(&mut self, from: &Path, to: &Path) {
        for path in databases(from) {
            self.copy(&path, to);
        }
    }

    /// Copies a file into a directory, with its date.
    pub fn copy(&mut self, path: &Path, directory: &Path) {
        let target = directory.join(path.file_name().expect("a name"));
        self.files.insert(target, self.files[path].clone());
    }

    /// Removes the file with this path, or all whose paths begin with the part before a final `*`.
    pub fn remove(&mut self, pattern: &Path) {
        let text = pattern.to_string_lossy();
        self.files.retain(|path, _| match text.strip_suffix('*') {
            Some(prefix) => !path.to_string_lossy().starts_with(prefix),
            None => path != pattern,
        });
    }

    /// Removes all files outside these directories.
    pub fn keep_only(&mut self, directories: &[&Path]) {
        self.files
            .retain(|path, _| directories.iter().any(|it| path.starts_with(it)));
    }

    pub fn unmount(&mut self, directory: &'static Path) {
        let all = std::mem::take(&mut self.files).into_iter();
        (self.hidden, self.files) = all.partition(|(path, _)| path.starts_with(directory));
        self.unmounted = Some(directory);
    }

    /// Mounts the volume again, which hides what was written in its place.
    pub fn mount(&mut self) {
        if let Some(directory) = self.unmounted.take() {
            self.remove(&directory.join("*"));
            self.files.append(&mut self.hidden);
        }
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (path, file) in &self.files {
            let state = if file.is_current { ", current" } else { "" };
            write!(
                out,
                "{} ({}{state})\n{}",
                path.display(),
                file.date,
                file.text
            )?;
        }
        Ok(())
    }
}
