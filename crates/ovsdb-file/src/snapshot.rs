//! Recognizes the record with all rows that follows the schema after a compaction, a conversion or a backup.
//!
//! Such a record is synced before its file gets the database's name, so no crash can tear it. If it is the last record,
//! a wrong hash would otherwise look like an incomplete write, and dropping it would empty the database.
//!
//! A power cut must never be taken for damage. The first transaction of a new file has the same position, so the
//! comment must be one that only these writers use. A copy of a file may be unsynced, so the record must also have its
//! full length and no zeros.

use memchr::{memchr, memmem};

use crate::parse_header;

/// The JSON member with the comment. A string value cannot contain this text, as its quotes would be escaped.
const COMMENT: &[u8] = br#""_comment":"#;

/// How the comments begin. They are a persistent format, so entries stay when their writers change.
const COMMENTS: [&str; 15] = [
    // This program's servers, with and without transaction IDs.
    r#"{"reason":"compacted""#,
    r#"{"reason":"converted to another schema""#,
    r#""compacted""#,
    r#""converted to another schema""#,
    r#""converted from a standalone database""#,
    // This program's backups.
    r#""ovn-ic-db backup of "#,
    r#""ovn-ic-db restore of "#,
    r#""saved before the schema was converted""#,
    r#""saved before it was replaced""#,
    r#""not restored to the other cluster""#,
    // Open vSwitch.
    r#""compacting database online""#,
    r#""compacted by ovsdb-tool "#,
    r#""converted by ovsdb-tool "#,
    r#""converted by ovsdb-server""#,
    r#""produced by \"ovsdb-client backup\"""#,
];

/// Returns whether `bytes` begin with a snapshot record that was written completely. Its hash is not checked.
pub(crate) fn is_complete(bytes: &[u8]) -> bool {
    let Some(text) = record_text(bytes).filter(|text| memchr(0, text).is_none()) else {
        return false;
    };
    memmem::find(text, COMMENT).is_some_and(|at| {
        let comment = &text[at + COMMENT.len()..];
        COMMENTS.iter().any(|it| comment.starts_with(it.as_bytes()))
    })
}

/// Returns the text of the first record, or `None` if its header is invalid or some of its bytes are missing.
fn record_text(bytes: &[u8]) -> Option<&[u8]> {
    let (line, rest) = bytes.split_at(memchr(b'\n', bytes)? + 1);
    rest.get(..usize::try_from(parse_header(line).ok()?.length).ok()?)
}
