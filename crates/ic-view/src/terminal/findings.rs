//! Findings with what to do, and the commands that help.

use std::fmt::Write;

use unicode_width::UnicodeWidthStr;

use super::WIDTH;
use super::names::{name, sentence};
use super::style::{DIM, of_severity, paint};
use super::wrap::wrap;
use crate::format::age;
use crate::view::{Finding, Severity, Timestamp};

/// Least number of spaces between a finding and its severity.
const GAP: usize = 2;

/// Appends findings, each with what to do.
pub fn write_findings(out: &mut String, findings: &[&Finding], now: Timestamp, commands: bool) {
    let numbers = findings
        .iter()
        .map(|finding| finding.number.to_string().len());
    let width = numbers.max().unwrap_or(0);
    // "! 1  "
    let indent = 2 + width + 2;
    for finding in findings {
        write_what(out, finding, width, now);
        for line in wrap(
            &sentence(&finding.remedy, &finding.subjects),
            WIDTH - indent,
        ) {
            let _ = writeln!(out, "{:indent$}{line}", "");
        }
        let commands = finding.commands.iter().filter(|_| commands);
        for command in commands {
            // Commands are not wrapped, so that they can be copied.
            let at = match command.at.as_str() {
                "" => "$ ".to_owned(),
                at => format!("{}$ ", name(at)),
            };
            let line = ovsdb_util::text::line(&command.line);
            let _ = writeln!(out, "{:indent$}{}{line}", "", paint(&at, DIM));
        }
    }
}

/// Appends the lines that say what is wrong. The severity and the age stand at the end of the first one.
fn write_what(out: &mut String, finding: &Finding, width: usize, now: Timestamp) {
    let severity = match finding.severity {
        Severity::Critical => "critical",
        Severity::Warning => "warning",
    };
    let age = age(now, finding.since);
    let end = format!("{severity}, {age}").width();
    let indent = 2 + width + 2;
    let room = WIDTH.saturating_sub(indent + GAP + end);
    let style = of_severity(finding.severity);
    let lines = wrap(&sentence(&finding.what, &finding.subjects), room);
    for (index, line) in lines.iter().enumerate() {
        let _ = match index {
            0 => writeln!(
                out,
                "{} {:<width$}  {line}{:gap$}{}, {}",
                paint("!", style),
                finding.number,
                "",
                paint(severity, style),
                paint(&age, DIM),
                gap = room - line.width().min(room) + GAP
            ),
            _ => writeln!(out, "{:indent$}{line}", ""),
        };
    }
}
