//! Generates the tables of `docs/user/reference/findings.md` from the doc comments of the finding kinds.

use ovsdb_testkit::reference::{check_page, table};

use super::{DOC_COMMENTS, FindingKind};

/// The groups of kinds. The page has one table for each.
const GROUPS: [&str; 4] = ["Paths", "Sessions", "Guard", "Nodes"];

/// Returns a kind's group and table row, or `None` if its doc comment does not have the required form.
fn parse(kind: FindingKind, comment: &[&str]) -> Option<(&'static str, [String; 3])> {
    // Each line starts with the space that follows `///`.
    let text = comment.concat();
    let (label, rest) = text.trim_start().split_once(": ")?;
    let group: &'static str = GROUPS.into_iter().find(|group| *group == label)?;
    let (meaning, fix) = rest.split_once(" Fix: ")?;
    let name = format!("`{}`", kind.name());
    Some((group, [name, meaning.to_owned(), fix.to_owned()]))
}

#[test]
fn reference_explains_every_kind() {
    let mut rows: Vec<(&str, [String; 3])> = Vec::new();
    for &(kind, comment) in DOC_COMMENTS {
        let Some(row) = parse(kind, comment) else {
            panic!("the doc comment of {kind:?} must start with one of {GROUPS:?} and have a fix");
        };
        rows.push(row);
    }
    rows.sort();
    let blocks: [(&str, String); 4] = GROUPS.map(|group| {
        let in_group = rows.iter().filter(|row| row.0 == group);
        let cells = in_group.map(|row| row.1.clone());
        (group, table(["Kind", "Meaning", "Fix"], cells))
    });
    check_page("findings.md", &blocks);
}
