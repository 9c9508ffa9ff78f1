//! Finds the `SSL` and `Connection` rows in a member's file. Searches the raw bytes first, so that a file without such
//! rows is not parsed twice.

use ic_files::inspection;
use memchr::memmem;
use ovsdb_engine::Version;
use ovsdb_raft::entry::{Index, Payload};
use ovsdb_raft::file::Replayed;
use ovsdb_server::remotes::plan::restricting_texts;

/// Returns the data after all entries, or `None` if the file mentions neither `pssl:`, a TLS version nor an address for
/// the client port. Blocks.
pub(super) fn version_with_rows(file: &Replayed, port: u16) -> Option<Version> {
    let texts = restricting_texts(port);
    let mut texts = texts.iter().map(String::as_str).chain(["TLSv1"]);
    let is_possible = texts.any(|text| inspection::mentions(file, text));
    is_possible.then(|| inspection::latest_version(file))?
}

/// Returns the index of the last entry that may change the rows, or 0 if there is none. Blocks.
pub(super) fn last_change_of_rows(file: &Replayed) -> Index {
    // Also match the referring columns, because a record need not list garbage-collected rows.
    let names = ["\"SSL\"", "\"ssl\"", "\"Connection\"", "\"connections\""];
    let has_text = |data: &[u8]| {
        names
            .iter()
            .any(|it| memmem::find(data, it.as_bytes()).is_some())
    };
    let indexes = file.entries.iter().map(|entry| match &entry.payload {
        Payload::Data { data, .. } if has_text(data) => entry.index,
        _ => 0,
    });
    indexes.max().unwrap_or(0)
}
