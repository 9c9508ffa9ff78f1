//! Recognizes a backup that was copied into the database directory. Like an empty database, it may lack transit
//! switches that the zones have, so it gets the [`hold_mark`](crate::hold_mark).
//!
//! A backup is identified by the comment of its only transaction, so that its rows can be exactly those of the
//! database. After the first write or compaction by any server, the file no longer counts as a backup. The comment is a
//! persistent format.

use std::path::Path;

use ovsdb::Uuid;
use ovsdb_file::{FileSystem, LogError, Magic, Reader, Record};

/// How the record with the rows begins.
const RECORD_START: &[u8] = br#"{"_comment":"ovn-ic-db "#;
/// How its comment ends.
const SIGN: &str = " (not served yet)";
/// What precedes the ID of the last transaction, which follows [`RECORD_START`] if the backup has one.
const TRANSACTION: &str = "transaction ";

/// A backup that no server has written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnservedBackup {
    /// The ID from which a zone with these rows resumes. `None` in a backup of the southbound database, of a standalone
    /// `ovsdb-server`, or by a release before 0.11.0.
    pub transaction: Option<Uuid>,
}

/// Returns the comment for a backup. `source` says where its rows are from.
pub fn comment(source: &str, transaction: Option<Uuid>) -> String {
    let id = transaction.map(|id| format!("{TRANSACTION}{id}: "));
    format!("ovn-ic-db {}{source}{SIGN}", id.unwrap_or_default())
}

/// Returns what the comment of a standalone file says, or `None` unless it is a backup that no server has written to.
/// Blocks.
pub fn read(fs: &dyn FileSystem, path: &Path) -> Result<Option<UnservedBackup>, LogError> {
    let mut reader: Reader = Reader::open(fs, path, Some(Magic::Json))?;
    let _schema: Option<Record> = reader.next_record()?;
    let end = format!(r#"{SIGN}","_date":"#);
    let backup = reader.next_record()?.and_then(|rows| {
        let comment = rows.json.strip_prefix(RECORD_START)?;
        let comment = &comment[..memchr::memmem::find(comment, end.as_bytes())?];
        let rest = comment.strip_prefix(TRANSACTION.as_bytes());
        let id = rest.and_then(|it| it.split(|byte| *byte == b':').next());
        let transaction = id.and_then(|it| Uuid::try_parse_ascii(it).ok());
        Some(UnservedBackup { transaction })
    });
    match backup {
        Some(backup) if reader.next_record()?.is_none() => Ok(Some(backup)),
        _ => Ok(None),
    }
}

/// Returns whether a standalone file is a backup that no server has written to. Blocks.
pub fn is_unserved(fs: &dyn FileSystem, path: &Path) -> Result<bool, LogError> {
    Ok(read(fs, path)?.is_some())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_schemas::IcDatabase;
    use ovsdb::Schema;
    use ovsdb_engine::Version;
    use ovsdb_file::Disk;

    use super::*;
    use crate::backup::write::{OverwritePolicy, write};

    #[test]
    fn only_an_untouched_backup_has_the_sign() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("db");
        let schema = Schema::from_text(IcDatabase::Northbound.schema().as_bytes())?;
        let version = Version::empty(Arc::new(schema));
        let id = Uuid::new_v4();
        let misleading = format!("restore of transaction {id}: a");
        for (comment, expected) in [
            ("compacting database online", None),
            ("ovn-ic-db backup of unix:/a", None),
            ("ovn-ic-db backup of unix:/a (not served yet)", Some(None)),
            (&comment(&misleading, None), Some(None)),
            (&comment("restore of \"b\"", Some(id)), Some(Some(id))),
        ] {
            write(&path, &version, comment, OverwritePolicy::Replace)?;
            let found = read(&Disk, &path)?.map(|it| it.transaction);
            assert_eq!(found, expected, "{comment}");
        }
        let text = std::fs::read_to_string(&path)?;
        let last_record = text
            .split_inclusive('\n')
            .skip(2)
            .collect::<Vec<_>>()
            .concat();
        std::fs::write(&path, text + &last_record)?;
        assert!(!is_unserved(&Disk, &path)?);
        Ok(())
    }
}
