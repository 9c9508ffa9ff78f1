//! Writes the tables of the reference pages from the code.
//!
//! A page marks the place of a table with the lines `<!-- generated: NAME -->` and `<!-- end -->`. With
//! `UPDATE_EXPECT=1`, a test replaces the text between them. The rest of the page is written by hand.

use std::fs;
use std::path::{Path, PathBuf};

use expect_test::expect_file;

const START: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

/// Returns a Markdown table. A `|` in a cell is escaped.
pub fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut text = format!("| {} |\n|{}\n", header.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells: [String; N] = row.map(|cell| cell.replace('|', "\\|"));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}

/// Checks that a page of `docs/user/reference` has these blocks, given by name and text. One test must check all blocks
/// of a page, because an update writes the whole file.
///
/// # Panics
/// If the page marks other blocks, or if their text differs.
pub fn check_page(page: &str, blocks: &[(&str, String)]) {
    let directory: PathBuf =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/user/reference");
    let path: PathBuf = directory.join(page);
    let written = fs::read_to_string(&path).expect(page);
    assert_eq!(written.matches(START).count(), blocks.len(), "{page}");
    let fill = |page: String, (name, text): &(&str, String)| {
        let start = format!("{START}{name} -->");
        let (before, rest) = page.split_once(&start).expect(&start);
        let (_, after) = rest.split_once(END).expect(&start);
        format!("{before}{start}\n\n{text}\n{END}{after}")
    };
    expect_file![path].assert_eq(&blocks.iter().fold(written, fill));
}
