//! The wall clocks of the nodes jump independently of each other, by Debian's `libfaketime`. Only the dates in the log
//! change.

use std::fs;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use test_harness::cluster::{Node, Options, Plan, Site, Variables, under_workload};
use test_harness::packets::libfaketime;
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// Returns the path of the file that contains the offset of a node's clock.
fn offset_file(node: &Node) -> PathBuf {
    node.path("clock")
}

/// Returns the variables that load the library. It changes the wall clock alone. Timers use the monotonic clock, which
/// does not jump on a real machine either.
fn clock_variables(node: &Node, _: &Site) -> Vec<(String, String)> {
    let library = libfaketime().unwrap_or_default();
    let variables = [
        ("LD_PRELOAD", library.display().to_string()),
        (
            "FAKETIME_TIMESTAMP_FILE",
            offset_file(node).display().to_string(),
        ),
        ("FAKETIME_CACHE_DURATION", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("NO_FAKE_STAT", "1".to_owned()),
    ];
    variables
        .map(|(name, value)| (name.to_owned(), value))
        .to_vec()
}

/// Returns the difference between the date of a node's last entry and the current time, in seconds.
fn offset(node: &Node) -> Result<i64> {
    let text = fs::read(node.file(SIDE))?;
    let text = String::from_utf8_lossy(&text);
    let (_, date) = text.rsplit_once("\"_date\":").context("no date")?;
    let digits = date
        .find(|c: char| !c.is_ascii_digit())
        .context("the date has no end")?;
    let date: i64 = date[..digits].parse()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
    Ok((date - i64::try_from(now)?) / 1000)
}

#[test]
fn wall_clock_jumps_do_not_interrupt_service() -> Result<()> {
    libfaketime()?;
    let options = Options {
        variables: Variables::new(clock_variables),
        ..Options::steady()
    };
    under_workload(&options, &Plan::patient(), |cluster, workload| {
        for node in 0..cluster.size() {
            let pid = cluster.node(node).pids()[0];
            let maps = fs::read_to_string(format!("/proc/{pid}/maps"))?;
            ensure!(
                maps.contains("libfaketime"),
                "node {node} runs without libfaketime"
            );
            // The library needs these names only for child processes, and leaves them behind when a node is killed.
            for name in ["faketime_shm", "sem.faketime_sem"] {
                let _ = fs::remove_file(format!("/dev/shm/{name}_{pid}"));
            }
        }
        let status = |node: usize| cluster.status(node, SIDE);
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let term = status(leader)?.term;
        for (seconds, first) in [(DAY, leader), (-DAY, leader + 1), (HOUR, leader + 2)] {
            for node in (0..3).map(|node| (first + node) % 3) {
                let node = cluster.node(node);
                // A rename is atomic. The library may read the file at any moment.
                let new = node.path("new-offset_file");
                fs::write(&new, format!("{seconds:+}\n"))?;
                fs::rename(new, offset_file(node))?;
                workload.wait_for_progress(50)?;
            }
            wait_for("entries with the new date", || {
                // The last record may be incomplete while it is written.
                let off = offset(cluster.node(leader)).ok();
                Ok(off.filter(|off| (off - seconds).abs() < HOUR / 2))
            })?;
            workload.wait_until_all_write(cluster, &[])?;
        }
        // A timer on the wall clock would have taken an hour, closed a session, or caused an election.
        workload.check_uninterrupted()?;
        for node in 0..cluster.size() {
            let now = status(node)?;
            ensure!(now.term == term, "unexpected election: {now:?}");
        }
        Ok(())
    })
}
