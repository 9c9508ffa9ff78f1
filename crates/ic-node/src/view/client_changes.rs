//! Describes commits by clients other than `ovn-ic`: who changed what, and with which command line.
//!
//! All of this text comes from the client and ends up in the log, on the status page and at other members, so it is
//! escaped and truncated here.

use ic_observer::reports::clients::ClientChange;
use ic_view::format::counted;
use ic_view::view::{LocalAuthor, Timestamp};
use ovsdb_engine::{PastCommit, RowChange};
use ovsdb_net::peer::LOCAL_SOCKET;
use ovsdb_server::service::ClientSession;
use ovsdb_util::text::line;

/// Maximum length of a name, in characters. The middle of a longer one is left out.
const MAX_NAME: usize = 64;
/// Maximum length of a command line or of the description of the rows, in characters.
const MAX_TEXT: usize = 240;
/// Maximum number of deleted transit switches that a change names. Further ones are only counted.
const MAX_SWITCHES: usize = 16;
/// What OVN's tools write before their command line.
const TOOL_PREFIXES: [&str; 2] = ["ovs-ic_nbctl: ", "ovs-ic_sbctl: "];
/// Substrings that identify settings with secret values.
const SECRET_NAMES: [&str; 6] = [
    "passw",
    "passphrase",
    "secret",
    "token",
    "credential",
    "psk",
];

/// Describes what a session's commit changed.
pub fn describe(now: Timestamp, session: &ClientSession, commit: &PastCommit) -> ClientChange {
    let (mut parts, mut deleted_switches) = (Vec::new(), Vec::new());
    for verb in ["deleted", "inserted", "updated"] {
        for changes in &commit.changes.tables {
            let table = commit.changes.schema.table(changes.table);
            let name = |change: &RowChange| {
                let row = change.old.as_ref().or(change.new.as_ref())?;
                let name = row.get(table.find("name")?).atoms().first()?.as_str()?;
                Some(shortened(&line(name), MAX_NAME))
            };
            let rows = changes.rows.iter().filter(|it| verb_of(it) == verb);
            let first = rows.clone().next().and_then(name);
            match (rows.clone().count(), first) {
                (0, _) => {}
                (1, Some(name)) => parts.push(format!("{verb} {} {name}", table.name)),
                (count, _) => {
                    parts.push(format!(
                        "{verb} {} of {}",
                        counted(count, "row"),
                        table.name
                    ));
                }
            }
            if verb == "deleted" && &*table.name == "Transit_Switch" {
                deleted_switches.extend(rows.filter_map(name).take(MAX_SWITCHES));
            }
        }
    }
    let certificate = session.behavior.certificate.as_deref().unwrap_or_default();
    ClientChange {
        number: 0,
        time: now,
        host: session.host.clone(),
        author: local_author(
            &session.host,
            session.behavior.via.as_deref(),
            session.behavior.uid,
        ),
        certificate: shortened(&line(certificate), MAX_NAME),
        rows: shortened(&parts.join(", "), MAX_TEXT),
        command: command_line(session.behavior.comment_of(commit.sequence)),
        deleted_switches,
    }
}

/// Returns the author for a client at `host`. It has no node yet unless the follower `via` has handed it over.
pub fn local_author(host: &str, via: Option<&str>, uid: Option<u32>) -> LocalAuthor {
    let node = via.filter(|_| host == LOCAL_SOCKET).map(str::to_owned);
    LocalAuthor { node, uid }
}

fn verb_of(change: &RowChange) -> &'static str {
    match (&change.old, &change.new) {
        (_, None) => "deleted",
        (None, _) => "inserted",
        _ => "updated",
    }
}

/// Returns a comment as one short line without secrets.
fn command_line(comment: &str) -> String {
    let mut prefixes = TOOL_PREFIXES.iter();
    let command = prefixes.find_map(|prefix| comment.strip_prefix(prefix));
    let mut command = line(command.unwrap_or(comment)).into_owned();
    // Where a value ends depends on an unknown program's quoting, so hide everything after the name.
    let lower = command.to_ascii_lowercase();
    let value_after = |start: usize| {
        let end = start + lower[start..].find(['=', ':', ' '])?;
        let word = lower[..start].rsplit(' ').next().unwrap_or_default();
        // A space introduces a value only after a flag, not after the name of a switch or a file.
        (!lower[end..].starts_with(' ') || word.starts_with('-')).then_some(end + 1)
    };
    let names = SECRET_NAMES.iter().flat_map(|it| lower.match_indices(it));
    if let Some(value) = names.filter_map(|(start, _)| value_after(start)).min() {
        command.replace_range(value.., "(hidden)");
    }
    shortened(&command, MAX_TEXT)
}

/// Elides the middle of a text that is longer than `max` characters. In a command line, the middle holds the flags.
fn shortened(text: &str, max: usize) -> String {
    let length = text.chars().count();
    if length <= max {
        return text.to_owned();
    }
    let (head, tail) = (max / 4, max - max / 4 - 1);
    let (start, end) = (text.chars().take(head), text.chars().skip(length - tail));
    start.chain(['…']).chain(end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_has_no_secret_and_no_control_character() {
        for (comment, expected) in [
            (
                "ovs-ic_nbctl: ovn-ic-nbctl ts-del ts",
                "ovn-ic-nbctl ts-del ts",
            ),
            ("a\nb\u{1b}[2J\u{202e}", r"a\nb\u{1b}[2J\u{202e}"),
            (
                "set-ssl -----BEGIN PRIVATE KEY-----\nabc",
                "set-ssl (PEM text)",
            ),
            (
                "set T é \"ids:API_Token=a b\" c",
                "set T é \"ids:API_Token=(hidden)",
            ),
            ("tool --password a", "tool --password (hidden)"),
            (r#"{"secret":"a"}"#, r#"{"secret":(hidden)"#),
            (
                "-p /run/secrets/key ts-del token",
                "-p /run/secrets/key ts-del token",
            ),
        ] {
            assert_eq!(command_line(comment), expected);
        }
        let long = command_line(&format!("tool {} ts-del ts", "é".repeat(2000)));
        assert!(long.starts_with("tool ") && long.ends_with(" ts-del ts"));
        assert_eq!(long.chars().count(), MAX_TEXT);
    }
}
