//! Recognizes a backup that was copied into the database directory. Like an empty database, it may lack transit
//! switches that the zones have, so it gets the [`hold_mark`](crate::hold_mark).
//!
//! A backup is identified by the comment of its only transaction, so that its rows can be exactly those of the
//! database. After the first write or compaction by any server, the file no longer counts as a backup. The comment is a
//! persistent format.

use std::path::Path;

use ovsdb_file::{FileSystem, LogError, Magic, Reader, Record};

/// How the record with the rows begins.
const RECORD_START: &[u8] = br#"{"_comment":"ovn-ic-db "#;
/// How its comment ends.
const SIGN: &str = " (not served yet)";

/// Returns the comment for a backup. `source` says where its rows are from.
pub fn comment(source: &str) -> String {
    format!("ovn-ic-db {source}{SIGN}")
}

/// Returns whether a standalone file is a backup that no server has written to. Blocks.
pub fn is_unserved(fs: &dyn FileSystem, path: &Path) -> Result<bool, LogError> {
    let mut reader: Reader = Reader::open(fs, path, Some(Magic::Json))?;
    let _schema: Option<Record> = reader.next_record()?;
    let end = format!(r#"{SIGN}","_date":"#);
    let has_sign = reader.next_record()?.is_some_and(|rows| {
        rows.json.starts_with(RECORD_START)
            && memchr::memmem::find(&rows.json, end.as_bytes()).is_some()
    });
    Ok(has_sign && reader.next_record()?.is_none())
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
        for (comment, expected) in [
            ("compacting database online", false),
            ("ovn-ic-db backup of unix:/a", false),
            ("ovn-ic-db backup of unix:/a (not served yet)", true),
            (&comment("restore of \"b\""), true),
        ] {
            write(&path, &version, comment, OverwritePolicy::Replace)?;
            assert_eq!(is_unserved(&Disk, &path)?, expected, "{comment}");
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
