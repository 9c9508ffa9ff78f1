//! Tests of `ovn-ic-db check` on valid and damaged files, standalone and clustered.

use std::fs;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use test_harness::cli::Cli;
use test_harness::node::{Node, clustered_database, old_database, record};
use test_harness::text::utf8;

/// Checks files. Returns the exit status and the output.
fn check(files: &[&Path]) -> Result<(i32, String)> {
    let files = files
        .iter()
        .map(|file| utf8(file))
        .collect::<Result<Vec<_>>>()?;
    Ok(Cli::new().output("check", &files)?.merged())
}

#[test]
fn directory_needs_both_databases() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let operation = r#"{"op":"insert","table":"Availability_Zone","row":{"name":"z"}}"#;
    let southbound = directory.path().join("ovn_ic_sb_db.db");
    old_database(&southbound, "sb", operation)?;
    let (status, said) = check(&[directory.path()])?;
    ensure!(
        status == 2 && said.contains("lacks ovn_ic_nb_db.db"),
        "{said}"
    );
    ensure!(check(&[&southbound])?.0 == 0);
    let operation = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts"}}"#;
    old_database(&directory.path().join("ovn_ic_nb_db.db"), "nb", operation)?;
    ensure!(check(&[directory.path()])?.0 == 0);
    Ok(())
}

const ONE: &str = "00000000-0000-4000-8000-000000000001";
const TWO: &str = "00000000-0000-4000-8000-000000000002";

#[test]
fn first_error_of_standalone_file_has_its_location() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("f.db");
    let operation = r#"{"op":"insert","table":"Availability_Zone","row":{"name":"z"}}"#;
    old_database(&file, "sb", operation)?;
    let good = fs::read(&file)?;
    let end = good.len();
    let second = good.windows(6).rposition(|part| part == b"OVSDB ");
    let second = second.context("a second record")?;
    let with = |json: &str| [good.as_slice(), record("JSON", json).as_bytes()].concat();
    let zone = |uuid: &str, name: &str| {
        format!(r#"{{"Availability_Zone":{{"{uuid}":{{"name":"{name}"}}}}}}"#)
    };
    let mut flipped = with(&zone(ONE, "y"));
    flipped[second + 80] ^= 1;
    let torn = with(&zone(ONE, "y"));
    let torn = &torn[..torn.len() - 3];
    let mut last_flipped = with(&zone(ONE, "y"));
    let last = last_flipped.len() - 5;
    last_flipped[last] ^= 1;
    let cut = format!("bytes, from offset {end}: ");
    let dangling =
        format!(r#"{{"Gateway":{{"{ONE}":{{"name":"g","availability_zone":["uuid","{TWO}"]}}}}}}"#);
    let enumerated = format!(r#"{{"Encap":{{"{ONE}":{{"type":"nonsense","ip":"x"}}}}}}"#);
    let third = format!("error: record 2, at offset {end}: ");
    let at_second = format!("error: record 1, at offset {second}: ");
    for (bytes, code, words) in [
        (good.as_slice(), 0, vec!["1 rows"]),
        (
            torn,
            1,
            vec![&cut, "before that: standalone", "1 rows", "use another one"],
        ),
        (&last_flipped, 1, vec![&cut, "SHA-1", "1 rows"]),
        (
            &flipped,
            1,
            vec![&at_second, "SHA-1", "an intact record follows"],
        ),
        (&with("{"), 1, vec![&third]),
        (&with("[]"), 1, vec![&third, "object expected"]),
        (&with(r#"{"No":{}}"#), 1, vec![&third, "No table named No"]),
        (
            &with(&zone(ONE, "z")),
            1,
            vec![&third, "identical values", "index"],
        ),
        (
            &with(&dangling),
            1,
            vec![&third, "references nonexistent row"],
        ),
        (
            &with(&enumerated),
            1,
            vec![&third, "(constraint violation)"],
        ),
        (&good[..30], 1, vec!["error: record 0, at offset 0: "]),
        (b"", 1, vec!["error: the file is empty"]),
        (b"hello", 1, vec!["error: not an OVSDB file"]),
    ] {
        fs::write(&file, bytes)?;
        let (status, said) = check(&[&file])?;
        ensure!(status == code, "{words:?}: {status:?} {said}");
        for word in words {
            ensure!(said.contains(word), "{word}: {said}");
        }
    }
    let (status, said) = check(&[&directory.path().join("none"), &file])?;
    ensure!(status == 2, "{said}");
    ensure!(
        said.contains("No such file") && said.contains("not an OVSDB"),
        "{said}"
    );
    let (status, said) = check(&[])?;
    ensure!(status == 2, "{said}");
    Ok(())
}

/// The server may be writing the record.
#[test]
fn incomplete_record_is_a_warning_while_file_is_locked() -> Result<()> {
    let mut program = Node::started()?;
    let file = program.database("nb")?;
    let torn = record("JSON", "{}");
    let mut written = fs::File::options().append(true).open(&file)?;
    written.write_all(&torn.as_bytes()[..torn.len() - 2])?;
    let (code, said) = check(&[&file])?;
    ensure!(code == 0, "{said}");
    let pid = program.pid().context("it runs")?;
    for words in [
        ": ok: standalone OVN_IC_Northbound",
        ": warning: the last ",
        &format!("process {pid} uses the file and may be writing"),
    ] {
        ensure!(said.contains(words), "{words}: {said}");
    }
    program.signal(Signal::KILL)?;
    program.end()?;
    let (code, said) = check(&[&file])?;
    ensure!(code == 1, "{said}");
    ensure!(said.contains(": error: the last "), "{said}");
    Ok(())
}

#[test]
fn failed_output_is_an_error() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("f.db");
    old_database(&file, "sb", r#"{"op":"comment","comment":"x"}"#)?;
    let cli = Cli::new().at(directory.path());
    cli.expect(
        "check f.db >/dev/full",
        1,
        "cannot write the output: No space",
    )?;
    // Without a server, the command fails anyway. The error is printed once.
    let said = cli.expect("status --format=json >/dev/full", 1, "")?;
    ensure!(said.matches("cannot write").count() == 1, "{said}");
    // A closed pipe is no error: its reader did not want more output.
    cli.expect("check f.db | true; ovn-ic-db check f.db >/dev/null", 0, "")?;
    Ok(())
}

#[test]
fn first_error_of_clustered_file_has_its_location() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("f.db");
    clustered_database(&file, "nb", "tcp:127.0.0.1:1")?;
    let good = fs::read(&file)?;
    let end = good.len();
    let entry = |index: u64, row: &str| {
        format!(
            r#"{{"term":1,"index":{index},"eid":"{ONE}","data":[null,{{"Transit_Switch":{row}}}]}}"#
        )
    };
    let (ts, twice) = (
        format!(r#"{{"{ONE}":{{"name":"a"}}}}"#),
        format!(r#"{{"{TWO}":{{"name":"a"}}}}"#),
    );
    let committed = r#"{"commit_index":2}"#.to_owned();
    for (records, number, words) in [
        (vec![entry(2, &ts), committed.clone()], None, "1 rows"),
        // Entries that are not committed may be replaced, and are not applied.
        (
            vec![entry(2, &ts), entry(3, &twice), entry(2, "{}")],
            None,
            "0 rows",
        ),
        (
            vec![entry(2, &ts), entry(3, &twice)],
            Some(2),
            "the transaction of index 3 fails",
        ),
        (vec![entry(3, &ts)], Some(1), "does not follow"),
        (
            vec![entry(2, &ts), committed.clone(), entry(2, &twice)],
            Some(3),
            "attempts to replace",
        ),
        (
            vec![r#"{"commit_index":9}"#.to_owned()],
            Some(1),
            "advances commit index",
        ),
        (
            vec![
                format!(r#"{{"term":5,"vote":"{ONE}"}}"#),
                format!(r#"{{"term":5,"vote":"{TWO}"}}"#),
            ],
            Some(2),
            "votes for",
        ),
        (
            vec![r#"{"nonsense":1,"term":1}"#.to_owned()],
            Some(1),
            "nonsense",
        ),
    ] {
        let mut bytes = good.clone();
        let mut offset = end;
        for (place, json) in (1..).zip(&records) {
            if number == Some(place) {
                offset = bytes.len();
            }
            bytes.extend_from_slice(record("CLUSTER", json).as_bytes());
        }
        fs::write(&file, bytes)?;
        let (status, said) = check(&[&file])?;
        ensure!(said.contains(words), "{words}: {said}");
        let Some(number) = number else {
            ensure!(status == 0, "{said}");
            continue;
        };
        ensure!(status == 1, "{said}");
        let place = format!("error: record {number}, at offset {offset}");
        ensure!(said.contains(&place), "{place}: {said}");
    }
    Ok(())
}
