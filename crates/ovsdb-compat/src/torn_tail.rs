//! The unusable end of a standalone file, which is dropped unless it may have all rows.

use std::io::{self, Read as _, Seek as _};
use std::path::Path;

use ovsdb_file::TornRecord;
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_util::text::shell_word;

/// Maximum length of a damaged header line that the log quotes, in bytes. A longer one could be a password.
const MAX_QUOTED_LINE: usize = 7;
/// Length in bytes of a record's header and a row's UUID. Anything shorter contains no row.
const MIN_RECORD_WITH_ROW: u64 = 100;

/// Saves and logs the end that the server will drop, if there is one. `given` is the file's name in the configuration.
/// Blocks.
///
/// # Errors
/// If the server would start empty instead of with the rows of a snapshot. `run` holds back its zones then, but this
/// mode has no hold.
pub fn save(file: &DatabaseFile, given: &str) -> Result<(), String> {
    let Some(torn) = file.torn() else {
        return Ok(());
    };
    let path = file.path();
    let message = torn_message(given, torn, path);
    if file.has_only_schema() && may_be_snapshot(torn, path) {
        return Err(format!(
            "{given}: the only record with rows is damaged or incomplete, so the database would be empty ({message}). \
             Restore a backup, or to start empty, run `truncate -s {} {}`",
            torn.offset,
            shell_word(path)
        ));
    }
    tracing::error!("{message}");
    tracing::warn!("{}", torn.save(path));
    Ok(())
}

/// Returns whether the record after the schema may be a snapshot. One that was cut off has lost the comment that would
/// tell it from a first transaction. Zeros from its very first byte are a write that never reached the disk.
fn may_be_snapshot(torn: &TornRecord, path: &Path) -> bool {
    let is_unwritten = read_start(path, torn.offset).is_ok_and(|it| it.iter().all(|it| *it == 0));
    torn.length >= MIN_RECORD_WITH_ROW && !is_unwritten
}

/// Describes an incomplete last record. If it does not begin like a record, the message is that of `ovsdb-server`. It
/// quotes only a short line: a log must not contain data of the database, or a key that was appended by mistake.
fn torn_message(given: &str, torn: &TornRecord, path: &Path) -> String {
    let offset = torn.offset;
    let start = read_start(path, offset).unwrap_or_default();
    if start.starts_with(b"OVSDB ") {
        return torn.reason.clone();
    }
    let message = format!("syntax error: {given}: parse error at offset {offset} in header line");
    let line = start.split(|byte| *byte == b'\n').next().unwrap_or(&[]);
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !b"\"\\".contains(byte);
    if (1..=MAX_QUOTED_LINE).contains(&line.len()) && line.iter().all(is_plain) {
        format!("{message} \"{}\"", String::from_utf8_lossy(line))
    } else {
        message
    }
}

/// Returns enough bytes from an offset of a file to tell whether the line there is short.
fn read_start(path: &Path, offset: u64) -> io::Result<Vec<u8>> {
    let mut file = std::fs::File::open(path)?;
    file.seek(io::SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    file.take(MAX_QUOTED_LINE as u64 + 1)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_plain_header_line_is_quoted() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("db");
        for (tail, quoted) in [
            ("xxx\n", " \"xxx\""),
            ("xxx", " \"xxx\""),
            ("garbage\nlong second line", " \"garbage\""),
            ("password\n", ""),
            ("MIIEvQIBADANBgkqhkiG9w0BAQEFAASC\n", ""),
            ("\x1b[2J\n", ""),
            ("\0\0\0", ""),
            ("\n", ""),
        ] {
            std::fs::write(&path, format!("intact\n{tail}")).expect("written");
            let torn = TornRecord {
                offset: 7,
                length: tail.len() as u64,
                reason: String::new(),
            };
            assert_eq!(
                torn_message("db", &torn, &path),
                format!("syntax error: db: parse error at offset 7 in header line{quoted}")
            );
        }
    }
}
