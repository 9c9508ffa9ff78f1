//! The words for a client's change of a row, such as `insert Transit_Switch ts1`. Members exchange only this text, so
//! it must stay as it is.

/// The verb for a new row.
pub const INSERT: &str = "insert";

/// Describes a change. `name` is empty if the row has none.
pub fn describe(verb: &str, table: &str, name: &str) -> String {
    if name.is_empty() {
        format!("{verb} {table}")
    } else {
        format!("{verb} {table} {name}")
    }
}

/// Returns the row's name if a text of [`describe`] is about inserting a named row into this table.
pub fn inserted_name<'a>(text: &'a str, table: &str) -> Option<&'a str> {
    text.strip_prefix(&describe(INSERT, table, ""))?
        .strip_prefix(' ')
}
