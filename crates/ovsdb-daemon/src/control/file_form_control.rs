//! The command that changes the format of changes in files.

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
