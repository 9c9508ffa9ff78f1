//! Tests whose input rows and expected results are both written as text.

mod issues;
mod listing;
mod pairs;
mod paths;
mod random_changes;
mod summaries;
mod tenants;

use std::fmt::Write;

use ic_rows::testing::rows::changes;
use ic_view::finding::{Issue, MAX_SENTENCES};
use ic_view::view::{Severity, Subject};

use crate::TraceRequest;
use crate::analysis::Analysis;

/// Returns contents with the given rows.
fn analysis(rows: &str) -> Analysis {
    let mut analysis = Analysis::default();
    analysis.apply(changes(rows));
    analysis
}

fn request<'a>(from: &'a str, to: &'a str, switch: Option<&'a str>) -> TraceRequest<'a> {
    TraceRequest {
        from,
        to,
        switch,
        ..TraceRequest::default()
    }
}

/// Returns the lines of a text without their common indentation.
fn unindent(text: &str) -> String {
    let lines = || text.lines().filter(|line| !line.trim().is_empty());
    let depth = |line: &str| line.len() - line.trim_start().len();
    let indentation = lines().map(depth).min().unwrap_or(0);
    lines().fold(String::new(), |text, line| {
        text + &line[indentation..] + "\n"
    })
}

/// Returns all that an issue says.
fn describe(issue: &Issue) -> String {
    let remedy = &issue.remedy;
    assert!(remedy.sentences() <= MAX_SENTENCES, "too long: {remedy}");
    let mut text = String::new();
    let severity = match issue.severity {
        Severity::Critical => "critical",
        Severity::Warning => "warning",
    };
    let _ = writeln!(text, "{} ({severity}): {}", issue.key, issue.what);
    let texts = [&issue.remedy, &issue.effect, &issue.evidence];
    for more in texts.into_iter().filter(|text| !text.is_empty()) {
        let _ = writeln!(text, "  {more}");
    }
    for command in &issue.commands {
        let _ = writeln!(text, "  {}$ {}", command.at, command.line);
    }
    let subjects = issue.subjects.iter().map(|subject| match subject {
        Subject::Zone(name) | Subject::Switch(name) | Subject::Member(name) => name.clone(),
        Subject::Subnet { zone, network } => format!("{zone} {network}"),
        Subject::Port { zone, switch } => format!("{zone} {switch}"),
    });
    let subjects: Vec<String> = subjects.collect();
    let _ = writeln!(text, "  about {}", subjects.join(", "));
    text
}
