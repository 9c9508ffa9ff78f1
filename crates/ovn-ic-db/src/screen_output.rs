//! Prints screens with colours, and JSON.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use ic_settings::Environment;
use ovsdb_daemon::program;
use serde::Serialize;

/// Prints a text. Removes its colours unless the output is a terminal and `NO_COLOR` is not set
/// (<https://no-color.org>).
pub fn print_screen(text: &str) -> ExitCode {
    let choice = if has_colours() {
        anstream::ColorChoice::Always
    } else {
        anstream::ColorChoice::Never
    };
    let mut out = anstream::AutoStream::new(std::io::stdout(), choice);
    program::printed(out.write_all(text.as_bytes()).and_then(|()| out.flush()))
}

/// Prints why a repeated command had nothing to do. Scripts look for the first word.
pub fn print_unchanged(why: &str) -> ExitCode {
    program::print(&format!("unchanged: {}\n", ovsdb_util::text::line(why)))
}

/// Prints a value as JSON.
pub fn print_json(value: &impl Serialize) -> ExitCode {
    match serde_json::to_string_pretty(value) {
        Ok(json) => program::print(&(ovsdb_util::text::json(json) + "\n")),
        Err(error) => program::fail(&error.to_string(), ExitCode::FAILURE),
    }
}

/// Fits the screens to the terminal's present width. Without a terminal, `COLUMNS` may have one.
pub fn fit_screens() {
    let size = console::Term::stdout().size_checked();
    let columns = size.map(|(_, columns)| usize::from(columns)).or_else(|| {
        let variable = std::env::var("COLUMNS").ok()?;
        variable.trim().parse().ok().filter(|columns| *columns > 0)
    });
    ic_terminal::set_width(columns.unwrap_or(ic_terminal::WIDTH));
}

/// Returns whether texts on the standard output have colours.
pub fn has_colours() -> bool {
    let no_color = Environment::of_process().get("NO_COLOR").is_some();
    std::io::stdout().is_terminal() && !no_color
}
