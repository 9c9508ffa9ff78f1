//! A single node: the tutorials' first steps, the jobs of `cron`, and what `ovn-ic-db-node` refuses.

use std::fs;

use anyhow::{Result, ensure};
use test_harness::container::writers::wait_for_names;
use test_harness::manual::Site;
use test_harness::wait::{eventually, wait_for};
use test_harness::world::interconnect::Side;

use crate::docker::mistakes::{self, NodeHost};
use crate::docker::operations::prepared_hosts;

/// Runs a line on A, which must have this exit status and print this text.
fn expect(site: &Site, line: &str, status: i32, text: &str) -> Result<()> {
    let (actual, said) = site.run('A', line)?;
    ensure!(
        actual == Some(status) && said.contains(text),
        "{line}: {actual:?}: {said}"
    );
    Ok(())
}

fn wait_for_switches(site: &Site, expected: &[&str]) -> Result<()> {
    wait_for_names(site.place('A'), Side::Northbound, "Transit_Switch", |it| {
        it == expected
    })
}

#[test]
fn tutorial_container_is_taken_over_and_watched_by_cron() -> Result<()> {
    let site = prepared_hosts()?;
    site.follow("kube-ovn.md#start-the-server")?;
    let container = site.container('A');
    container.exec(&["ovn-ic-nbctl", "ts-add", "kept"])?;
    site.follow("install.md#start-one-node")?;
    wait_for_switches(&site, &["kept", "ts"])?;

    ensure!(site.run_cron_job('A', "backup.md")?.is_empty());
    let check = "ovn-ic-db check /var/backups/ovn-ic-db/*day";
    expect(&site, check, 0, "ok: standalone OVN_IC_Southbound")?;

    wait_for("a job that mails nothing", || {
        Ok(site
            .run_cron_job('A', "alerts.md")?
            .is_empty()
            .then_some(()))
    })?;
    let broken = "external_ids:guard.zone.az1=nonsense";
    container.exec(&["ovn-ic-sbctl", "set", "IC_SB_Global", ".", broken])?;
    wait_for("a mail about the critical finding", || {
        let mail = site.run_cron_job('A', "alerts.md")?;
        Ok(mail.contains("critical").then_some(()))
    })?;
    eventually(|| expect(&site, "ovn-ic-db status", 0, "critical"))?;

    site.follow("troubleshooting.md#report-a-bug")?;
    let report = "cat /var/backups/ovn-ic-db-report.txt";
    expect(&site, report, 0, "OVN_IC_DB_HTTP=127.0.0.1:6649")?;
    expect(&site, "ovn-ic-db-node stop", 0, "")?;
    ensure!(!site.run_cron_job('A', "alerts.md")?.is_empty());
    Ok(())
}

#[test]
fn host_with_an_old_c_library_serves_incus() -> Result<()> {
    let site = prepared_hosts()?;
    fs::write(site.place('A').path().join("old-libc"), "")?;
    site.follow("incus.md#start-the-server")?;
    wait_for_switches(&site, &[])?;
    site.follow("backup.md#back-up-now")
}

#[test]
fn mistakes_are_refused_and_cost_no_data() -> Result<()> {
    let site = prepared_hosts()?;
    let run = "docker run --name=ovn-ic-db -d --network=host -e TS_NUM=2";
    let start = "ovn-ic-db-node start";

    // The databases of this container are in the image's anonymous volume.
    expect(&site, &format!("{run} ovn-ic-db:latest"), 0, "")?;
    expect(&site, start, 1, "does not use the host's /etc/ovn")?;
    expect(
        &site,
        "ovn-ic-db-node roll-back",
        1,
        "does not keep its databases",
    )?;
    let remove = "docker rm --force --volumes ovn-ic-db && rm -f /etc/ovn/ovn-ic-db.env";
    expect(&site, remove, 0, "")?;

    let limits = "--cap-drop=NET_RAW --ulimit nofile=5000 -e MINE=kept";
    let command = "ovn-ic-db:latest ovn-ic-db --probe-interval=7";
    expect(
        &site,
        &format!("{run} {limits} -v /etc/ovn:/etc/ovn {command}"),
        0,
        "",
    )?;
    // Process 1 ignores SIGTERM until it has a handler, and Docker would then wait before it kills the process.
    site.container('A').wait_for(&["ovn-ic-db", "health"])?;
    site.script(
        "docker exec ovn-ic-db ovn-ic-nbctl ts-add kept
        echo TS_NUM=1 >$file
        exits 1 'set TS_NUM=2' ovn-ic-db-node start
        ovn-ic-db-node set TS_NUM=2
        exits 0 ^healthy ovn-ic-db-node start
        runs_with OVN_IC_DB_PROBE_INTERVAL 7
        exits 1 'no image' ovn-ic-db-node start no-such:image",
    )?;
    mistakes::cost_nothing(&site)?;
    let description = site.container('A').inspect("json .")?;
    for part in ["NET_RAW", r#""Hard":5000"#, "MINE=kept", r#""max-size""#] {
        ensure!(description.contains(part), "{part}: {description}");
    }
    wait_for_switches(&site, &["kept", "ts", "ts1"])
}
