//! A database that is a backup of another server's, with a file of its own.

use ovsdb::{Error, Tag};
use ovsdb_engine::{Changes, Version};

use super::{Database, ExecutionSite};
use crate::commit_log::CommitCallback;

impl Database {
    /// Sets whether clients may only read the database.
    pub fn set_read_only(&self, read_only: bool) {
        self.writer().read_only = read_only;
    }

    /// Returns whether clients may only read the database.
    pub fn is_read_only(&self) -> bool {
        self.writer().read_only
    }

    /// Returns whether a conversion is in progress. None begins while the database is read-only.
    pub fn is_converting(&self) -> bool {
        self.writer().converting
    }

    /// Applies a change of the active server. `done` is called when it is durable. An error of `change` itself
    /// is returned at once.
    pub fn replicate(
        &self,
        change: impl FnOnce(&Version) -> Result<(Version, Changes), Error>,
        done: CommitCallback,
    ) -> Result<(), Error> {
        let mut writer = self.writer();
        if writer.converting || writer.site != ExecutionSite::Local || !writer.read_only {
            return Err(Error::new(Tag::NotAllowed, "the database is not a backup"));
        }
        let (version, changes) = change(&writer.head)?;
        let commit = (!changes.is_empty()).then(|| writer.advance(version, changes));
        self.commit_log
            .propose(self.proposal(&writer, commit, None, done));
        self.execute_released(&mut writer);
        Ok(())
    }
}
