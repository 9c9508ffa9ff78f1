//! Renders findings with their advice and commands.

use std::fmt::Write;

use ic_view::format::age;
use ic_view::view::{Command, Finding, Timestamp, View};
use unicode_width::UnicodeWidthStr;

use crate::names::{Names, name, sentence};
use crate::style::{DIM, YELLOW, of_severity, paint};
use crate::width;
use crate::wrap::{wrap, write_item, write_paragraph};

/// Least number of spaces between a finding and its severity.
const GAP: usize = 2;
/// Least number of columns beside the severity. With fewer, the severity gets a line of its own.
const MIN_ROOM: usize = 40;

/// Appends findings after an empty line, unless there are none.
pub fn write_findings(out: &mut String, findings: &[&Finding], view: &View, details: bool) {
    if !findings.is_empty() {
        out.push('\n');
        write_list(out, findings, view, details);
    }
}

/// Appends findings, each with what to do. With `details`, each also has its evidence, effect, commands and key.
fn write_list(out: &mut String, findings: &[&Finding], view: &View, details: bool) {
    let numbers = findings
        .iter()
        .map(|finding| finding.number.to_string().len());
    let digits = numbers.max().unwrap_or(0);
    // "! 1  "
    let indent = 2 + digits + 2;
    let names = Names::of(view);
    for finding in findings {
        write_what(out, finding, &names, digits, view.time);
        for (label, text) in [
            ("Evidence:", &finding.evidence),
            ("Effect:", &finding.effect),
        ] {
            if details && !text.is_empty() {
                let text = format!("{label} {}", names.sentence(text, &finding.subjects));
                write_item(out, &" ".repeat(indent), &text);
            }
        }
        // A gateway in the remedy keeps its whole name, which may have to be typed.
        let remedy = sentence(&finding.remedy, &finding.subjects);
        write_item(out, &" ".repeat(indent), &remedy);
        if !details {
            continue;
        }
        for command in &finding.commands {
            write_command(out, indent, &command.at, &command.line);
        }
        let key = format!("key: {}", ovsdb_util::text::line(&finding.key));
        let _ = writeln!(out, "{:indent$}{}", "", paint(&key, DIM));
    }
}

/// Appends pending findings after an empty line, as [`write_findings`] does. Nothing if there are none.
pub fn write_pending(out: &mut String, pending: &[&Finding], view: &View, details: bool) {
    if !pending.is_empty() {
        out.push('\n');
        write_paragraph(out, Finding::PENDING, DIM);
        write_list(out, pending, view, details);
    }
}

/// Appends where OVN's tools are, if a command for the nodes needs one. Unlike `ovn-ic-db`, they may not be on the host.
pub fn write_tools_hint<'a>(out: &mut String, commands: impl IntoIterator<Item = &'a Command>) {
    let tools: [&str; 3] = ["ovn-ic-nbctl ", "ovn-ic-sbctl ", "ovsdb-client "];
    let needs_tool = |command: &Command| tools.iter().any(|it| command.line.contains(it));
    if commands
        .into_iter()
        .any(|it| it.at.is_empty() && needs_tool(it))
    {
        let hint = "Run OVN's tools on a node: in the full image (docker exec -it ovn-ic-db bash), \
                          or after installing ovn-common.";
        write_paragraph(out, hint, DIM);
    }
}

/// Appends a command after where it is typed. It is not wrapped, so that it can be copied.
pub fn write_command(out: &mut String, indent: usize, at: &str, line: &str) {
    let at = format!("{}$ ", name(at));
    let line = ovsdb_util::text::line(line);
    let _ = writeln!(out, "{:indent$}{}{line}", "", paint(&at, DIM));
}

/// Appends the lines that say what is wrong, with the severity and the age.
fn write_what(out: &mut String, finding: &Finding, names: &Names, digits: usize, now: Timestamp) {
    let (sign, number, severity, style) = match finding.number {
        0 => ("?", String::new(), "pending", YELLOW),
        number => (
            "!",
            number.to_string(),
            finding.severity.name(),
            of_severity(finding.severity),
        ),
    };
    let age = age(now, finding.since);
    let start = format!("{} {number:<digits$}  ", paint(sign, style));
    let end = format!("{}, {}", paint(severity, style), paint(&age, DIM));
    write_headline(
        out,
        (&start, 2 + digits + 2),
        &names.sentence(&finding.what, &finding.subjects),
        (&end, format!("{severity}, {age}").width()),
    );
}

/// Appends a text between a start and an end, each with its number of columns. The end stands at the right of the first
/// line, or below the text in a narrow terminal.
pub fn write_headline(
    out: &mut String,
    (start, indent): (&str, usize),
    text: &str,
    (end, end_columns): (&str, usize),
) {
    let room = width().saturating_sub(indent + GAP + end_columns);
    let is_narrow = room < MIN_ROOM;
    let mut lines = wrap(text, if is_narrow { width() - indent } else { room });
    match lines.first_mut() {
        Some(first) if !is_narrow => {
            let gap = room.saturating_sub(first.width()) + GAP;
            let _ = write!(first, "{:gap$}{end}", "");
        }
        _ => lines.push(end.to_owned()),
    }
    let _ = writeln!(out, "{start}{}", lines.join(&format!("\n{:indent$}", "")));
}
