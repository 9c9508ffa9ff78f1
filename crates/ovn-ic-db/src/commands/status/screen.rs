//! Formats the status for people.

use std::fmt::Write;

use super::interconnection::{self, Interconnection};
use super::table::{BAD, Cell, GOOD, HEADING, WARNING, write_table};
use super::units;
use crate::client::server_status::summary::{Load, Rates, ServerLine, Summary};
use ovsdb_raft::status::short_id;
use ovsdb_server::report::{ProblemReport, SessionReport};

/// Indentation of a database's tables.
const INDENT: usize = 2;

const SERVERS: [&str; 13] = [
    "SERVER",
    "ID",
    "ROLE",
    "STATE",
    "TERM",
    "LOG",
    "LAG",
    "LAST MSG",
    "CLIENTS",
    "FILE",
    "COMPACTED",
    "MEMORY",
    "PROGRAM",
];
const CLIENTS: [&str; 5] = ["CLIENT", "SINCE", "MONITORS", "BACKLOG", "AT"];

/// Returns the status of both databases and the interconnection as text with colours.
pub fn screen(summaries: &[Summary], interconnection: &Interconnection) -> String {
    let mut out = String::new();
    for summary in summaries {
        write_summary(&mut out, summary);
        out.push('\n');
    }
    interconnection::screen::write(&mut out, interconnection);
    out
}

fn write_summary(out: &mut String, summary: &Summary) {
    let mut facts = Vec::new();
    if let Some(version) = &summary.schema_version {
        facts.push(format!("schema {}", ovsdb_util::text::line(version)));
    }
    if let Some(cluster) = summary.cluster {
        facts.push(format!("cluster {}", short_id(cluster)));
    }
    if let Some(leader) = &summary.leader {
        facts.push(format!("leader {}", ovsdb_util::text::line(leader)));
    }
    let name = &summary.database;
    let _ = write!(out, "{HEADING}{name}{HEADING:#}");
    if !facts.is_empty() {
        let _ = write!(out, "  {}", facts.join(", "));
    }
    out.push('\n');
    let servers: Vec<Vec<Cell>> = summary.servers.iter().map(server).collect();
    write_table(out, INDENT, &SERVERS, &servers);
    let rows = summary.rows.iter().filter(|(_, count)| **count > 0);
    let rows: Vec<String> = rows
        .map(|(table, count)| format!("{} {count}", ovsdb_util::text::line(table)))
        .collect();
    if !rows.is_empty() {
        let _ = writeln!(out, "  {HEADING}rows:{HEADING:#} {}", rows.join(", "));
    }
    if let Some(load) = &summary.load {
        write_load(out, load);
    }
    for (at, problem) in &summary.problems {
        write_problem(out, at, problem);
    }
    write_clients(out, summary);
    for issue in &summary.issues {
        let issue = ovsdb_util::text::line(issue);
        let _ = writeln!(out, "  {WARNING}! {issue}{WARNING:#}");
    }
}

fn write_load(out: &mut String, load: &Load) {
    let rates = |of: fn(&Rates) -> u64| {
        let [transactions, changes] = [&load.transactions, &load.changes].map(of);
        [units::rate(transactions), units::rate(changes)]
    };
    let [transactions, changes] = rates(|rates| rates.ten_seconds);
    let [transactions_before, changes_before] = rates(|rates| rates.minute);
    let _ = writeln!(
        out,
        "  {HEADING}load:{HEADING:#} {transactions} transactions/s and {changes} changes/s in the \
         last 10 s, {transactions_before} and {changes_before} in the last minute"
    );
}

fn write_problem(out: &mut String, at: &str, problem: &ProblemReport) {
    let ProblemReport {
        level,
        message,
        age,
    } = problem;
    let [at, level, message] = [at, level, message].map(|text| ovsdb_util::text::line(text));
    let age = units::time(*age);
    let _ = writeln!(
        out,
        "  {HEADING}last {level}:{HEADING:#} {message} ({at}, {age} ago)"
    );
}

fn server(line: &ServerLine) -> Vec<Cell> {
    let number = |number: Option<u64>| number.map(|n| n.to_string()).unwrap_or_default();
    let role = match line.role.as_str() {
        "leader" | "standalone" if line.healthy => Cell::styled(&line.role, GOOD),
        _ => Cell::plain(&line.role),
    };
    let state = match (line.healthy, line.role.is_empty()) {
        (true, _) => Cell::plain(&line.state),
        (false, false) => Cell::styled(&line.state, WARNING),
        (false, true) => Cell::styled(&line.state, BAD),
    };
    let lag = match line.lag {
        Some(entries @ 1..) => Cell::styled(entries.to_string(), WARNING),
        none => Cell::plain(number(none)),
    };
    let log = line.log.map(|(first, last)| format!("{first}..{last}"));
    let remotes = [&line.remote].into_iter().chain(&line.aliases);
    let remotes: Vec<&str> = remotes.map(String::as_str).collect();
    vec![
        Cell::plain(remotes.join(", ")),
        Cell::plain(line.id.map(short_id).unwrap_or_default()),
        role,
        state,
        Cell::plain(number(line.term)),
        Cell::plain(log.unwrap_or_default()),
        lag,
        Cell::plain(line.last_message.map(units::time).unwrap_or_default()),
        Cell::plain(number(line.clients)),
        Cell::plain(line.file.map(units::bytes).unwrap_or_default()),
        Cell::plain(line.compacted.map(units::time).unwrap_or_default()),
        Cell::plain(line.memory.map(units::bytes).unwrap_or_default()),
        Cell::plain(&line.program),
    ]
}

/// Appends the clients. Those with the largest backlog come first.
fn write_clients(out: &mut String, summary: &Summary) {
    let mut clients: Vec<&(String, SessionReport)> = summary.clients.iter().collect();
    if clients.is_empty() {
        return;
    }
    clients.sort_by_key(|(_, session)| std::cmp::Reverse(session.backlog));
    let lines: Vec<Vec<Cell>> = clients
        .into_iter()
        .map(|(at, session)| client(at, session))
        .collect();
    write_table(out, INDENT, &CLIENTS, &lines);
    if summary.other_clients > 0 {
        let _ = writeln!(out, "  and {} more clients", summary.other_clients);
    }
}

fn client(at: &str, session: &SessionReport) -> Vec<Cell> {
    let monitors = match session.tables.as_slice() {
        [] => String::new(),
        few if few.len() <= 3 => few.join(", "),
        many => format!("{} tables", many.len()),
    };
    let backlog = match session.backlog {
        0 => Cell::plain("0"),
        backlog => Cell::styled(units::bytes(backlog), WARNING),
    };
    vec![
        Cell::plain(&session.peer),
        Cell::plain(units::time(session.connected)),
        Cell::plain(monitors),
        backlog,
        Cell::plain(at),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(remote: &str) -> ServerLine {
        ServerLine {
            remote: remote.to_owned(),
            ..ServerLine::default()
        }
    }

    #[test]
    fn screen_shows_servers_load_clients_and_issues() {
        let sessions = (0..22).map(|n: u64| SessionReport {
            peer: format!("tcp:c:{n}"),
            connected: 1000 * n,
            monitors: 1,
            tables: vec!["T".to_owned(); usize::try_from(n).unwrap_or(0)],
            backlog: if n == 21 { 5000 } else { 0 },
        });
        let summary = Summary {
            database: "D".to_owned(),
            served: true,
            cluster: Some(uuid::Uuid::from_u128(0xab << 112)),
            leader: Some("tcp:a:1".to_owned()),
            schema_version: Some("1.0.0".to_owned()),
            rows: [("T".to_owned(), 3), ("U".to_owned(), 0)].into(),
            load: Some(Load {
                transactions: Rates {
                    ten_seconds: 12_300,
                    minute: 8_140,
                },
                changes: Rates {
                    ten_seconds: 3_000,
                    minute: 20,
                },
            }),
            problems: vec![(
                "tcp:a:1".to_owned(),
                ProblemReport {
                    level: "error".to_owned(),
                    message: "no\tspace".to_owned(),
                    age: 180_000,
                },
            )],
            servers: vec![
                ServerLine {
                    role: "leader".to_owned(),
                    state: "cluster member".to_owned(),
                    healthy: true,
                    term: Some(2),
                    log: Some((2, 9)),
                    lag: Some(0),
                    compacted: Some(60_000),
                    ..line("tcp:a:1")
                },
                ServerLine {
                    state: "no answer within 5 s".to_owned(),
                    last_message: Some(4200),
                    ..line("tcp:b:1")
                },
            ],
            clients: sessions
                .map(|session| ("tcp:a:1".to_owned(), session))
                .collect(),
            other_clients: 3,
            issues: vec!["tcp:a:1: \u{7}waits".to_owned()],
        };
        let nothing = Interconnection::default();
        let shown = screen(&[summary.clone(), Summary::default()], &nothing);
        let plain = anstream::adapter::strip_str(&shown).to_string();
        let lines: Vec<&str> = plain.lines().collect();
        let beginning = [
            "D  schema 1.0.0, cluster 00ab, leader tcp:a:1",
            "  SERVER   ROLE    STATE                 TERM  LOG   LAG  LAST MSG  COMPACTED",
            "  tcp:a:1  leader  cluster member        2     2..9  0    -         60 s",
            "  tcp:b:1  -       no answer within 5 s  -     -     -    4.2 s     -",
            "  rows: T 3",
            "  load: 12 transactions/s and 3.0 changes/s in the last 10 s, 8.1 and <0.1 in the last minute",
            "  last error: no\\tspace (tcp:a:1, 3 min ago)",
            "  CLIENT    SINCE  MONITORS   BACKLOG  AT",
            "  tcp:c:21  21 s   21 tables  4.9 KiB  tcp:a:1",
            "  tcp:c:0   0.0 s  -          0        tcp:a:1",
            "  tcp:c:1   1.0 s  T          0        tcp:a:1",
        ];
        assert_eq!(lines[..11], beginning, "{plain}");
        assert_eq!(
            lines[30..32],
            ["  and 3 more clients", "  ! tcp:a:1: \\u{7}waits"],
            "{plain}"
        );
        // The second database is empty: a blank line, its empty name, and the interconnection follow.
        assert_eq!(
            lines[35..],
            [
                "",
                "Interconnection  0 zones, 0 gateways, 0 ports, 0 routes"
            ]
        );
    }
}
