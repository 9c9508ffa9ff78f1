//! Interrupts `ovn-ic-db-node` at each call of Docker, systemd, `ssh` or `sync`, and then runs it again.

use anyhow::{Context, Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::Old;

use crate::docker::mistakes::{NodeHost, SET_FATAL_VALUE};
use crate::docker::operations::prepared_hosts;
use crate::docker::package::{check_served, create_switch};

const ALL_FAULTS: &[&str] = &["KILL", "HUP", "fail"];
const NO_LEFTOVER: &str = "exits 1 'No such' docker container inspect ovn-ic-db-previous";

/// Injects each fault at each call that `command` makes. `before` sets the scene, and `after` checks the result. Both can
/// use `$FAULT`, and `$round`, which differs each time.
fn sweep(
    host: &impl NodeHost,
    faults: &[&str],
    before: &str,
    command: &str,
    after: &str,
) -> Result<()> {
    host.script(&format!(
        "mkdir -p /var/backups/faults; cd /var/backups/faults; cat >interrupt <<'END'\n{}END
        chmod +x interrupt; for name in docker systemctl apt-get ssh sync; do ln -sf interrupt $name; done",
        include_str!("interrupt.sh")
    ))?;
    for (index, fault) in faults.iter().enumerate() {
        for call in 1.. {
            let variables = format!(
                "export FAULT={fault} CALL={call} round={}",
                100 * (index + 1) + call
            );
            let said = host.script(&format!(
                "{variables}; {before}
                cd /var/backups/faults; rm -f calls injected
                PATH=$PWD:$PATH sh -c 'SCRIPT=$$ exec ovn-ic-db-node {command}' || true
                cat calls; [ -e injected ] || echo 'no further call'"
            ))?;
            host.script(&format!("{variables}; {after}"))
                .with_context(|| format!("{command}:\n{said}"))?;
            if said.contains("no further call") {
                ensure!(call > 1, "{said}");
                println!("{command}: {fault} at each of {} calls", call - 1);
                break;
            }
        }
    }
    Ok(())
}

/// Sweeps the commands that Docker and the package share. The server runs before and afterwards.
fn sweep_commands(host: &impl NodeHost, is_clean: &str) -> Result<()> {
    let change = "ovn-ic-db-node set OVN_IC_DB_PROBE_INTERVAL=$round";
    let start = "ovn-ic-db-node start --if-changed";
    // Only a script that is killed may leave the node without a server.
    let after = format!(
        "[ $FAULT = KILL ] || serves; {change}; {start}; runs_with OVN_IC_DB_PROBE_INTERVAL $round; {is_clean}"
    );
    sweep(host, ALL_FAULTS, change, "start", &after)?;
    let after = format!(
        "{start} || true; serves; ovn-ic-db config check | grep 'same settings'; {is_clean}"
    );
    sweep(host, &["KILL"], SET_FATAL_VALUE, "start", &after)?;
    let after = format!("ovn-ic-db-node stop; exits 1 unhealthy ovn-ic-db health; {start}");
    sweep(host, &["KILL", "fail"], ":", "stop", &after)?;
    let after = format!("ovn-ic-db-node set-aside; mv /etc/ovn/aside-*/* /etc/ovn; {start}");
    sweep(host, &["KILL", "fail"], ":", "set-aside", &after)?;
    sweep(host, &["KILL", "fail"], ":", "wait", "ovn-ic-db-node wait")
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn commands_for_docker_can_be_interrupted() -> Result<()> {
    let site = prepared_hosts()?;
    let start = "ovn-ic-db-node start --if-changed";
    sweep(
        &site,
        &["KILL"],
        "docker rm --force ovn-ic-db",
        "start",
        start,
    )?;
    site.container('A').ctl("ovn-ic-nbctl", "ts-add kept")?;
    sweep_commands(&site, NO_LEFTOVER)?;
    site.container('A')
        .ctl("ovn-ic-nbctl", "list Transit_Switch kept")?;

    let set =
        "set NODE_IPS=192.168.65.3,192.168.65.4,192.168.65.5 LOCAL_IP=192.168.65.3 TS_NAME=t$round";
    let change = format!("ovn-ic-db-node {set}");
    sweep(&site, ALL_FAULTS, ":", set, &change)?;
    let copy = "copy-to 192.168.65.4 192.168.65.5";
    let after = format!(
        "ovn-ic-db-node {copy}; for to in 192.168.65.4 192.168.65.5; do ssh root@$to grep t$round $file; done"
    );
    sweep(&site, ALL_FAULTS, &change, copy, &after)
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn takeover_can_be_interrupted() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old(Old::Alone)?;
    site.container('A').ctl("ovn-ic-nbctl", "ts-add kept")?;
    let after = format!(
        "ovn-ic-db-node start --if-changed; {NO_LEFTOVER}
        grep -q kept /var/backups/ovn-before-*/ovn_ic_nb_db.db; grep -q kept /etc/ovn/ovn_ic_nb_db.db
        docker stop ovn-ic-db; docker rm ovn-ic-db; rm -r /var/backups/ovn-before-* $file
        docker rename ovn-ic-db-old ovn-ic-db; docker start ovn-ic-db; serves"
    );
    sweep(&site, &["KILL"], ":", "start", &after)
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn rollback_to_the_container_can_be_interrupted() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old(Old::Alone)?;
    let before = "ovn-ic-db-node start; ovn-ic-nbctl ts-add new$round";
    let after = "ovn-ic-db-node roll-back; exits 1 'No such' docker container inspect ovn-ic-db-old
        docker exec ovn-ic-db sh -c \"! command -v ovn-ic-db && ovn-ic-nbctl list Transit_Switch new$round\"";
    sweep(&site, &["KILL"], before, "roll-back", after)
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn rollback_to_the_service_can_be_interrupted() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old_service('A')?;
    // Version 0.5.1 left the service enabled.
    let before = "systemctl stop ovn-ic-db; cp -p /var/lib/ovn/*.db /etc/ovn/; ovn-ic-db-node start
        systemctl enable ovn-ic-db; ovn-ic-nbctl ts-add new$round";
    let after =
        "ovn-ic-db-node roll-back; systemctl is-active ovn-ic-db; systemctl is-enabled ovn-ic-db
        ovn-ic-nbctl list Transit_Switch new$round; exits 2 'No such' ls /etc/ovn/ovn_ic_*";
    sweep(&site, &["KILL"], before, "roll-back", after)
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn commands_for_the_package_can_be_interrupted() -> Result<()> {
    DebianHost::test("bookworm", |host| {
        host.apt("install /mnt/0.0.1.deb")?;
        host.run("ovn-ic-db-node start")?;
        create_switch(host)?;
        sweep_commands(host, "systemctl is-enabled ovn-ic-db")?;
        let version = "0.0.$((round % 2 + 1))";
        let start = format!("start --if-changed /mnt/{version}.deb");
        let after =
            format!("ovn-ic-db-node {start}; dpkg-query --show ovn-ic-db-server | grep {version}");
        sweep(host, &["KILL"], ":", &start, &after)?;
        check_served(host)
    })
}
