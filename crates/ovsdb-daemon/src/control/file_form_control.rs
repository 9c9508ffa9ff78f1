//! `ovsdb/file/column-diff-enable`, the command that makes database files record changed columns as differences.

use ovsdb_server::file_form::{has_differences, set_differences};

use crate::control::Commands;

/// Adds `ovsdb/file/column-diff-enable`. As with `ovsdb-server`, it is unknown if differences are enabled
/// already.
pub fn register(commands: &mut Commands) {
    if has_differences() {
        return;
    }
    let name = "ovsdb/file/column-diff-enable";
    commands.register(name, Some(""), 0, 0, |_| {
        set_differences(true);
        std::future::ready(Ok(String::new()))
    });
}
