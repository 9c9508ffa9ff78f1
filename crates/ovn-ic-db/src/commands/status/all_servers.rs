//! The section of `status --all` for one database: its servers, load, clients and issues.

use std::fmt::Write;

use ic_client::server_status::summary::{Load, Rates, ServerLine, Summary};
use ic_terminal::style::{BOLD, GREEN, PLAIN, RED, YELLOW};
use ic_terminal::table::{Cell, Table};
use ic_terminal::write_styled_item;
use ic_view::format::{duration, quantity, size, utc};
use ic_view::view::Role;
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
const CERTIFICATES: [&str; 4] = ["CLIENT", "EXPIRES", "ISSUER", "SUBJECT"];

/// Returns the status of a database as text with colours.
pub fn screen(summary: &Summary) -> String {
    let mut out = String::new();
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
    let label = format!("{name}{}", if facts.is_empty() { "" } else { "  " });
    write_styled_item(&mut out, (&label, BOLD), (&facts.join(", "), PLAIN));
    Table::of(&SERVERS, summary.servers.iter().map(server)).write_uncut(&mut out, INDENT);
    let rows = summary.rows.iter().filter(|(_, count)| **count > 0);
    let rows: Vec<String> = rows
        .map(|(table, count)| format!("{} {count}", ovsdb_util::text::line(table)))
        .collect();
    if !rows.is_empty() {
        write_fact(&mut out, "rows", &rows.join(", "));
    }
    if let Some(load) = &summary.load {
        write_load(&mut out, load);
    }
    for (at, status) in summary.statuses() {
        if let Some(problem) = &status.problem {
            write_problem(&mut out, at, problem);
        }
    }
    write_clients(&mut out, summary);
    for issue in &summary.issues {
        let issue = ovsdb_util::text::line(issue);
        write_styled_item(&mut out, ("  ! ", YELLOW), (&issue, YELLOW));
    }
    out
}

fn write_fact(out: &mut String, name: &str, text: &str) {
    write_styled_item(out, (&format!("  {name}: "), BOLD), (text, PLAIN));
}

fn write_load(out: &mut String, load: &Load) {
    let rates = |of: fn(&Rates) -> u64| {
        let [transactions, changes] = [&load.transactions, &load.changes].map(of);
        [transactions, changes].map(|thousandths| quantity(thousandths as f64 / 1000.0))
    };
    let [transactions, changes] = rates(|rates| rates.ten_seconds);
    let [transactions_before, changes_before] = rates(|rates| rates.minute);
    let text = format!(
        "{transactions} transactions/s and {changes} changes/s in the \
         last 10 s, {transactions_before} and {changes_before} in the last minute"
    );
    write_fact(out, "load", &text);
}

fn write_problem(out: &mut String, at: &str, problem: &ProblemReport) {
    let ProblemReport {
        level,
        message,
        age,
    } = problem;
    let [at, level, message] =
        [at, level.as_str(), message.as_str()].map(|text| ovsdb_util::text::line(text));
    let age = duration(*age);
    let text = format!("{message} ({at}, {age} ago)");
    write_fact(out, &format!("last {level}"), &text);
}

fn server(line: &ServerLine) -> Vec<Cell> {
    let number = |number: Option<u64>| number.map(|n| n.to_string()).unwrap_or_default();
    let role = match line.role {
        Some(role) if role.is_leading() && line.healthy => Cell::styled(role.name(), GREEN),
        role => Cell::new(role.map_or("", Role::name)),
    };
    let state = match (line.healthy, line.is_known()) {
        (true, _) => Cell::escaped(&line.state),
        (false, true) => Cell::escaped(&line.state).with_style(YELLOW),
        (false, false) => Cell::escaped(&line.state).with_style(RED),
    };
    let lag = match line.lag {
        Some(entries @ 1..) => Cell::styled(entries.to_string(), YELLOW),
        none => Cell::new(number(none)),
    };
    let status = line.status.as_ref();
    let file = status.and_then(|status| status.file.as_ref());
    let memory = status.and_then(|status| status.process.memory);
    let clients = status.map(|status| {
        status
            .sessions_left_out
            .saturating_add(status.sessions.len() as u64)
    });
    let log = line.log().map(|(first, last)| format!("{first}..{last}"));
    let remotes = [&line.remote].into_iter().chain(&line.aliases);
    let remotes: Vec<&str> = remotes.map(String::as_str).collect();
    vec![
        Cell::escaped(&remotes.join(", ")),
        Cell::new(line.id.map(short_id).unwrap_or_default()),
        role,
        state,
        Cell::new(number(line.member().map(|member| member.term))),
        Cell::new(log.unwrap_or_default()),
        lag,
        Cell::new(line.last_message.map(duration).unwrap_or_default()),
        Cell::new(number(clients)),
        Cell::new(file.map(|file| size(file.size)).unwrap_or_default()),
        Cell::new(
            file.and_then(|file| file.compacted)
                .map(duration)
                .unwrap_or_default(),
        ),
        Cell::new(memory.map(size).unwrap_or_default()),
        Cell::escaped(line.program()),
    ]
}

/// Appends the clients. Those with the largest backlog come first.
fn write_clients(out: &mut String, summary: &Summary) {
    let (mut clients, mut unlisted) = (Vec::new(), 0_u64);
    for (at, status) in summary.statuses() {
        clients.extend(status.sessions.iter().map(|session| (at, session)));
        unlisted = unlisted.saturating_add(status.sessions_left_out);
    }
    clients.sort_by_key(|(_, session)| std::cmp::Reverse(session.backlog));
    let lines = clients.iter().map(|(at, session)| client(at, session));
    Table::of(&CLIENTS, lines).write_uncut(out, INDENT);
    clients.retain(|(_, session)| session.peer.starts_with("ssl:"));
    if !clients.is_empty() {
        let lines = clients.iter().map(|(_, session)| certificate(session));
        Table::of(&CERTIFICATES, lines).write_uncut(out, INDENT);
    }
    if unlisted > 0 {
        let _ = writeln!(out, "  and {unlisted} more clients");
    }
}

fn client(at: &str, session: &SessionReport) -> Vec<Cell> {
    let monitors = match session.tables.as_slice() {
        [] => String::new(),
        few if few.len() <= 3 => few.join(", "),
        many => format!("{} tables", many.len()),
    };
    let backlog = match session.backlog {
        0 => Cell::new("0"),
        backlog => Cell::styled(size(backlog), YELLOW),
    };
    vec![
        Cell::escaped(&session.peer),
        Cell::new(duration(session.connected)),
        Cell::escaped(&monitors),
        backlog,
        Cell::escaped(at),
    ]
}

fn certificate(session: &SessionReport) -> Vec<Cell> {
    let [expires, issuer, subject]: [String; 3] = match &session.certificate {
        Some(it) => {
            let seconds = u64::try_from(it.not_after).unwrap_or(0);
            let day = utc(seconds.saturating_mul(1000)).date().to_string();
            [day, it.issuer.clone(), it.subject.clone()]
        }
        None => ["unknown"; 3].map(str::to_owned),
    };
    let texts: [&str; 4] = [&session.peer, &expires, &issuer, &subject];
    texts.map(Cell::escaped).into()
}

#[cfg(test)]
mod tests {
    use ic_client::server_status::examples::{member, report};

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
            server_address: None,
            certificate: None,
        });
        let mut status = report(1);
        status.member = Some(member(1, 9));
        status.sessions = sessions.collect();
        status.problem = Some(ProblemReport {
            level: "error".to_owned(),
            message: "no\tspace".to_owned(),
            age: 180_000,
        });
        status.file.as_mut().expect("a file").compacted = Some(60_000);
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
            servers: vec![
                ServerLine {
                    status: Some(status),
                    role: Some(Role::Leader),
                    state: "cluster member".to_owned(),
                    healthy: true,
                    lag: Some(0),
                    ..line("tcp:a:1")
                },
                ServerLine {
                    state: "no answer within 5 s".to_owned(),
                    last_message: Some(4200),
                    ..line("tcp:b:1")
                },
            ],
            issues: vec!["tcp:a:1: \u{7}waits".to_owned()],
        };
        let shown = screen(&summary);
        let plain = anstream::adapter::strip_str(&shown).to_string();
        let lines: Vec<&str> = plain.lines().collect();
        let beginning = [
            "D  schema 1.0.0, cluster 00ab, leader tcp:a:1",
            "  SERVER   ROLE    STATE                 TERM  LOG   LAG  LAST MSG  CLIENTS",
            "  tcp:a:1  leader  cluster member        7     2..9  0    -         24",
            "    FILE 70 B  COMPACTED 1 min  MEMORY 9 B  PROGRAM p 1",
            "  tcp:b:1  -       no answer within 5 s  -     -     -    4.2 s     -",
            "  rows: T 3",
            "  load: 12 transactions/s and 3 changes/s in the last 10 s, 8.1 and <0.1 in the",
            "        last minute",
            "  last error: no\\tspace (tcp:a:1, 3 min ago)",
            "  CLIENT    SINCE  MONITORS   BACKLOG  AT",
            "  tcp:c:21  21 s   21 tables  4.9 KiB  tcp:a:1",
            "  tcp:c:0   0.0 s  -          0        tcp:a:1",
            "  tcp:c:1   1.0 s  T          0        tcp:a:1",
        ];
        assert_eq!(lines[..13], beginning, "{plain}");
        assert_eq!(
            lines[32..],
            ["  and 2 more clients", "  ! tcp:a:1: \\u{7}waits"],
            "{plain}"
        );
    }
}
