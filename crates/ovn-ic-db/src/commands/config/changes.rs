//! Describes the differences between two sets of settings in human-readable form.

use std::collections::BTreeSet;

use ic_settings::config::CONFIG;
use ic_settings::file::Values;
use ovsdb_daemon::program;
use ovsdb_util::text;

/// Returns a line for each variable that differs. Which file has set it makes no difference.
pub fn between(before: &Values, after: &Values) -> Vec<String> {
    let shown = |value: Option<&String>| match value.map(String::as_str) {
        None => "(unset)".to_owned(),
        Some("") => "(empty)".to_owned(),
        Some(value) => text::value(value),
    };
    let names = before
        .keys()
        .chain(after.keys())
        .collect::<BTreeSet<_>>()
        .into_iter();
    let changed = names.filter(|it| *it != CONFIG && before.get(*it) != after.get(*it));
    changed
        .map(|it| {
            format!(
                "{it}: {} -> {}",
                shown(before.get(it)),
                shown(after.get(it))
            )
        })
        .collect()
}

/// Prints the lines under a heading, if there are any.
pub fn print(heading: &str, lines: &[String]) {
    if !lines.is_empty() {
        program::print(&format!("{heading}\n  {}\n", lines.join("\n  ")));
    }
}
