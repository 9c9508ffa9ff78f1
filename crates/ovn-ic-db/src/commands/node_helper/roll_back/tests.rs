use std::path::Path;
use std::time::{Duration, SystemTime};

use ic_settings::directories::host_data::{HostFile, HostFiles};
use ovsdb_testkit::{Line, check_directory};

use super::*;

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
        without_port: IcDatabase::BOTH
            .into_iter()
            .filter(|it| value("no-port=").is_some_and(|names| names.contains(it.short())))
            .collect(),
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
        let options = Options::parse(&format!("OVN_CTL_OPTS=\"{words}\"\n"));
        let found = may_open_port(IcDatabase::Northbound, &options, [target].into_iter());
        assert_eq!(found, expected, "{words} {target}");
    }
}
