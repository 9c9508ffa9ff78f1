//! The sections of a report.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use ic_schemas::IcDatabase;
use ic_settings::startup::Setting;
use ic_terminal::{paragraph, plain};
use ic_view::view::{Event, View};
use ovsdb_util::text;

use super::facts::{Facts, Part};
use super::redaction::safe_lines;
use crate::commands::status::all_servers;

/// Maximum number of events. Earlier ones are left out.
const MAX_EVENTS: usize = 200;

/// Returns all sections with their headings, without colours, control characters and keys.
pub fn all(facts: &Facts) -> String {
    let doctor = |view: &View| ic_terminal::doctor(view, &[], true);
    let status = shown(&facts.view, ic_terminal::status) + &facts.failed_start;
    let servers = facts.summaries.each_ref().map(all_servers::screen);
    let sections = [
        ("Versions", versions(facts)),
        ("Settings", settings(facts)),
        ("Status", status),
        ("Findings", shown(&facts.view, doctor)),
        ("Members", shown(&facts.view, ic_terminal::members)),
        ("Servers", servers.join("\n")),
        ("Events", shown(&facts.events, |all| events(all))),
        ("Logs", logs(facts)),
    ];
    let mut out = String::new();
    for (heading, body) in sections {
        let _ = writeln!(out, "\n== {heading} ==\n");
        let body = plain(&body);
        out.extend(safe_lines(&body.lines().collect::<Vec<_>>()).map(|line| line + "\n"));
    }
    out
}

/// Returns the text of a part, or why it is missing.
fn shown<T>(part: &Part<T>, show: impl Fn(&T) -> String) -> String {
    match part {
        Ok(part) => show(part),
        Err(why) => paragraph(&format!("Missing: {}", text::line(why))),
    }
}

fn versions(facts: &Facts) -> String {
    let mut out = String::new();
    let mut row = |name: &str, value: &str| {
        let _ = writeln!(out, "{name:<18} {}", text::line(value));
    };
    let now = jiff::Timestamp::now();
    row("Time", &now.strftime("%F %T UTC").to_string());
    row(
        "This command",
        concat!("ovn-ic-db ", env!("PROGRAM_VERSION")),
    );
    let release = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let mut names = release
        .lines()
        .filter_map(|line| line.strip_prefix("PRETTY_NAME="));
    row(
        "Its system",
        names.next().unwrap_or("unknown").trim_matches('"'),
    );
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease");
    let kernel = kernel.as_deref().map_or("unknown", str::trim);
    row(
        "Its kernel",
        &format!("{kernel} {}", std::env::consts::ARCH),
    );
    for member in facts.view.iter().flat_map(|view| &view.members) {
        let program = Some(member.program.as_str()).filter(|it| !it.is_empty());
        let program = program.unwrap_or("unknown");
        row("Server", &format!("{}: {program}", member.host));
    }
    for (database, summary) in IcDatabase::BOTH.iter().zip(&facts.summaries) {
        let version = summary.schema_version.as_deref();
        let version = version.unwrap_or("unknown, as no server with data has answered");
        row(database.database(), &format!("schema {version}"));
    }
    out
}

fn settings(facts: &Facts) -> String {
    let mut parts = Vec::new();
    for (server, reply) in &facts.settings {
        let heading = format!(
            "Of the running server at {}:\n",
            text::line(&server.to_string())
        );
        let body = shown(reply, |reply| {
            let mut out = format!("  {}\n", text::line(&reply.program));
            out += &setting_lines(reply.settings.iter());
            for warning in &reply.warnings {
                let _ = writeln!(out, "  warning: {}", text::line(warning));
            }
            out
        });
        parts.push(heading + &body);
    }
    if facts.settings.iter().all(|(_, reply)| reply.is_err()) {
        let logs = facts.logs.iter().flatten();
        let logged = logs.filter_map(|(_, end)| end.as_ref().ok()?.settings.clone());
        let logged = logged.max();
        let logged =
            logged.ok_or("The logs cannot be read, or do not reach back to it.".to_owned());
        let logged = shown(&logged, |line| format!("  {line}\n"));
        parts.push(format!("Of the last startup, from the log:\n{logged}"));
        let given = facts.own_settings.iter().filter(|it| it.source.is_some());
        let own = Some(setting_lines(given)).filter(|lines| !lines.is_empty());
        let own = own.unwrap_or("  none is set\n".to_owned());
        parts.push(format!(
            "Of this command's environment and settings file, which may differ from the server's:\n{own}"
        ));
    }
    parts.join("\n")
}

/// Returns a line for each setting, first for those that are not defaults.
fn setting_lines<'a>(settings: impl Iterator<Item = &'a Setting>) -> String {
    let mut settings = Vec::from_iter(settings);
    settings.sort_by_key(|it| it.source.is_none());
    let line = |it: &Setting| {
        let source = match &it.source {
            None => "default",
            Some(name) if *name == it.name => "variable",
            Some(name) => name,
        };
        let line = format!("  {:<26} {source:<17} {}", it.name, it.value);
        text::line(line.trim_end()).into_owned() + "\n"
    };
    settings.into_iter().map(line).collect()
}

fn events(all: &[Event]) -> String {
    let skipped = all.len().saturating_sub(MAX_EVENTS);
    let last = ic_terminal::events(&all[skipped..]);
    match skipped {
        0 => last,
        _ => format!("The last {MAX_EVENTS} of {}:\n{last}", all.len()),
    }
}

fn logs(facts: &Facts) -> String {
    let heading = |path: &Path| format!("-- End of {} --\n", text::path(path));
    shown(&facts.logs, |logs| {
        let texts = logs.iter().map(|(path, end)| match end {
            Ok(end) => heading(path) + &end.lines.join("\n") + "\n",
            Err(why) => {
                let advice = "--log-dir names another directory";
                heading(path) + &format!("Missing: {}; {advice}.\n", text::line(why))
            }
        });
        texts.collect::<Vec<_>>().join("\n")
    })
}
