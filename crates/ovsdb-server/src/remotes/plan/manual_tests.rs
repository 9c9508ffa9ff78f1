//! Compares the plan with each cell of the table in "Who can connect".

use std::collections::BTreeSet;

use super::*;

const MANUAL: &str = include_str!("../../../../../docs/user/reference/settings.md");
const A: &str = "10.0.0.1";
const B: &str = "10.0.0.2";
const MEMBER: &str = "10.0.0.9";
/// The value of `OVN_IC_DB_LISTEN` in the second column.
const LIST: [&str; 2] = ["10.0.0.3", MEMBER];
const ALL: [&str; 7] = [A, B, LIST[0], MEMBER, "127.0.0.1", "fd00::1", "::1"];

/// The address and the port of a client, and whether it uses TLS.
type Clients = BTreeSet<(&'static str, u16, bool)>;

/// Returns the lines of the table, each with its rows and its three cells.
fn table() -> Vec<Vec<&'static str>> {
    let lines = MANUAL.lines();
    let lines = lines.skip_while(|line| !line.starts_with("| Rows | Unset"));
    let lines = lines.skip(2).take_while(|line| line.starts_with('|'));
    let cells = |line: &'static str| line.trim_matches('|').split('|').map(str::trim).collect();
    lines.map(cells).collect()
}

/// Reads a cell. `column` is 1 for the first of the three.
fn promised(cell: &str, column: usize) -> Clients {
    let as_with = |rows: &str| {
        let line = table().into_iter().find(|line| line[0] == rows);
        promised(line.expect(rows)[column], column)
    };
    if cell == "no port" {
        return Clients::new();
    }
    if cell == "the protocol of the row that has the port; after a restart, TLS" {
        return as_with("`pssl:6645`");
    }
    let (mut clients, mut protocols) = (Clients::new(), &[][..]);
    for clause in cell.split(", and ") {
        if let Some(rows) = clause.strip_prefix("as with ") {
            clients.extend(as_with(rows));
            continue;
        }
        if clause == "as without rows" {
            clients.extend(as_with("none"));
            continue;
        }
        // A clause that names no protocol has that of the one before it.
        let mut place = clause;
        for (words, named) in [
            ("plaintext ", &[false][..]),
            ("TLS ", &[true]),
            ("both protocols ", &[false, true]),
            ("both ", &[false, true]),
        ] {
            if let Some(rest) = place.strip_prefix(words) {
                (place, protocols) = (rest, named);
            }
        }
        for (address, port) in sockets_at(place) {
            clients.extend(protocols.iter().map(|tls| (address, port, *tls)));
        }
    }
    clients
}

fn sockets_at(place: &str) -> Vec<(&'static str, u16)> {
    let at =
        |addresses: &[&'static str], port| Vec::from_iter(addresses.iter().map(|ip| (*ip, port)));
    let ipv4 = &ALL[..5];
    match place {
        "at all addresses" | "at all addresses, IPv6 included" => at(&ALL, 6645),
        "at the row's addresses" => at(ipv4, 6645),
        "at the list" | "on port 6645 at the list" => at(&LIST, 6645),
        "at the list and at A" => at(&[LIST[0], LIST[1], A], 6645),
        "at A" => at(&[A], 6645),
        "at B" => at(&[B], 6645),
        "at A, loopback and a member's own address" => at(&[A, "127.0.0.1", "::1", MEMBER], 6645),
        "at a member's own address if it is listed" => at(&[MEMBER], 6645),
        "on port 7645" => at(ipv4, 7645),
        "on both ports" => [at(&ALL, 6645), at(ipv4, 7645)].concat(),
        _ => panic!("unknown place: {place}"),
    }
}

fn served(rows: &str, listen: Listen, addresses: &[&str]) -> Clients {
    let ip = |text: &str| text.parse::<IpAddr>().expect(text);
    let rows = rows.trim_matches('`').replace('A', A).replace('B', B);
    let plan = PortPlan {
        port: 6645,
        listen,
        addresses: addresses.iter().copied().map(ip).collect(),
        member_addresses: vec![ip(MEMBER)],
        rows: Rows::parse(rows.split(' ')),
        ..PortPlan::default()
    };
    let plan = plan.after_start(|_| true);
    let mut clients = Clients::new();
    for address in ALL {
        for (port, tls) in [(6645, false), (6645, true), (7645, false), (7645, true)] {
            if plan.exclusion((ip(address), port).into(), tls).is_none() {
                clients.insert((address, port, tls));
            }
        }
    }
    clients
}

#[test]
fn plan_serves_exactly_the_clients_of_each_cell() {
    let columns = [
        (1, Listen::Unset, &["::"][..]),
        (2, Listen::List, &LIST),
        (3, Listen::Rows, &[]),
    ];
    let mut count = 0;
    for line in table() {
        for (column, listen, addresses) in columns {
            let (rows, cell) = (line[0], line[column]);
            let found = served(rows, listen, addresses);
            assert_eq!(found, promised(cell, column), "{rows}, {listen:?}: {cell}");
            count += 1;
        }
    }
    assert_eq!(count, 27);
}
