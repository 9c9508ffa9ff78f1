//! Encoding commits as records of the file.

use std::sync::Arc;

use ovsdb::datum::Datum;
use ovsdb::{Atom, Error, Tag};
use ovsdb_engine::record::{Columns, write_change_members, write_contents, write_header};
use ovsdb_engine::{Changes, Commit, Version};
use ovsdb_file::{LogError, RecordBuffer, RecordWriter};
use ovsdb_util::text::os_error_text;

use super::transaction_id::has_ids;
use crate::file_form::write_changes;

/// A transaction that the thread which commits it still has to encode.
#[derive(Debug)]
pub(super) struct TransactionRecord {
    changes: Arc<Changes>,
    has_id: bool,
    comment: Option<String>,
    /// Time of the execution, in milliseconds since the epoch.
    date: u64,
}

impl TransactionRecord {
    pub(super) fn new(commit: &Commit, comment: Option<String>) -> TransactionRecord {
        TransactionRecord {
            changes: commit.changes.clone(),
            has_id: has_ids(&commit.version),
            comment,
            date: ovsdb_util::date::now(),
        }
    }

    /// Appends the record to the buffer. Nothing is appended for a transaction without an ID that changed only
    /// ephemeral columns.
    pub(super) fn encode(&self, buffer: &mut RecordBuffer) {
        let (changes, comment) = (&self.changes, self.comment.as_deref());
        if !self.has_id {
            return buffer.record_if(|out| write_changes(out, changes, self.date, comment));
        }
        buffer.record(|out| {
            write_header(out, self.date, comment);
            write_change_members(out, changes, Columns::All, true);
            out.push(b'}');
        });
    }

    /// Returns the approximate size of the record in bytes. The writer waits for this, so it only inspects the changed
    /// columns and does not encode them.
    pub(super) fn size_hint(&self) -> usize {
        const HEAD: usize = 150;
        const ROW: usize = 50;
        const VERSION: usize = 60;
        let changes = &self.changes;
        let mut size = HEAD + self.comment.as_ref().map_or(0, String::len);
        for table in &changes.tables {
            let schema = changes.schema.table(table.table);
            for row in &table.rows {
                size += ROW;
                let Some(new) = &row.new else { continue };
                size += usize::from(self.has_id) * VERSION;
                for (id, column) in schema.own_columns() {
                    let value = new.get(id);
                    match &row.old {
                        Some(old) if old.get(id) == value => {}
                        // A difference has at most the elements of both values.
                        Some(old) => {
                            size += column.name.len() + weight(value) + weight(old.get(id))
                        }
                        None if value.is_empty() => {}
                        None => size += column.name.len() + weight(value),
                    }
                }
            }
        }
        size
    }
}

fn weight(datum: &Datum) -> usize {
    let atom = |atom: &Atom| atom.as_str().map_or(20, |text| text.len() + 4);
    let element = |(key, value): (_, Option<_>)| atom(key) + value.map_or(0, |it| atom(it) + 4);
    datum.elements().map(element).sum()
}

/// Writes a complete file: the schema, and all rows in one transaction, as any row may refer to any other. For
/// [`Appender::create`](ovsdb_file::Appender::create) and [`replace`](ovsdb_file::replace()). `comment` is stored
/// in the file.
pub fn write_whole(
    writer: &mut RecordWriter,
    version: &Version,
    comment: &str,
) -> Result<(), LogError> {
    writer.record(|out| version.schema().write_json(out))?;
    writer.record(|out| write_contents(out, version, ovsdb_util::date::now(), Some(comment)))
}

/// Converts a failure of the log into an error for clients.
pub(super) fn io_error(error: &LogError) -> Error {
    Error {
        io_error: error.io_error().map(os_error_text),
        ..Error::new(Tag::IoError, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn io_error_omits_error_number() {
        let error = io_error(&LogError::Io {
            file: "a.db".into(),
            action: "cannot write".to_owned(),
            error: std::io::Error::from_raw_os_error(28),
        });
        assert_eq!(error.tag, Tag::IoError);
        assert_eq!(error.io_error.as_deref(), Some("No space left on device"));
        assert!(
            error
                .details
                .is_some_and(|text| text.starts_with("a.db: cannot write"))
        );
    }
}
