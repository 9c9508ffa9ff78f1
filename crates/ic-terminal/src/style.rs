//! Text styles. They use the terminal's own palette, so that they suit both light and dark backgrounds.

use anstyle::{AnsiColor, Style};
use ic_view::view::Severity;

/// The first line of a screen.
pub const BOLD: Style = Style::new().bold();
/// Headings of columns, ages, and where a command is typed.
pub const DIM: Style = Style::new().dimmed();
/// What does not work.
pub const RED: Style = AnsiColor::Red.on_default();
/// What needs attention.
pub const YELLOW: Style = AnsiColor::Yellow.on_default();
/// A healthy leader or standalone server.
pub const GREEN: Style = AnsiColor::Green.on_default();
/// All other text.
pub const PLAIN: Style = Style::new();

/// Returns the colour of a finding's sign and severity.
pub fn of_severity(severity: Severity) -> Style {
    match severity {
        Severity::Critical => RED,
        Severity::Warning => YELLOW,
    }
}

/// Returns a text with a style. An empty text has none.
pub fn paint(text: &str, style: Style) -> String {
    match text {
        "" => String::new(),
        text => format!("{style}{text}{style:#}"),
    }
}
