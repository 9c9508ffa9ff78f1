//! The table of results, as plain text or as Markdown.

use crate::contender::Role;
use crate::figure::{Figure, Figures, Measurement, Ratio};

const HEADINGS: [&str; 12] = [
    "",
    "unit",
    "ovsdb-server",
    "ovn-ic-db",
    "ratio",
    "of single rounds",
    "p50",
    "p99",
    "longest",
    "server CPU",
    "longest ratio",
    "CPU ratio",
];

/// Share of a CPU from which on the load generator may limit the rate, not the server.
const GENERATOR_BOUND: f64 = 0.9;

/// Returns the table of all figures. In columns with two values, the first is of `ovsdb-server` and the second of
/// ovn-ic-db. "longest" is the longest time from request to reply in all rounds.
pub fn render(figures: &Figures, markdown: bool, name_of: &dyn Fn(Role) -> &'static str) -> String {
    let names = [Role::OvsdbServer, Role::OvnIcDb].map(name_of);
    let mut headings = HEADINGS;
    headings[2..4].copy_from_slice(&names);
    let mut lines = vec![headings.map(str::to_owned).to_vec()];
    let mut remarks = Vec::new();
    for figure in figures.iter() {
        for ovn_ic_db in [Role::OvnIcDb, Role::OvnIcDbDurable] {
            if figure.rounds.contains_key(&ovn_ic_db) {
                lines.push(line(figure, ovn_ic_db));
                remarks.extend(remark(figure, ovn_ic_db, names));
            }
        }
    }
    let mut text = if markdown {
        as_markdown(&lines)
    } else {
        as_text(&lines)
    };
    for remark in remarks {
        text.push_str(&format!("\n{}{remark}", if markdown { "- " } else { "" }));
    }
    text
}

fn name(figure: &Figure, ovn_ic_db: Role) -> String {
    match ovn_ic_db {
        Role::OvnIcDbDurable => {
            format!("{} (ovn-ic-db with --durable=always)", figure.meaning.name)
        }
        _ => figure.meaning.name.clone(),
    }
}

fn line(figure: &Figure, ovn_ic_db: Role) -> Vec<String> {
    let value = |role| {
        figure
            .median(role, |measurement| Some(measurement.value))
            .map_or("-".into(), number)
    };
    let (ratio, spread) = match figure.ratio(ovn_ic_db) {
        Some(Ratio { value, low, high }) => {
            (format!("{value:.2}"), format!("{low:.2} to {high:.2}"))
        }
        None => ("-".into(), "-".into()),
    };
    let both = |of: &dyn Fn(Role) -> Option<f64>| match (of(Role::OvsdbServer), of(ovn_ic_db)) {
        (Some(theirs), Some(mine)) => format!("{} / {}", seconds(theirs), seconds(mine)),
        _ => String::new(),
    };
    let pair = |of: &dyn Fn(&Measurement) -> Option<f64>| both(&|role| figure.median(role, of));
    let longest = |measurement: &Measurement| measurement.longest.map(|time| time.as_secs_f64());
    let cost_ratio = |cost: &dyn Fn(&Measurement) -> Option<f64>| {
        let ratio = figure.cost_ratio(ovn_ic_db, cost);
        ratio.map_or(String::new(), |ratio| format!("{ratio:.2}"))
    };
    vec![
        name(figure, ovn_ic_db),
        figure.meaning.unit.to_owned(),
        value(Role::OvsdbServer),
        value(ovn_ic_db),
        ratio,
        spread,
        pair(&|measurement| measurement.p50.map(|time| time.as_secs_f64())),
        pair(&|measurement| measurement.p99.map(|time| time.as_secs_f64())),
        both(&|role| figure.greatest(role, longest)),
        pair(&|measurement| measurement.server_time),
        cost_ratio(&longest),
        cost_ratio(&|measurement| measurement.server_time),
    ]
}

fn remark(figure: &Figure, ovn_ic_db: Role, names: [&str; 2]) -> Vec<String> {
    let mut remarks = Vec::new();
    if !figure.turns.is_empty() {
        remarks.push(format!(
            "{}: the ratio is the median of {} turns, followed by their quartiles.",
            name(figure, ovn_ic_db),
            figure.turns.len()
        ));
    }
    for (role, program) in [Role::OvsdbServer, ovn_ic_db].into_iter().zip(names) {
        let generator = figure
            .median(role, |measurement| Some(measurement.generator))
            .unwrap_or(0.0);
        if generator >= GENERATOR_BOUND {
            let percent = generator * 100.0;
            remarks.push(format!(
                "{}: with {program} the load generator used {percent:.0} % of a CPU; the server may be faster than this.",
                name(figure, ovn_ic_db)
            ));
        }
        let rounds = figure.rounds.get(&role).map_or(&[][..], Vec::as_slice);
        for (round, measurement) in (1..).zip(rounds) {
            if let Some(text) = &measurement.remark {
                let name = name(figure, ovn_ic_db);
                remarks.push(format!("{name}: {program}, round {round}: {text}."));
            }
        }
        let lost: u64 = rounds.iter().map(|measurement| measurement.lost).sum();
        if lost > 0 {
            remarks.push(format!(
                "{}: {program} closed {lost} connections.",
                name(figure, ovn_ic_db)
            ));
        }
    }
    remarks
}

fn as_markdown(lines: &[Vec<String>]) -> String {
    let mut text = String::new();
    for (number, cells) in lines.iter().enumerate() {
        text.push_str(&format!("| {} |\n", cells.join(" | ")));
        if number == 0 {
            text.push_str("|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n");
        }
    }
    text
}

fn as_text(lines: &[Vec<String>]) -> String {
    let widths: Vec<usize> = (0..HEADINGS.len())
        .map(|column| {
            lines
                .iter()
                .map(|cells| cells[column].chars().count())
                .max()
                .unwrap_or(0)
        })
        .collect();
    let mut text = String::new();
    for cells in lines {
        for (column, (cell, width)) in cells.iter().zip(&widths).enumerate() {
            if column < 2 {
                text.push_str(&format!("{cell:<width$}  "));
            } else {
                text.push_str(&format!("{cell:>width$}  "));
            }
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
    }
    text
}

/// Formats a value with at least three significant digits.
fn number(value: f64) -> String {
    match value {
        f64::INFINITY => "unfinished".into(),
        _ if value >= 100.0 => format!("{value:.0}"),
        _ if value >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.3}"),
    }
}

/// Formats a time in a suitable unit.
fn seconds(value: f64) -> String {
    match value {
        _ if value >= 1.0 => format!("{value:.2} s"),
        _ if value >= 1e-3 => format!("{:.1} ms", value * 1e3),
        _ => format!("{:.1} µs", value * 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figure::Meaning;

    #[test]
    fn row_has_both_values_and_their_ratio() {
        let mut figures = Figures::default();
        let meaning = Meaning {
            name: "update 1x1".into(),
            unit: "txn/s",
            more_is_better: true,
        };
        figures.add(
            Role::OvsdbServer,
            meaning.clone(),
            Measurement::new(1000.0).lost(2),
        );
        figures.add(
            Role::OvnIcDb,
            meaning.clone(),
            Measurement::new(2500.0).generator(0.95),
        );
        let text = render(&figures, true, &Role::name);
        assert!(
            text.contains("| update 1x1 | txn/s | 1000 | 2500 | 2.50 | 2.50 to 2.50 |"),
            "{text}"
        );
        assert!(
            text.contains("with ovn-ic-db the load generator used 95 % of a CPU"),
            "{text}"
        );
        assert!(text.contains("ovsdb-server closed 2 connections"), "{text}");
        assert!(render(&figures, false, &Role::name).lines().count() > 2);
    }

    #[test]
    fn unfinished_server_has_neither_value_nor_ratio() {
        let mut figures = Figures::default();
        let meaning = Meaning {
            name: "cold start".into(),
            unit: "s",
            more_is_better: false,
        };
        let late = Measurement::unfinished().remark("too late");
        figures.add(Role::OvsdbServer, meaning.clone(), late);
        figures.add(Role::OvnIcDb, meaning, Measurement::new(12.0));
        let text = render(&figures, true, &Role::name);
        assert!(
            text.contains("| cold start | s | unfinished | 12.0 | - | - |"),
            "{text}"
        );
        assert!(text.contains("ovsdb-server, round 1: too late."), "{text}");
    }
}
