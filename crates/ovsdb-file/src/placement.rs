//! Keeps a log's records in a named file, even if another program deletes, replaces or overwrites the file.
//!
//! Writes to a deleted file succeed, and are lost when it is closed. So a log checks its file regularly:
//!
//! | File at the database's path | What the log does |
//! |---|---|
//! | its own file | continues |
//! | none | copies its open file there, or moves `FILE.displaced-N` back |
//! | another file | leaves that file alone, and continues in a copy, `FILE.displaced-N` |
//! | its own file, overwritten (as by `cp`) | rejects writes until a compaction has written `FILE.displaced-N` |
//!
//! A log rejects writes while its records are in no named file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::append::{parent_dir, with_suffix};
use crate::create::RecordWriter;
use crate::lock::create_directory_of;
use crate::{Access, Counters, FileId, FileSystem, Lock, LogError, LogFile, Magic, Replace};

/// The name and identity of the file that stores a log's records.
#[derive(Clone, Debug)]
pub(crate) struct Placement {
    /// Its last known name.
    pub(crate) name: PathBuf,
    id: FileId,
    /// A read-only descriptor. It keeps a deleted file readable, even after a failed log has been closed.
    content: Arc<dyn LogFile>,
    /// Whether another program has written into the file.
    pub(crate) is_overwritten: bool,
}

/// What [`Placement::secure`] has done.
pub(crate) enum Relocation {
    None,
    Renamed,
    /// The records were copied to this file.
    Copied(Arc<dyn LogFile>),
}

impl Placement {
    /// Returns the placement of the file that is currently at `name`.
    pub(crate) fn of(fs: &dyn FileSystem, name: &Path) -> io::Result<Placement> {
        Ok(Placement {
            name: name.to_owned(),
            id: fs.id(name)?,
            content: fs.open(name, Access::Read)?,
            is_overwritten: false,
        })
    }

    /// Returns whether the records are in the file at `name`. After an inconclusive error, such as a permission error
    /// on the directory, the file is assumed to have its last known name.
    fn is_at(&self, fs: &dyn FileSystem, name: &Path) -> bool {
        let is_same = match fs.id(name).map_err(|error| error.kind()) {
            Ok(id) => id == self.id,
            Err(io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => false,
            Err(_) => name == self.name,
        };
        is_same && !self.is_overwritten
    }

    /// Returns the name that the file should have, with `Replace::Yes` if it already has that name, or `Replace::No` if
    /// the name is unused. Without `has_lock`, an unused `path` is left to the server that holds the lock.
    pub(crate) fn target(
        &self,
        fs: &dyn FileSystem,
        path: &Path,
        has_lock: bool,
    ) -> Result<(PathBuf, Replace), LogError> {
        let failed = |error| LogError::io(path, "cannot look for the file", error);
        let (mut name, mut number) = (path.to_owned(), 0);
        loop {
            if self.is_at(fs, &name) {
                return Ok((name, Replace::Yes));
            }
            if (has_lock || name != path) && !fs.exists(&name).map_err(failed)? {
                return Ok((name, Replace::No));
            }
            name = if name == path && self.name != path {
                self.name.clone()
            } else {
                number += 1;
                with_suffix(path, &format!(".displaced-{number}"))
            };
        }
    }

    /// Makes sure that the records are stored under the name that [`target`](Self::target) returns, by renaming the
    /// file or copying its first `length` bytes. In both cases, the caller must then sync the directory.
    pub(crate) fn secure(
        &mut self,
        fs: &dyn FileSystem,
        path: &Path,
        has_lock: bool,
        length: u64,
    ) -> Result<Relocation, LogError> {
        if self.is_overwritten {
            return Err(LogError::Overwritten {
                file: self.name.clone(),
            });
        }
        let (target, replace) = self.target(fs, path, has_lock)?;
        let failed = |error| LogError::io(&target, "cannot write the deleted file again", error);
        let relocation = if replace == Replace::Yes {
            Relocation::None
        } else if self.is_at(fs, &self.name) {
            fs.rename(&self.name, &target, replace).map_err(failed)?;
            Relocation::Renamed
        } else {
            // A compaction may be using `FILE.tmp`.
            let temporary = with_suffix(&target, ".restoring");
            let _ = fs.remove(&temporary);
            let copied = self.copy(fs, &temporary, length).and_then(|file| {
                let copy = Placement::of(fs, &temporary).map_err(failed)?;
                fs.rename(&temporary, &target, replace).map_err(failed)?;
                *self = copy;
                Ok(file)
            });
            Relocation::Copied(copied.inspect_err(|_| drop(fs.remove(&temporary)))?)
        };
        self.name = target;
        Ok(relocation)
    }

    fn copy(
        &self,
        fs: &dyn FileSystem,
        to: &Path,
        length: u64,
    ) -> Result<Arc<dyn LogFile>, LogError> {
        let file = fs.create_new(to, self.content.descriptor_path().as_deref());
        let file = file.map_err(|e| LogError::io(to, "cannot write the deleted file again", e))?;
        // The magic is irrelevant, because the records are copied as raw bytes.
        let mut writer = RecordWriter::new(to.to_owned(), file.clone(), Magic::Json);
        writer.copy(&*self.content, &self.name, 0..length)?;
        writer.finish()?;
        Ok(file)
    }
}

/// Locks the file of a log that was closed after a failure, so that it can be reopened. `counters` must come from that
/// log. Restores the file if it was deleted in the meantime.
///
/// # Errors
/// If locking or restoring fails, or if another file has taken the path. That file is neither read nor changed.
pub fn reclaim(fs: &dyn FileSystem, path: &Path, counters: &Counters) -> Result<Lock, LogError> {
    let lock = match fs.lock(path) {
        Err(error) if error.io_error().map(io::Error::kind) == Some(io::ErrorKind::NotFound) => {
            create_directory_of(path)?;
            fs.lock(path)?
        }
        locked => locked?,
    };
    let Some(mut placement) = counters.placement() else {
        return Ok(lock);
    };
    let length = placement.content.len();
    let length = length.map_err(|error| LogError::io(path, "cannot read", error))?;
    let relocation = placement.secure(fs, path, true, length)?;
    counters.note_placement(path, Some(&placement), &relocation);
    if let Some(displaced) = counters.displacement(path) {
        let dir = parent_dir(path);
        fs.sync_dir(&dir)
            .map_err(|e| LogError::io(&dir, "cannot sync the directory", e))?;
        return Err(displaced);
    }
    Ok(lock)
}
