//! Applies the rules in [`crate::placement`] to the file that an appender is writing.

use std::path::{Path, PathBuf};

use super::Appender;
use crate::file_system::read_full_at;
use crate::placement::{Placement, Relocation};
use crate::{LogError, Replace};

impl Appender {
    /// Starts to time disk operations, and records the identity of the file in use.
    pub(crate) fn watch(&mut self) {
        self.fs = self.counters.waits.watch(self.fs.clone());
        self.file = self.counters.waits.watch(self.file.clone());
        let path = self.path().to_owned();
        self.note_new_file(&path, Replace::Yes);
    }

    /// Returns the name of the file in use. It differs from [`path`](Self::path) while another file occupies that path.
    pub(crate) fn current_name(&self) -> &Path {
        self.placement.as_ref().map_or(self.path(), |it| &it.name)
    }

    pub(super) fn is_overwritten(&self) -> bool {
        self.placement.as_ref().is_some_and(|it| it.is_overwritten)
    }

    /// Detects whether another program has written to the file. Checks the file's length and, if `reads` is set, its
    /// last bytes.
    fn detect_overwrite(&mut self, reads: bool) {
        // After a failed write, the expected length and content are unknown.
        let Some(placement) = self.placement.as_mut().filter(|_| !self.needs_restore) else {
            return;
        };
        placement.is_overwritten |= self.file.len().is_ok_and(|length| length != self.end);
        if reads {
            let mut found = vec![0; self.tail.len().min(super::BLOCK_SIZE as usize)];
            let read = read_full_at(&*self.file, &mut found, self.tail_at);
            placement.is_overwritten |= read.is_ok() && !self.tail.starts_with(&found);
        }
    }

    /// Fails if an append would go to a deleted file, or to one that another program has overwritten.
    pub(super) fn check_before_append(&mut self) -> Result<(), LogError> {
        self.detect_overwrite(false);
        if self.is_lost || self.is_overwritten() {
            self.check_placement()
        } else {
            Ok(())
        }
    }

    /// Writes the file again if it was deleted or replaced.
    pub(crate) fn check_placement(&mut self) -> Result<(), LogError> {
        let _span = self.span.clone().entered();
        let has_lock = self.renew_lock();
        self.detect_overwrite(true);
        let Some(mut placement) = self.placement.clone() else {
            return Ok(());
        };
        let path = self.path().to_owned();
        match placement.secure(&*self.fs, &path, has_lock, self.end) {
            Ok(relocation) => {
                self.counters
                    .note_placement(&path, Some(&placement), &relocation);
                (self.placement, self.is_lost) = (Some(placement), false);
                if !matches!(relocation, Relocation::None) {
                    self.dir_unsynced = true;
                    // The copy has the same offsets, so a pending repair applies to it as well.
                    if let Relocation::Copied(file) = relocation {
                        self.file = file;
                    }
                    self.try_repair();
                }
                Ok(())
            }
            Err(error) => {
                self.is_lost = true;
                let copy = match &error {
                    LogError::Overwritten { file } => LogError::Overwritten { file: file.clone() },
                    other => LogError::Missing {
                        file: path,
                        cause: other.to_string(),
                    },
                };
                self.counters.note_loss(&placement, copy);
                Err(error)
            }
        }
    }

    /// Locks the database again if its lock file was deleted. Returns false if another server now holds the lock.
    fn renew_lock(&mut self) -> bool {
        let wait = self.counters.waits.begin();
        let renewed = self.lock.renew();
        drop(wait);
        let lacked_lock = std::mem::replace(&mut self.lacks_lock, renewed.is_err());
        match &renewed {
            Ok(true) => {
                self.counters.restorations.increment();
                let path = self.path().display();
                tracing::warn!("{path}: its lock file or link was deleted; created again");
            }
            Err(error) if !lacked_lock => tracing::error!("{error}; retrying every second"),
            _ => {}
        }
        !matches!(renewed, Err(LogError::Locked { .. }))
    }

    /// Returns the name that a compacted file should get, and whether that replaces the file in use. No other file is
    /// ever replaced. The compaction has copied the records from offset `since` on.
    pub(crate) fn compaction_target(&mut self, since: u64) -> Result<(PathBuf, Replace), LogError> {
        let has_lock = self.renew_lock();
        self.detect_overwrite(true);
        match &self.placement {
            None => Ok((self.path().to_owned(), Replace::Yes)),
            Some(placement) if placement.is_overwritten && since < self.end => {
                let file = placement.name.clone();
                Err(LogError::Overwritten { file })
            }
            Some(placement) => placement.target(&*self.fs, self.path(), has_lock),
        }
    }

    /// Records that the file at `name` is now in use. `replace` says whether it replaced the previous file or took an
    /// unused name.
    pub(crate) fn note_new_file(&mut self, name: &Path, replace: Replace) {
        let placement = Placement::of(&*self.fs, name).inspect_err(|error| {
            let name = name.display();
            tracing::warn!(parent: &self.span, "{name}: cannot watch for its deletion: {error}");
        });
        (self.placement, self.is_lost) = (placement.ok(), false);
        let relocation = match replace {
            Replace::Yes => Relocation::None,
            Replace::No => Relocation::Renamed,
        };
        self.counters
            .note_placement(self.path(), self.placement.as_ref(), &relocation);
    }
}
