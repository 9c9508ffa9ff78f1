//! `ovn-ic-db-publisher.service` under systemd.

use anyhow::{Context, Result, ensure};
use test_harness::manual::Step;

use super::{Gateway, UNPACKED, check_rights, steps_without_and_with_tls, with_gateway};

const UNIT: &str = "ovn-ic-db-publisher";

fn property(gateway: &Gateway, name: &str) -> Result<String> {
    let line = format!("systemctl show --value --property={name} {UNIT}");
    Ok(gateway.host.run(&line)?.trim().to_owned())
}

/// Runs steps in a directory that has the unit and the zone's keys.
fn follow(gateway: &Gateway, steps: &[Step]) -> Result<()> {
    for step in steps {
        let line = format!("cd /srv/shared/pki && {}", step.command);
        gateway.host.run(&line)?;
    }
    Ok(())
}

fn check_sandbox(gateway: &Gateway, pid: &str) -> Result<()> {
    let host = gateway.host;
    check_rights(&host.run(&format!("cat /proc/{pid}/status"))?)?;
    let inside = |line: &str| host.run(&format!("nsenter --target={pid} --mount {line}"));
    inside("test -S /run/openvswitch/db.sock")?;
    for hidden in ["/etc/shadow", "/var/lib/dpkg", "/root/.profile"] {
        host.run(&format!("touch {hidden}"))?;
        inside(&format!("test ! -e {hidden}"))?;
    }
    for directory in ["/etc", "/run", "/run/openvswitch", "/srv", "/usr"] {
        inside(&format!("test ! -w {directory}"))?;
    }
    Ok(())
}

fn scenario(gateway: &Gateway) -> Result<()> {
    let host = gateway.host;
    // The package has the unit only as a part of the manual.
    let copies = host.run(&format!("cd {UNPACKED} && find . -name {UNIT}.service"))?;
    let copy = "./usr/share/doc/ovn-ic-db-server/packaging/gateway/ovn-ic-db-publisher.service";
    ensure!(copies.trim() == copy, "{copies}");
    host.run(&format!("cp {UNPACKED}/{copy} /srv/shared/pki/"))?;

    let (plain, tls) = steps_without_and_with_tls("zones.md#start-the-publishers-with-systemd")?;
    follow(gateway, &plain)?;
    gateway.wait_until_published()?;
    let pid = property(gateway, "MainPID")?;
    check_sandbox(gateway, &pid)?;
    let listeners = host.run("ss --no-header --listening --tcp --numeric")?;
    ensure!(!listeners.contains(":664"), "{listeners}");
    let complaints = host.run(&format!("systemd-analyze verify {UNIT}.service"))?;
    ensure!(complaints.is_empty(), "{complaints}");

    gateway.stop_switch()?;
    host.run("rm -r /run/openvswitch")?;
    gateway.start_switch()?;
    gateway.wait_until_published()?;
    ensure!(property(gateway, "MainPID")? == pid, "it has exited");

    // As at boot, it starts before Open vSwitch has a directory.
    gateway.require_certificate()?;
    gateway.stop_switch()?;
    host.run("rm -r /run/openvswitch")?;
    // The first step with a key installs it.
    let (_, with_keys) = steps_without_and_with_tls("zones.md#add-a-plain-ovn-or-incus-zone")?;
    follow(gateway, &with_keys[..1])?;
    follow(gateway, &tls)?;
    // The section's last step restarts it.
    follow(gateway, &plain[plain.len() - 1..])?;
    gateway.start_switch()?;
    gateway.wait_until_published()?;
    ensure!(property(gateway, "NRestarts")? == "0");

    host.run(&format!("systemctl stop {UNIT}"))?;
    ensure!(property(gateway, "Result")? == "success");
    host.reboot()?;
    host.run(&format!("systemctl is-active {UNIT}")).map(drop)
}

#[test]
#[ignore = "runs two zones under systemd: make soak"]
fn unit_publishes_and_outlasts_open_vswitch() -> Result<()> {
    with_gateway("/run/openvswitch", |gateway| {
        scenario(gateway).with_context(|| {
            let journal = format!("journalctl --unit={UNIT} --lines=40 --no-pager");
            gateway.host.run(&journal).unwrap_or_default()
        })
    })
}
