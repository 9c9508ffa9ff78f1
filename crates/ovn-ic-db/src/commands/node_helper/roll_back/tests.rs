use std::path::Path;
use std::time::{Duration, SystemTime};

use ic_settings::directories::host_data::{HostFile, HostFiles};
use ovsdb_testkit::{Line, check_directory};

use super::ports::{Lack, lack};
use super::*;
use crate::commands::node_helper::migration::access::Keys;

/// Reads a word such as `/etc/ovn/nb@5`, which is a file with its date. With `#1`, files are links to each other.
fn file(position: usize, word: &str) -> Option<HostFile> {
    let (path, rest) = word.split_once('@')?;
    let (date, inode) = rest.split_once('#').unwrap_or((rest, ""));
    let path = path
        .replace("/nb", "/ovn_ic_nb_db.db")
        .replace("/sb", "/ovn_ic_sb_db.db");
    Some(HostFile {
        path: path.into(),
        modified: SystemTime::UNIX_EPOCH + Duration::from_secs(date.parse().ok()?),
        id: inode.parse().map_or((0, position as u64), |it| (1, it)),
    })
}

/// A line has the script's facts, and after `|` the files and what they show.
pub fn plan(line: Line<'_>) -> Result<Vec<String>> {
    let (facts, rest) = line.0.split_once('|').expect(line.0);
    let words = rest.split_whitespace();
    let value = |name: &str| words.clone().find_map(|it| it.strip_prefix(name));
    let files = words
        .clone()
        .enumerate()
        .filter_map(|(at, it)| file(at, it));
    let directory = Path::new(value("directory=").unwrap_or("/etc/ovn"));
    let lacks = [
        ("no-port=", Lack::Port),
        ("no-keys=", Lack::Keys("COMMAND".to_owned())),
    ];
    let lack_of = |database: IcDatabase| {
        let is_named = |word| value(word).is_some_and(|names| names.contains(database.short()));
        let (_, lack) = lacks.iter().find(|(word, _)| is_named(word))?;
        Some((database, lack.clone()))
    };
    let node = Node {
        services: Services::parse(facts)?,
        databases: Databases {
            damage: value("damaged=").map(|it| (it.into(), "record 1: wrong checksum".to_owned())),
            tls_address: value("raft=").map(str::to_owned),
            is_guard_enforcing: line.has("enforcing"),
            refuses_plaintext: line.has("tls-only"),
            has_started_empty: line.has("started-empty"),
            loss: value("lost=").map(|names| node::Loss {
                switches: names.split_terminator(',').map(str::to_owned).collect(),
                is_served: line.has("served"),
            }),
            misfits: value("misfits=").map(|count| Misfits {
                database: IcDatabase::Southbound,
                copy: directory.join("ovn_ic_sb_db.db.backup1.1.1-1"),
                rows: Vec::from_iter(
                    (0..count.parse().expect(count)).map(|it: u8| format!("Route {it}")),
                ),
            }),
        },
        files: HostFiles::new(directory, files.collect()),
        names_default: line.has("names-default"),
        has_record: line.has("record"),
        old_files: [None, value("option=").map(PathBuf::from)],
        old_directory: value("OVN_DBDIR=").map(PathBuf::from),
        lacks: IcDatabase::BOTH.into_iter().filter_map(lack_of).collect(),
        has_unread_options: line.has("unread-options"),
    };
    Ok(node.plan()?.iter().map(ToString::to_string).collect())
}

#[test]
fn scripts() {
    check_directory("testdata/roll_back", |line| {
        plan(line).unwrap_or_else(|error| {
            format!("refused: {error}")
                .lines()
                .map(str::to_owned)
                .collect()
        })
    });
}

#[test]
fn port_comes_from_an_option_or_a_row() {
    for (words, target, expected) in [
        ("", "punix:a", false),
        ("", "tcp:10.0.0.1:6645", false),
        ("", "pssl:6645", true),
        ("--db-ic-nb-use-remote-in-db=no", "ptcp:6645", false),
        ("--db-ic-nb-create-insecure-remote=yes", "", true),
        ("--db-ic-sb-create-insecure-remote=yes", "", false),
        ("--db-ic-nb-addr=10.0.0.1", "", false),
        ("--db-ic-nb-config-file=/etc/a", "", true),
    ] {
        let found = northbound_lack(words, target, &Keys::default()) != Some(Lack::Port);
        assert_eq!(found, expected, "{words} {target}");
    }
}

fn northbound_lack(words: &str, targets: &str, ssl_row: &Keys) -> Option<Lack> {
    let options = Options::parse(&format!("OVN_CTL_OPTS=\"{words}\"\n"));
    let targets = Vec::from_iter(targets.split(' '));
    lack(IcDatabase::Northbound, &options, &targets, ssl_row, None)
}

#[test]
fn tls_rows_need_keys_unless_a_plain_port_is_certain() {
    let key = "--ovn-ic-nb-db-ssl-key=/k";
    let all = format!("{key} --ovn-ic-nb-db-ssl-cert=/c --ovn-ic-nb-db-ssl-ca-cert=/a");
    let insecure = "--db-ic-nb-create-insecure-remote=yes";
    let none = ["", "", ""];
    for (words, targets, row, expected) in [
        ("", "pssl:6645", none, Some("ptcp:6645")),
        ("", "pssl:7645:10.0.0.1", none, Some("ptcp:7645:10.0.0.1")),
        ("", "pssl:6645", ["/k", "/c", "/a"], None),
        (&all, "pssl:6645", none, None),
        (key, "pssl:6645", none, Some("ptcp:6645")),
        (key, "pssl:6645", ["", "/c", "/a"], None),
        ("", "pssl:6645 ptcp:6645", none, Some("ptcp:6645")),
        ("", "pssl:7645 ptcp:6645", none, None),
        (
            "",
            "pssl:1 ptcp:2:127.0.0.1",
            none,
            Some("ptcp:1 ptcp:2:127.0.0.1"),
        ),
        (insecure, "pssl:6645", none, Some("ptcp:6645")),
        (insecure, "pssl:7645", none, None),
    ] {
        let [key, certificate, ca] = row.map(str::to_owned);
        let found = northbound_lack(
            words,
            targets,
            &Keys {
                key,
                certificate,
                ca,
            },
        );
        let command = |rows| format!("ovn-ic-nbctl --no-leader-only set-connection {rows}");
        assert_eq!(
            found,
            expected.map(command).map(Lack::Keys),
            "{words} {targets}"
        );
    }
}
