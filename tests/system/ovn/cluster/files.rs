//! Members of a cluster start with files that are damaged, or copied from another node. The member logs the reason, no
//! process panics, and no committed data is lost.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cluster::contents::converged;
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::programs::{Program, executable};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;

fn insert(cluster: &Cluster, names: std::ops::Range<usize>) -> Result<()> {
    for number in names {
        let row = json!({"name": format!("zone-{number}")});
        cluster.insert_unique(SIDE, "Availability_Zone", &[row])?;
    }
    Ok(())
}

/// Returns the offset of each record, and the length of the file.
fn records(bytes: &[u8]) -> Vec<usize> {
    let begins = bytes.windows(14).enumerate();
    let begins = begins.filter(|(_, window)| *window == b"OVSDB CLUSTER ");
    begins.map(|(at, _)| at).chain([bytes.len()]).collect()
}

type Damage = fn(&mut Vec<u8>);

/// Text of the log line about a damaged file, which is renamed.
const DAMAGED: &str = "is damaged; renamed to";
/// Text of the log line about an incomplete last record, which is dropped.
const TORN: &str = "bytes, from offset";

/// Name, damage, and text of the expected log line. An incomplete last record can come from a crash and is no damage.
const DAMAGES: [(&str, Damage, &str); 8] = [
    ("nothing is left", |bytes| bytes.clear(), DAMAGED),
    ("cut in the header", |bytes| bytes.truncate(100), DAMAGED),
    (
        "cut in the last record",
        |bytes| bytes.truncate(bytes.len() - 7),
        TORN,
    ),
    (
        "cut in the last record's first line",
        |bytes| {
            let records = records(bytes);
            bytes.truncate(records[records.len() - 2] + 20);
        },
        TORN,
    ),
    ("a bit of the header", |bytes| bytes[80] ^= 1, DAMAGED),
    (
        "a bit in the middle",
        |bytes| {
            let records = records(bytes);
            bytes[records[records.len() / 2] + 70] ^= 0x10;
        },
        DAMAGED,
    ),
    (
        "a record is gone",
        |bytes| {
            let records = records(bytes);
            let middle = records.len() / 2;
            bytes.drain(records[middle] + 3..records[middle + 1]);
        },
        DAMAGED,
    ),
    (
        "zeros at the end",
        |bytes| {
            let from = bytes.len() - 40;
            bytes[from..].fill(0);
        },
        TORN,
    ),
];

/// Returns the contents of the backup files `FILE.WHAT-...`.
fn backup_files(file: &Path, what: &str) -> Result<Vec<Vec<u8>>> {
    let folder = file.parent().context("a folder")?;
    let name = file.file_name().context("a name")?.to_string_lossy();
    let begin = format!("{name}.{what}-");
    let mut backup_files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(&begin) {
            backup_files.push(fs::read(entry.path())?);
        }
    }
    Ok(backup_files)
}

#[test]
fn member_with_damaged_file_rejoins() -> Result<()> {
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Loopback),
        |cluster| {
            insert(cluster, 0..30)?;
            for (round, (what, damage, word)) in DAMAGES.into_iter().enumerate() {
                let victim = round % 3;
                let file = cluster.node(victim).file(SIDE);
                cluster.node_mut(victim).kill9();
                let from = 30 + 10 * round;
                insert(cluster, from..from + 10)?;
                let mut bytes = fs::read(&file)?;
                damage(&mut bytes);
                fs::write(&file, &bytes)?;
                cluster.start(victim)?;
                cluster.wait_until_whole().context(what)?;
                cluster.wait_for_servers(3).context(what)?;
                let rows = converged(cluster, SIDE)?;
                ensure!(rows.len() == from + 10, "{what}: {} rows", rows.len());
                let has_backup = if word == DAMAGED {
                    backup_files(&file, "damaged")?.contains(&bytes)
                } else {
                    let ends = backup_files(&file, "torn")?;
                    ends.iter()
                        .any(|end| !end.is_empty() && bytes.ends_with(end))
                };
                ensure!(has_backup, "{what}: no backup file");
                let log_text = wait_for(word, || {
                    Ok(Some(cluster.logs(victim)).filter(|it| it.contains(word)))
                })?;
                ensure!(!log_text.contains("panicked"), "{what}: {log_text}");
            }
            Ok(())
        },
    )
}

/// Both nodes would have the same server ID. The address in the file shows that it belongs to another node.
#[test]
fn copied_file_is_rejected_unchanged() -> Result<()> {
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Loopback),
        |cluster| {
            insert(cluster, 0..10)?;
            let (original, copy) = (cluster.node(0).file(SIDE), cluster.node(1).file(SIDE));
            cluster.node_mut(1).kill9();
            fs::copy(original, &copy)?;
            let copied = fs::read(&copy)?;
            cluster.start(1)?;
            let ended = wait_for("the end of the program", || {
                Ok(cluster.node_mut(1).check_alive().err())
            })?;
            let log_text = format!("{ended:#}\n{}", cluster.logs(1));
            let rename_command = command(&log_text, "mv ")?;
            let address = cluster.network().address(0).to_string();
            ensure!(
                log_text.contains(&address) && !log_text.contains("panicked"),
                "{log_text}"
            );
            ensure!(fs::read(&copy)? == copied, "the file was changed");
            // The others have served clients meanwhile. This node joins them after the command from the log.
            insert(cluster, 10..20)?;
            cluster.node_mut(1).kill9();
            run_command(&rename_command)?;
            cluster.start(1)?;
            cluster.wait_until_whole()?;
            cluster.wait_for_servers(3)?;
            ensure!(converged(cluster, SIDE)?.len() == 20);
            damage_all(cluster)
        },
    )
}

/// Returns the command that the log tells operators to type and that starts with `begin`.
fn command(log_text: &str, begin: &str) -> Result<String> {
    let found = log_text.split('`').find(|part| part.starts_with(begin));
    Ok(found
        .with_context(|| format!("{begin}: {log_text}"))?
        .to_owned())
}

/// Runs a command from the log with the program under test.
fn run_command(line: &str) -> Result<()> {
    let program = executable(Program::OvnIcDb)?.display().to_string();
    let line = line.replacen("ovn-ic-db repair", &format!("'{program}' repair"), 1);
    let output = Command::new("sh").args(["-c", &line]).output()?;
    ensure!(output.status.success(), "{line}: {output:?}");
    Ok(())
}

/// All nodes have lost the same part of their files. Each logs the damage, and none creates an empty cluster. After
/// the commands from the logs, the cluster continues with the entries that precede the damage.
fn damage_all(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_until_even()?;
    for node in 0..3 {
        cluster.node_mut(node).kill9();
    }
    for node in 0..3 {
        let file = cluster.node(node).file(SIDE);
        let mut bytes = fs::read(&file)?;
        let position = bytes.windows(7).position(|part| part == b"zone-15");
        bytes[position.context("an entry")?] ^= 1;
        fs::write(file, bytes)?;
        cluster.start(node)?;
    }
    let mut commands = Vec::new();
    for node in 0..3 {
        let damage_line = wait_for("the reason", || {
            let log_text = cluster.logs(node);
            let line = log_text
                .lines()
                .find(|line| line.contains("|ERR|") && line.contains("damaged at offset"));
            Ok(line.map(str::to_owned))
        })?;
        // A node that has joined later has that entry in its first record, so nothing of its file is usable.
        if !damage_line.contains("damaged at offset 0:") {
            commands.push(command(&damage_line, "ovn-ic-db repair ")?);
        }
        // The log line is written before the control socket knows the command.
        let status = wait_for("its status", || Ok(cluster.status(node, SIDE).ok()))?;
        ensure!(status.role != "leader", "node {node}: {status:?}");
    }
    for command in &commands {
        run_command(command)?;
    }
    cluster.wait_until_whole()?;
    cluster.wait_for_servers(3)?;
    // A new leader applies the old entries only after its own first one.
    eventually(|| {
        ensure!(converged(cluster, SIDE)?.len() == 15);
        Ok(())
    })
}
