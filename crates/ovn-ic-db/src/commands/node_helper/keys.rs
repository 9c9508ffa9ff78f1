//! The directory of keys and certificates that `copy-to` sends.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ic_settings::TlsSettings;
use ic_settings::file::store::{self, Access};
use ovsdb_file::resolve;
use serde::{Deserialize, Serialize};

use super::create_dated_directory;

/// Maximum number of files and directories. More is an error, as is a loop of links.
const MAX_ENTRIES: usize = 500;

/// The files by their paths below the directory.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Keys(BTreeMap<PathBuf, KeyFile>);

#[derive(Clone, Serialize, Deserialize)]
struct KeyFile {
    bytes: Vec<u8>,
    access: Access,
    /// The access to its directories, innermost first. They may be all that keeps a key private.
    directories: Vec<Access>,
}

impl Keys {
    /// Reads a directory, and follows its links. A missing one is empty.
    pub fn read(directory: &Path) -> Result<Keys> {
        let (mut keys, mut pending) = (Keys::default(), vec![directory.to_owned()]);
        for _ in 0..MAX_ENTRIES {
            let Some(path) = pending.pop() else { break };
            if path.is_dir() {
                for entry in fs::read_dir(&path).with_context(|| path.display().to_string())? {
                    pending.push(entry?.path());
                }
            } else if path.is_file()
                && let (Some(bytes), Some(access)) = (store::read_bytes(&path)?, Access::of(&path))
            {
                let above = path
                    .ancestors()
                    .skip(1)
                    .take_while(|it| it.starts_with(directory));
                let directories = above.filter_map(Access::of).collect();
                keys.0.insert(
                    path.strip_prefix(directory)?.to_owned(),
                    KeyFile {
                        bytes,
                        access,
                        directories,
                    },
                );
            }
        }
        ensure!(
            pending.is_empty(),
            "{} has more than {MAX_ENTRIES} files",
            directory.display()
        );
        Ok(keys)
    }

    /// Returns the files that `present` lacks or has with other contents.
    pub fn newer_than(mut self, present: &Keys) -> Result<Keys> {
        let is_below = |it: &PathBuf| {
            it.file_name().is_some() && it.components().all(|it| matches!(it, Component::Normal(_)))
        };
        ensure!(
            self.0.keys().all(is_below),
            "a received file is outside the directory of the keys"
        );
        self.0
            .retain(|name, file| present.0.get(name).is_none_or(|it| it.bytes != file.bytes));
        Ok(self)
    }

    pub fn names(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.keys()
    }

    /// Writes the files. One that exists keeps its owner and mode, which this node's server may depend on.
    pub fn write(&self, directory: &Path) -> Result<()> {
        for (name, file) in &self.0 {
            let path = directory.join(name);
            let above: Vec<_> = path.ancestors().skip(1).zip(&file.directories).collect();
            for (parent, access) in above.into_iter().rev() {
                access.create_directory(parent)?;
            }
            store::write(&path, &file.bytes, Access::of(&path).or(Some(file.access)))?;
        }
        Ok(())
    }

    /// Loads the keys of the settings as if these files were in `directory`, where a server would use them at once.
    pub fn try_out(&self, directory: &Path, settings: &TlsSettings) -> Result<()> {
        let trial = create_dated_directory(&std::env::temp_dir(), "ovn-ic-db-keys")?;
        let mut settings = settings.clone();
        let files = &mut settings.files;
        for path in [
            &mut files.key,
            &mut files.certificate,
            &mut files.authorities,
        ] {
            if let Some(name) = self
                .names()
                .find(|it| [&*path, &resolve(path)].contains(&&directory.join(it)))
            {
                *path = trial.join(name);
            }
        }
        let loaded = self.write(&trial).map(|()| settings.load());
        fs::remove_dir_all(&trial)?;
        let with_real_names =
            |error: String| error.replace(&*trial.to_string_lossy(), &directory.to_string_lossy());
        loaded?
            .map(drop)
            .map_err(|it| anyhow::Error::msg(with_real_names(it)))
    }
}
