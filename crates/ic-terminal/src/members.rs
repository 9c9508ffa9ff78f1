//! The screen of `cluster members`.

use std::cmp::Reverse;

use ic_view::format::{count, cut, duration, size};
use ic_view::view::{Database, Member, Role, View};

use crate::names::sentence;
use crate::status::{connected_members, has_quorum};
use crate::style::{BOLD, DIM};
use crate::table::{Cell, Table};
use crate::wrap::{write_item, write_paragraph};

/// Maximum width of a number. All that servers send are shorter.
const MAX_COLUMNS: usize = 12;

/// Returns the screen of `cluster members`: the quorum, and each member with both databases.
pub fn members(view: &View) -> String {
    let mut out = String::new();
    write_paragraph(&mut out, &quorum(&view.databases), BOLD);
    if view.members.is_empty() {
        return out;
    }
    let headings = [
        "MEMBER",
        "NORTHBOUND",
        "SOUTHBOUND",
        "LAG",
        "HEARD",
        "DISK FREE",
        "",
    ];
    out.push('\n');
    Table::of(&headings, view.members.iter().map(row)).write(&mut out);
    if let Some(note) = view.not_joined_note() {
        out.push('\n');
        write_item(&mut out, "", &sentence(&note, &[]));
    }
    out
}

/// Returns the sentence about the quorum. Where the databases differ, the worse one counts.
fn quorum(databases: &[Database]) -> String {
    if databases.iter().any(|database| database.removed) {
        return "This node was removed from its cluster.".to_owned();
    }
    let clustered = databases.iter().filter(|database| database.clustered);
    let rank = |it: &&Database| {
        (
            has_quorum(it),
            it.leader.is_some(),
            it.connected,
            Reverse(it.voters),
        )
    };
    let Some(worst) = clustered.min_by_key(rank) else {
        return "Standalone: this server is not a member of a cluster.".to_owned();
    };
    if worst.is_size_unknown {
        let is_served = databases.iter().all(|it| it.served);
        let state = if is_served {
            "The cluster has a quorum"
        } else {
            "No quorum"
        };
        return format!(
            "{state}. Only the queried servers are shown, as ovsdb-server does not list its members."
        );
    }
    let members = connected_members(worst);
    match (worst.voters, has_quorum(worst)) {
        (0, _) => "This server is waiting to join its cluster.".to_owned(),
        _ if worst.lacks_only_leader() => {
            format!("No leader: {members} answering, but no changes are possible.")
        }
        (_, true) if worst.has_no_margin() => {
            format!("Quorum: {members}. No further member may fail.")
        }
        (_, true) => format!("Quorum: {members}."),
        (voters, false) => format!("No quorum: {members}. {} are needed.", voters / 2 + 1),
    }
}

fn row(member: &Member) -> Vec<Cell> {
    let cell = |text: Option<String>| Cell::new(cut(text.as_deref().unwrap_or("-"), MAX_COLUMNS));
    let role = |role: Option<Role>| Cell::new(role.map_or("-", Role::name));
    vec![
        Cell::escaped(&member.host),
        role(member.northbound),
        role(member.southbound),
        cell(member.lag.map(count)),
        Cell::styled(member.last_message.map_or("-".to_owned(), duration), DIM),
        cell(member.disk_free.map(size)),
        Cell::escaped(&member.note),
    ]
}
