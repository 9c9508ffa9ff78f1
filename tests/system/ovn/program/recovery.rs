//! Tests of `ovn-ic-db cluster recover` on damaged files, compared with `ovsdb-tool cluster-to-standalone`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use test_harness::cli::Cli;
use test_harness::node::{OLD_SCHEMAS, record};
use test_harness::programs::{require, tool};
use test_harness::text::utf8;

/// Number of switches in the log: `s1`, `s2` and so on, each in its own entry.
const SWITCHES: usize = 8;

fn entry(index: usize, number: usize) -> String {
    let eid = format!("00000000-0000-4000-9000-0000{index:04}{number:04}");
    let uuid = format!("00000000-0000-4000-8000-{number:012}");
    let row = format!(r#"{{"{uuid}":{{"name":"s{number}"}}}}"#);
    let date = 1_767_225_600_000 + number * 1000;
    format!(
        r#"{{"term":1,"index":{index},"eid":"{eid}","data":[null,{{"_date":{date},"_is_diff":true,"Transit_Switch":{row}}}]}}"#
    )
}

struct Log {
    directory: TempDir,
    /// The file's records: the header, and for each switch a log entry and a commit index.
    records: Vec<Vec<u8>>,
}

impl Log {
    fn new() -> Result<Log> {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("new");
        let schema = format!("{OLD_SCHEMAS}/ovn-ic-nb.ovsschema");
        let text = file.display().to_string();
        let arguments = ["create-cluster", &text, &schema, "tcp:127.0.0.1:1"];
        tool("ovsdb-tool", arguments)?;
        let mut records = vec![fs::read(&file)?];
        for number in 1..=SWITCHES {
            let index = number + 1;
            records.push(record("CLUSTER", &entry(index, number)).into_bytes());
            let committed = format!(r#"{{"commit_index":{index}}}"#);
            records.push(record("CLUSTER", &committed).into_bytes());
        }
        Ok(Log { directory, records })
    }

    fn file(&self) -> PathBuf {
        // This name must be quoted in shell commands.
        self.directory.path().join("it's a file.db")
    }

    /// Returns the switches that `ovsdb-tool` recovers from a file. Its exit status is ignored.
    fn switches(&self, file: &Path) -> Result<String> {
        let out = self.directory.path().join("standalone");
        if out.exists() {
            fs::remove_file(&out)?;
        }
        Command::new(require("ovsdb-tool", "openvswitch-common")?)
            .arg("cluster-to-standalone")
            .args([&out, file])
            .output()?;
        let query = r#"["OVN_IC_Northbound",{"op":"select","table":"Transit_Switch","where":[],"columns":["name"]}]"#;
        let arguments = ["query", &out.display().to_string(), query];
        tool("ovsdb-tool", arguments)
    }

    /// Returns the path that the old file was saved to, or `None` if it was not.
    fn kept(&self) -> Result<Option<PathBuf>> {
        for found in fs::read_dir(self.directory.path())? {
            let path = found?.path();
            if path.to_string_lossy().contains(".old-cluster-") {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }
}

fn found_from(file: &Path) -> Result<(bool, String)> {
    let (status, said) = Cli::new()
        .output("cluster recover --yes", &[utf8(file)?])?
        .merged();
    Ok((status == 0, said))
}

/// Returns the quoted names of the first `count` switches.
fn names(count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("\"s{number}\"")).collect()
}

/// A function that damages the records, the number of switches that can be recovered, whether `ovsdb-tool` recovers the
/// same ones, and parts of the output.
type Case = (fn(&mut Vec<Vec<u8>>), usize, bool, &'static [&'static str]);

/// The position of the record with the fifth switch.
const FIFTH: usize = 9;

const CASES: [Case; 10] = [
    (
        |records| records[FIFTH][100] ^= 1,
        4,
        true,
        &[
            "DAMAGED: record 9, at offset",
            "SHA-1",
            "lost by the damage: 3 entries that change 3 rows, the last one of 2026-01-01 00:00:08 UTC, and",
            "the last transaction of 2026-01-01 00:00:04 UTC",
        ],
    ),
    // Damages the hash in the header line.
    (|records| records[FIFTH][22] ^= 3, 4, true, &["DAMAGED"]),
    (
        |records| records[FIFTH].truncate(150),
        4,
        true,
        &["DAMAGED"],
    ),
    (
        |records| records[FIFTH] = vec![0; 4096],
        4,
        true,
        &["zeros instead of a record"],
    ),
    // An incomplete last record looks like a write that was never acknowledged.
    (
        |records| {
            records.truncate(FIFTH + 1);
            records[FIFTH].truncate(150);
        },
        4,
        true,
        &["incomplete last record, dropped"],
    ),
    // Without a commit index, no data is lost.
    (
        |records| records[FIFTH + 1][70] ^= 1,
        SWITCHES,
        false,
        &["DAMAGED: record 10", "lost by the damage: 77 bytes"],
    ),
    (
        |records| drop(records.remove(FIFTH)),
        4,
        false,
        &["advances commit index", "3 entries"],
    ),
    (
        |records| records.swap(FIFTH, FIFTH + 2),
        5,
        false,
        &["does not follow"],
    ),
    (
        |records| records.push(record("CLUSTER", &entry(6, 5)).into_bytes()),
        SWITCHES,
        true,
        &["attempts to replace", "1 entries that change 1 rows"],
    ),
    // Adds an entry that the schema does not allow.
    (
        |records| {
            let text = entry(10, 9).replace("name", "nome");
            records.push(record("CLUSTER", &text).into_bytes());
        },
        SWITCHES,
        false,
        &["the transaction of index 10 fails", "1 entries"],
    ),
];

#[test]
fn entries_before_the_damage_are_recovered() -> Result<()> {
    for (number, (damage, left, as_reference, words)) in CASES.into_iter().enumerate() {
        let log = Log::new()?;
        let (file, mut records) = (log.file(), log.records.clone());
        damage(&mut records);
        let bytes = records.concat();
        fs::write(&file, &bytes)?;
        if as_reference {
            let switches = log.switches(&file)?;
            let same = names(left).iter().all(|name| switches.contains(name));
            ensure!(
                same && switches.matches("name").count() == left,
                "{number}: {switches}"
            );
        }
        let (done, said) = found_from(&file)?;
        ensure!(done, "{number}: {said}");
        for words in words {
            ensure!(said.contains(words), "{number}: {words}: {said}");
        }
        let kept = log.kept()?.context("the old file")?;
        ensure!(
            fs::read(kept)? == bytes,
            "{number}: the old file was changed"
        );
        let switches = log.switches(&file)?;
        for name in names(left) {
            ensure!(switches.contains(&name), "{number}: {name}: {switches}");
        }
        ensure!(
            switches.matches("name").count() == left,
            "{number}: {switches}"
        );
    }
    Ok(())
}

#[test]
fn file_with_damaged_header_is_not_changed() -> Result<()> {
    let log = Log::new()?;
    let file = log.file();
    for place in [3, 200] {
        let mut bytes = log.records.concat();
        bytes[place] ^= 1;
        fs::write(&file, &bytes)?;
        let (done, said) = found_from(&file)?;
        ensure!(!done && said.contains("nothing can be recovered"), "{said}");
        ensure!(
            said.contains("use the file of another server, or a backup"),
            "{said}"
        );
        ensure!(fs::read(&file)? == bytes && log.kept()?.is_none());
    }
    Ok(())
}

#[test]
fn check_suggests_a_working_recovery_command() -> Result<()> {
    let log = Log::new()?;
    let file = log.file();
    let mut records = log.records.clone();
    records[FIFTH][100] ^= 1;
    fs::write(&file, records.concat())?;
    let output = Cli::new().output("check", &[utf8(&file)?])?;
    let said = output.stdout;
    ensure!(output.status == 1, "{said}");
    ensure!(said.contains("recoverable: 4 rows"), "{said}");
    // The suggested command works as it is.
    let command = said.split('`').nth(1).context("a command")?;
    let (status, said) = Cli::new().shell(command)?;
    ensure!(status == 0, "{command}: {said}");
    ensure!(log.switches(&file)?.matches("name").count() == 4);
    Ok(())
}

#[test]
fn check_names_the_entries_that_only_a_new_cluster_keeps() -> Result<()> {
    let log = Log::new()?;
    let mut records = log.records.clone();
    let servers = r#"{"term":1,"index":2,"servers":{
        "00000000-0000-4000-8000-00000000000a":"tcp:127.0.0.1:1",
        "00000000-0000-4000-8000-00000000000b":"tcp:127.0.0.2:1"}}"#;
    records[1] = record("CLUSTER", &servers.replace('\n', "")).into_bytes();
    // The commit index after the fifth switch.
    records[FIFTH + 1][22] ^= 3;
    fs::write(log.file(), records.concat())?;
    let output = Cli::new().output("check", &[utf8(&log.file())?])?;
    let said = output.stdout;
    ensure!(said.contains("a repair drops the entries 7 to 9"), "{said}");
    ensure!(said.contains("cluster recover"), "{said}");
    Ok(())
}
