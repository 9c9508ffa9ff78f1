//! Whether a node's own backups delay new routes.
//!
//! A backup is short and comes at most once a minute, so it would hardly show in a percentile. Here the nodes' clocks are
//! set ahead instead, so that they make one backup after the other. The control has the same changes of the clocks.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::{ROUTES_PER_ZONE, Trial};
use crate::contender::{Role, appctl};
use crate::figure::Measurement;
use crate::scenario::{BOTH, Run, Scenario};

/// Time between two backups. A node looks for changes once a second.
const INTERVAL: Duration = Duration::from_secs(1);
/// By how much the clock is set ahead each time, in milliseconds.
const SKIP: &str = "61000";

/// ovn-ic-db runs in both roles. In that of `ovsdb-server`, its changes cause no backup.
pub const SCENARIO: Scenario = Scenario {
    name: "backups",
    groups: BOTH,
    run,
};

fn run(run: &mut Run<'_>) -> Result<()> {
    let sizes = run.zones.clone();
    for &zones in &sizes.zones {
        let mut trial = Trial::start(run, zones, 1)?;
        ensure!(
            trial.gentle_start(ROUTES_PER_ZONE)?,
            "the zones did not become current"
        );
        let directory = trial.cluster.member_dir(0);
        // The first backup is due in any case.
        let deadline = Instant::now() + sizes.deadline;
        while last_backup(&directory) == 0 {
            ensure!(Instant::now() < deadline, "the node makes no backup");
            skip_minute(&directory)?;
            trial.fleet.run_for(INTERVAL)?;
        }
        let measured = measure(
            &mut trial,
            sizes.new_routes * 5,
            run.role != Role::OvsdbServer,
        )?;
        run.cost(
            format!("{zones} zones, 1 node: new route, p99"),
            "ms",
            measured,
        );
    }
    Ok(())
}

/// Measures new routes while a client changes a row each second: one that causes a backup, or one that does not.
fn measure(trial: &mut Trial, routes: usize, has_backups: bool) -> Result<Measurement> {
    let directory = trial.cluster.member_dir(0);
    let (before, is_done) = (last_backup(&directory), AtomicBool::new(false));
    let disturb = || -> Result<()> {
        for number in 0.. {
            if is_done.load(Ordering::Relaxed) {
                break;
            }
            change(&directory, has_backups, number)?;
            skip_minute(&directory)?;
            std::thread::sleep(INTERVAL);
        }
        Ok(())
    };
    let measured = std::thread::scope(|scope| {
        let other = scope.spawn(disturb);
        let measured = trial.new_routes(routes);
        is_done.store(true, Ordering::Relaxed);
        other.join().ok().context("the changes have panicked")??;
        measured
    })?;
    // The last backup may still be in progress.
    trial.fleet.run_for(INTERVAL * 3)?;
    let count = last_backup(&directory) - before;
    ensure!(
        (count > 0) == has_backups,
        "the node has made {count} backups"
    );
    Ok(if has_backups && measured.is_finished() {
        measured.remark(format!("{count} backups were made meanwhile"))
    } else {
        measured
    })
}

/// Changes the northbound database, which the zones do not monitor here.
fn change(directory: &Path, is_important: bool, number: u64) -> Result<()> {
    let socket = directory.join("ovn_ic_nb_db.sock");
    let operation = if is_important {
        serde_json::json!({"op": "insert", "table": "Transit_Switch", "row": {"name": format!("backup-{number}")}})
    } else {
        serde_json::json!({"op": "update", "table": "IC_NB_Global", "where": [], "row": {"nb_ic_cfg": 0}})
    };
    let output = std::process::Command::new("ovsdb-client")
        .arg("transact")
        .arg(format!("unix:{}", socket.display()))
        .arg(serde_json::json!(["OVN_IC_Northbound", operation]).to_string())
        .output()
        .context("cannot run ovsdb-client: install Debian's package openvswitch-common")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn skip_minute(directory: &Path) -> Result<()> {
    appctl(
        &directory.join("ovn_ic_sb_db.ctl"),
        &["ovn-ic-db/skip-time", SKIP],
    )
    .map(drop)
}

/// Returns the number of the node's last backup, or 0 if it has none.
fn last_backup(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory.join("ovn_ic_backups"))
        .into_iter()
        .flatten()
        .flatten();
    let numbers =
        entries.filter_map(|entry| entry.file_name().to_str()?.split_once('-')?.0.parse().ok());
    numbers.max().unwrap_or(0)
}
