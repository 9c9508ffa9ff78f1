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
fn plan(line: Line<'_>) -> Result<Vec<String>> {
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
            hold: value("key=").map(|kind| node::Hold {
                is_of_backup: kind == "backup",
                has_held_zones: line.has("held"),
                missing_switch: value("missing=").map(str::to_owned),
            }),
        },
        files: HostFiles::new(directory, files.collect()),
        old_files: [None, value("option=").map(PathBuf::from)],
        old_directory: value("OVN_DBDIR=").map(PathBuf::from),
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
