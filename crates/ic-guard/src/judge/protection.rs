//! Keeps protected transit switches and routers from being deleted or renamed.
//!
//! A zone deletes its copy of a switch whose name has gone, with its own ports on it, and no backup has those. The
//! check therefore applies to every client, whatever the guard's mode and rules are.

use std::collections::HashSet;
use std::fmt;

use ovsdb::{TableId, Uuid};
use ovsdb_engine::{Proposed, Row, Version};

use super::cells::Cells;

/// The key in a row's `external_ids`.
pub const KEY: &str = "ovn-ic-db-protected";
const SWITCHES: &str = "Transit_Switch";
/// The tables whose rows can be protected, each with what a message calls its rows.
pub const TABLES: [(&str, &str); 2] = [
    (SWITCHES, "transit switch"),
    ("Transit_Router", "transit router"),
];
/// Maximum number of characters of a name in a message. The rest is left out.
const MAX_SHOWN_NAME: usize = 200;

/// Returns whether a value of [`KEY`] protects its row. A misspelled value does, as that is the harmless mistake.
pub fn is_protecting(value: &str) -> bool {
    !value.eq_ignore_ascii_case("false")
}

/// A protected row whose name a change would remove. It is displayed as the reason for the refusal.
#[derive(Debug, Clone, Copy)]
pub struct ProtectedRow<'a> {
    table: &'static str,
    kind: &'static str,
    name: &'a str,
    uuid: Uuid,
}

impl fmt::Display for ProtectedRow<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ProtectedRow {
            table,
            kind,
            name,
            uuid,
        } = *self;
        let shown: String = name.chars().take(MAX_SHOWN_NAME).collect();
        // `ovn-ic-nbctl` prints the error as JSON, which would change a quoted name. It finds only switches by name, and
        // any row by its UUID.
        let is_plain = name.starts_with(|it: char| it.is_ascii_alphanumeric())
            && ovsdb_util::text::shell_word(&shown) == name;
        let record = if table == SWITCHES && is_plain {
            name.to_owned()
        } else {
            uuid.to_string()
        };
        write!(
            out,
            "{kind} {} is protected: if it is deleted or renamed, every zone loses its ports on it for good; to allow \
             that, first run `ovn-ic-nbctl remove {table} {record} external_ids {KEY}` as a separate command",
            ovsdb_util::text::line(&shown)
        )
    }
}

/// Returns a protected row whose name a transaction removes. Names are unique, so only a changed row can take one over.
pub fn removed_by(proposed: Proposed<'_>) -> Option<ProtectedRow<'_>> {
    let changes = |table| proposed.changes_in(table);
    let old = |table| changes(table).filter_map(|it| it.old.as_deref());
    let new = |table| changes(table).filter_map(|it| it.new.as_deref());
    removed(proposed.before, old, new).into_iter().next()
}

/// Returns the protected rows of `before` whose names `after` lacks. Both must have the same schema.
pub fn removed_between<'a>(before: &'a Version, after: &'a Version) -> Vec<ProtectedRow<'a>> {
    let rows = |version: &'a Version| move |table| version.table(table).rows().map(|row| &**row);
    removed(before, rows(before), rows(after))
}

/// Returns the protected rows among the `old` ones of each table whose names none of its `new` ones has.
fn removed<'a, Old: Iterator<Item = &'a Row>, New: Iterator<Item = &'a Row>>(
    version: &'a Version,
    old: impl Fn(TableId) -> Old,
    new: impl Fn(TableId) -> New,
) -> Vec<ProtectedRow<'a>> {
    let mut removed = Vec::new();
    for (table, kind) in TABLES {
        let Some(id) = version.schema().find(table) else {
            continue;
        };
        let cells = |row| Cells::new(version, id, row);
        let mut kept: Option<HashSet<&str>> = None;
        for row in old(id).map(cells) {
            if !row
                .value("external_ids")
                .map_value(KEY)
                .is_some_and(is_protecting)
            {
                continue;
            }
            let kept =
                kept.get_or_insert_with(|| new(id).map(|it| cells(it).text("name")).collect());
            let (name, uuid) = (row.text("name"), row.row.uuid());
            if !kept.contains(name) {
                removed.push(ProtectedRow {
                    table,
                    kind,
                    name,
                    uuid,
                });
            }
        }
    }
    removed
}
