//! The screen of `trace`.

use std::collections::BTreeSet;
use std::fmt::Write;

use ic_view::format::age;
use ic_view::text::{Text, text};
use ic_view::view::{Answer, Check, Subject, Trace, Way};
use unicode_width::UnicodeWidthStr;

use crate::findings::{write_command, write_tools_hint};
use crate::names::{name, sentence};
use crate::style::{BOLD, DIM, PLAIN, RED, YELLOW, paint};
use crate::width;
use crate::wrap::{wrap, write_item, write_paragraph};

/// Columns of the name of a link, with the spaces after it.
const KIND_COLUMNS: usize = 8;
/// Least number of columns for the text of a link. With fewer, the labels get lines of their own.
const MIN_ROOM: usize = 40;

/// Returns the screen of `trace`: the result, each link of each path, and what to do or what cannot be seen.
pub fn trace(trace: &Trace) -> String {
    let legs = trace.ways.iter().flat_map(|way| &way.legs);
    let zones = legs.flat_map(|leg| [&leg.from, &leg.to]);
    let zones = BTreeSet::from_iter(zones.chain([&trace.from, &trace.to]));
    let zones: Vec<Subject> = zones.into_iter().cloned().map(Subject::Zone).collect();
    let text = |text: &Text| sentence(text, &zones);

    let mut out = String::new();
    write_paragraph(&mut out, &text(&trace.text), BOLD);
    if !trace.routers.is_empty() {
        out.push('\n');
        for router in &trace.routers {
            let line = text!("{:name} {}: {}", router.switch, router.place(), router.text);
            write_item(&mut out, "  ", &text(&line));
        }
        if let Some(unlisted) = trace.unlisted_routers() {
            write_item(&mut out, "  ", &text(&unlisted));
        }
    }
    let rows: Vec<Row> = trace
        .ways
        .iter()
        .flat_map(|way| rows(trace, way, &text))
        .collect();
    if !rows.is_empty() {
        out.push('\n');
        let sign = match trace.answer {
            Answer::Unknown => paint("?", YELLOW),
            _ => paint("!", RED),
        };
        write_rows(&mut out, &rows, &sign);
    }
    let mut notes: Vec<String> = Vec::new();
    for note in trace
        .ways
        .iter()
        .flat_map(|way| &way.notes)
        .chain(&trace.notes)
        .map(text)
    {
        if !notes.contains(&note) {
            out.push_str(if notes.is_empty() { "\n" } else { "" });
            write_paragraph(&mut out, &note, PLAIN);
            notes.push(note);
        }
    }
    if !trace.remedy.is_empty() {
        out.push('\n');
        write_paragraph(&mut out, &text(&trace.remedy), PLAIN);
    }
    for command in &trace.commands {
        write_command(&mut out, 2, &command.at, &command.line);
    }
    write_tools_hint(&mut out, &trace.commands);
    write_checks(&mut out, &trace.checks);
    out
}

/// A link as it is shown.
struct Row {
    /// Empty unless a leg begins with it.
    label: String,
    kind: &'static str,
    is_missing: bool,
    /// Whether it is a tunnel that was measured as dead.
    is_dead: bool,
    text: String,
}

fn rows(trace: &Trace, way: &Way, text: &impl Fn(&Text) -> String) -> Vec<Row> {
    let mut rows = Vec::new();
    for (place, leg) in way.legs.iter().enumerate() {
        let mut label = way.leg_label(place).map_or_else(
            || "or".to_owned(),
            |(word, zone)| format!("{word} {}", name(zone)),
        );
        for link in &leg.links {
            let since = link
                .since
                .map(|since| format!(", for {}", age(trace.time, since)));
            rows.push(Row {
                label: std::mem::take(&mut label),
                kind: link.kind.name(),
                is_missing: link.is_missing,
                is_dead: leg.is_dead(link),
                text: text(&link.text) + &since.unwrap_or_default(),
            });
        }
    }
    if let Some(missing) = &way.missing {
        let label = rows.is_empty().then(|| format!("To {}", name(&way.to)));
        rows.push(Row {
            label: label.unwrap_or_default(),
            kind: "route",
            is_missing: true,
            is_dead: false,
            text: text(missing),
        });
    }
    rows
}

/// Appends the links. `sign` marks those that the rows lack.
fn write_rows(out: &mut String, rows: &[Row], sign: &str) {
    let labels = rows.iter().map(|row| row.label.width()).max().unwrap_or(0);
    let is_narrow = width() < labels + 3 + KIND_COLUMNS + MIN_ROOM;
    // The sign never begins a line, where it would look like a finding.
    let labels = if is_narrow { 1 } else { labels };
    let indent = labels + 3 + KIND_COLUMNS;
    for row in rows {
        let mut label = row.label.as_str();
        if is_narrow && !label.is_empty() {
            let _ = writeln!(out, "{}", paint(std::mem::take(&mut label), BOLD));
        }
        let sign = match (row.is_dead, row.is_missing) {
            (true, _) => &paint("!", RED),
            (_, true) => sign,
            _ => " ",
        };
        let lines = wrap(&row.text, width().saturating_sub(indent));
        let _ = writeln!(
            out,
            "{}{:gap$} {sign} {:KIND_COLUMNS$}{}",
            paint(label, BOLD),
            "",
            row.kind,
            lines.join(&format!("\n{:indent$}", "")),
            gap = labels - label.width(),
        );
    }
}

/// Appends commands, each with the question that it answers. Nothing if there are none.
pub fn write_checks(out: &mut String, checks: &[Check]) {
    if checks.is_empty() {
        return;
    }
    out.push('\n');
    write_paragraph(out, Check::INTRODUCTION, PLAIN);
    let cells = checks.iter().map(|check| {
        let [line, question] = [&check.line, &check.question].map(|it| ovsdb_util::text::line(it));
        (format!("{}$", name(&check.at)), line, question)
    });
    let cells: Vec<_> = cells.collect();
    let mut columns = [0; 3];
    for (at, line, question) in &cells {
        let own = [at.width() + 2, line.width() + 3, question.width()];
        columns = std::array::from_fn(|place| columns[place].max(own[place]));
    }
    let mut previous = None;
    for (check, (at, line, question)) in checks.iter().zip(&cells) {
        if 2 + columns.iter().sum::<usize>() > width() {
            if previous.replace(question) != Some(question) {
                write_item(out, "  ", question);
            }
            write_command(out, 4, &check.at, &check.line);
        } else {
            let (first, second) = (columns[0] - at.width(), columns[1] - line.width());
            let _ = writeln!(
                out,
                "  {}{:first$}{line}{:second$}{question}",
                paint(at, DIM),
                "",
                ""
            );
        }
    }
    if checks.iter().any(|it| !it.at.is_empty()) {
        write_paragraph(
            out,
            "Copy the ovn-ic-db binary to each host that lacks it.",
            DIM,
        );
    }
}
