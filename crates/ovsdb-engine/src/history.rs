//! The changes of recent commits, which clients need to catch up after a reconnection.

use std::collections::VecDeque;
use std::sync::Arc;

use ovsdb::Uuid;

use crate::changes::Changes;
use crate::version::Version;

/// A committed transaction.
#[derive(Debug)]
pub struct Commit {
    /// The version after the transaction.
    pub version: Version,
    pub changes: Arc<Changes>,
}

/// A commit without its version, so that old versions do not stay in memory.
#[derive(Debug, Clone)]
pub struct PastCommit {
    /// The sequence number of the version that it created.
    pub sequence: u64,
    pub id: Uuid,
    pub changes: Arc<Changes>,
    /// The client's session that requested the transaction. `None` for a client of another server, and for the program's
    /// own transactions.
    pub session: Option<u64>,
}

/// The most recent commits of a database, limited in number and size.
///
/// As in `ovsdb-server`, there are at most 100 commits, and they contain no more values than the database. A client
/// that missed the deletion of most rows gets the remaining data instead of the changes.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// Id of the commit before the oldest one in `commits`; `None` if it is unknown.
    last_dropped: Option<Uuid>,
    commits: VecDeque<PastCommit>,
    /// Total weight of `commits`.
    weight: usize,
    /// Total size of the rows and values that `commits` have replaced, in bytes.
    replaced: usize,
}

/// Maximum number of commits. When full, the oldest one is dropped.
pub const MAX_COMMITS: usize = 100;
/// Minimum of the limit on values, which is otherwise the number of values in the database.
const MIN_WEIGHT_LIMIT: usize = 10_000;
/// Minimum of the limit on replaced rows and values in bytes, which is otherwise the size of the database. A single
/// value can be as large as a message.
const MIN_REPLACED_LIMIT: usize = 16 << 20;

impl History {
    /// Creates the history of a database that has no commits yet after the one with this id.
    pub fn beginning_after(id: Uuid) -> History {
        History {
            last_dropped: Some(id),
            ..History::default()
        }
    }

    /// Adds the newest commit. `session` is as in [`PastCommit`]. Drops the oldest ones if a limit is exceeded.
    pub fn push(&mut self, commit: &Commit, session: Option<u64>) {
        self.weight += commit.changes.weight();
        self.replaced += commit.changes.replaced_size();
        let values: usize = commit
            .version
            .tables()
            .map(|(id, table)| table.len() * commit.version.schema().table(id).columns.len())
            .sum();
        self.commits.push_back(PastCommit {
            sequence: commit.version.sequence(),
            id: commit.version.id(),
            changes: commit.changes.clone(),
            session,
        });
        while self.commits.len() > MAX_COMMITS
            || self.weight > values.max(MIN_WEIGHT_LIMIT)
            || self.replaced > commit.version.size().max(MIN_REPLACED_LIMIT)
        {
            if let Some(oldest) = self.commits.pop_front() {
                self.weight -= oldest.changes.weight();
                self.replaced -= oldest.changes.replaced_size();
                self.last_dropped = Some(oldest.id);
            }
        }
    }

    /// Returns the commits after the one with this id, oldest first. Returns `None` if the history does not reach back
    /// to it.
    pub fn after_id(&self, id: Uuid) -> Option<impl Iterator<Item = &PastCommit>> {
        let skip = match self.commits.iter().rposition(|commit| commit.id == id) {
            Some(index) => index + 1,
            None if self.last_dropped == Some(id) => 0,
            None => return None,
        };
        Some(self.commits.iter().skip(skip))
    }

    /// Returns the commits after the version with this sequence number, oldest first. Returns `None` if the history
    /// does not reach back to it.
    pub fn after_sequence(&self, sequence: u64) -> Option<impl Iterator<Item = &PastCommit>> {
        let first = self.commits.front()?.sequence;
        if sequence + 1 < first {
            return None;
        }
        let skip = usize::try_from(sequence + 1 - first).ok()?;
        Some(self.commits.iter().skip(skip))
    }

    /// Returns the commits, newest first, each with the id of the one before it.
    pub fn backwards(&self) -> impl Iterator<Item = (&PastCommit, Uuid)> {
        let earlier = self.commits.iter().rev().skip(1).map(|commit| commit.id);
        let commits = self.commits.iter().rev();
        commits.zip(earlier.chain(self.last_dropped))
    }

    /// Drops the commits after the version with this sequence number, as they were rolled back.
    pub fn roll_back_to(&mut self, sequence: u64) {
        while let Some(newest) = self.commits.pop_back_if(|it| it.sequence > sequence) {
            self.weight -= newest.changes.weight();
            self.replaced -= newest.changes.replaced_size();
        }
    }

    /// Drops all commits. After a conversion, they do not match the schema.
    pub fn clear(&mut self) {
        *self = History::default();
    }

    /// Returns all commits, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &PastCommit> {
        self.commits.iter()
    }

    /// Returns the number of commits.
    pub fn len(&self) -> usize {
        self.commits.len()
    }

    /// Returns whether there are no commits.
    pub fn is_empty(&self) -> bool {
        self.commits.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ExecutionContext, Outcome, Transaction};
    use ovsdb::Schema;
    use ovsdb::json::Document;

    fn execute(version: &Version, operations: &str) -> Commit {
        let document = Document::parse(format!("[\"D\",{operations}]")).expect("JSON");
        let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
        let Outcome::Done {
            version, changes, ..
        } = transaction.execute(version, &mut ExecutionContext::new(&mut Uuid::new_v4))
        else {
            panic!("nothing waits");
        };
        assert!(!changes.is_empty());
        Commit {
            version: version.with_id(Uuid::new_v4()),
            changes: changes.into(),
        }
    }

    #[test]
    fn commit_with_more_values_than_database_is_dropped() {
        let schema = br#"{"name":"D","version":"1.0.0","tables":{"T":{"columns":{"n":{"type":"integer"}}}}}"#;
        let schema = Schema::from_text(schema).expect("schema");
        let insert = r#"{"op":"insert","table":"T","row":{}}"#;
        let many = vec![insert; MIN_WEIGHT_LIMIT + 1].join(",");
        let mut history = History::default();
        let filled = execute(&Version::empty(Arc::new(schema)), &many);
        history.push(&filled, None);
        assert_eq!(history.len(), 1);
        let emptied = execute(&filled.version, r#"{"op":"delete","table":"T","where":[]}"#);
        history.push(&emptied, None);
        assert!(history.is_empty());
        // A client that has received the deletion can continue with the changes; an older one needs all data.
        let next = execute(&emptied.version, insert);
        history.push(&next, None);
        let after = |commit: &Commit| history.after_id(commit.version.id()).map(Iterator::count);
        assert_eq!(
            (after(&filled), after(&emptied), after(&next)),
            (None, Some(1), Some(0))
        );
    }
}
