//! The way back on a bad day: after the production checklist and a crash. A second migration follows.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::container::old::wait_until_served;
use test_harness::manual::{Old, Site};
use test_harness::wait::eventually;
use test_harness::world::Side;

use super::zones::Zones;
use super::{MIGRATE, old_containers, old_packages, return_to_containers};
use crate::docker::mistakes::NodeHost;
use crate::docker::operations::prepared_hosts;
use crate::docker::operations::services::{TO_CONTAINER, TO_SERVICE};
use crate::soak::archive::{INSTALL, with_archive};

const APT: &str = "DEBIAN_FRONTEND=noninteractive apt-get --yes";
/// Leaves the files as after a crash in the middle of a write.
const TEAR_FILES: &str =
    r#"for it in /etc/ovn/ovn_ic_?b_db.db; do printf %s "$(head -c 99 $it)" >>$it; done"#;

/// Writes the rule of each zone `az$n`, and enforces the rules.
fn enforce_guard(host: &impl NodeHost, identity: &str) -> Result<()> {
    host.script(&format!(
        "for n in 1 2; do ovn-ic-db guard zone az$n {identity} --prefixes 192.168.$n.0/24,10.$n.0.0/16; done
        ovn-ic-db guard enforce"
    ))
    .map(drop)
}

fn run_on(site: &Site, machines: &str, line: &str) -> Result<()> {
    for machine in machines.chars() {
        let (status, said) = site.run(machine, line)?;
        ensure!(status == Some(0), "{machine}# {line}: {said}");
    }
    Ok(())
}

fn check_raft_addresses(site: &Site, method: &str) -> Result<()> {
    site.place('C').wait_for_members(3)?;
    for side in Side::BOTH {
        let servers = site.place('C').status(side)?.servers;
        ensure!(
            servers.iter().all(|(_, it)| it.starts_with(method)),
            "{servers:?}"
        );
    }
    Ok(())
}

fn containers(with_raft_tls: bool) -> Result<()> {
    let site = prepared_hosts()?;
    let mut zones = old_containers(&site, Old::Cluster, "ABC")?;
    site.follow(MIGRATE)?;
    zones.wait_for_conversion()?;
    site.follow("tls.md#create-the-keys")?;
    run_on(&site, "A", "ovn-ic-db pki /var/backups/ic-pki --client az2")?;
    site.follow("tls.md#enable-tls-on-running-nodes")?;
    if with_raft_tls {
        site.follow("tls.md#encrypt-the-traffic-between-members")?;
        check_raft_addresses(&site, "ssl:")?;
    } else {
        run_on(&site, "ABC", "ovn-ic-db-node set OVN_IC_DB_RAFT_TLS=false")?;
    }
    zones.reconnect(Some(&site.place('A').path().join("backups/ic-pki")))?;
    site.follow("tls.md#reject-plaintext-connections")?;
    enforce_guard(&site, "--certificate az$n")?;
    zones.add_switch_with_ports("newer")?;

    if with_raft_tls {
        site.follow("backup.md#back-up-now")?;
        site.follow("reference/tls.md#turn-raft-tls-off")?;
        site.follow("lost-majority.md#all-nodes-are-lost")?;
        zones.check_ports()?;
    }
    check_raft_addresses(&site, "tcp:")?;

    site.container('A').kill()?;
    site.script(TEAR_FILES)?;
    // These are the steps of "Roll back to ovsdb-server". The first may meet an election.
    eventually(|| run_on(&site, "B", "ovn-ic-db guard off"))?;
    run_on(&site, "ABC", "ovn-ic-db-node set OVN_IC_DB_PLAINTEXT=allow")?;
    run_on(&site, "BC", "ovn-ic-db-node start")?;
    zones.reconnect(None)?;
    return_to_containers(&site, "ABC")?;
    zones.check_ports()?;
    zones.add_switch_with_ports("later")?;

    if with_raft_tls {
        // The new cluster was created with an empty LEADER_IP, and the recreated old container has another.
        let advice = "ovn-ic-db-node set LEADER_IP=192.168.65.4";
        site.script(&format!(
            "exits 1 '{advice}' ovn-ic-db-node start; {advice}"
        ))?;
    }
    site.script("echo n | exits 1 'anyway?' script -qec 'ovn-ic-db-node start' /dev/null")?;
    site.follow(MIGRATE)?;
    zones.wait_for_conversion()?;
    zones.check_ports()
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn three_containers_keep_all_ports() -> Result<()> {
    containers(false)
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn three_containers_with_raft_tls_keep_all_ports() -> Result<()> {
    containers(true)
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn old_container_starts_after_crashes_of_a_single_node() -> Result<()> {
    let site = prepared_hosts()?;
    let mut zones = old_containers(&site, Old::Alone, "A")?;
    // This `docker` lets the new server crash as soon as it has started, and without a conversion the script falls back.
    site.script(
        r#"mkdir /var/backups/crash; cd /var/backups/crash
        printf '%s\n' '#!/bin/sh -e' 'PATH=${PATH#*:}; docker "$@"; [ "$*" = "start ovn-ic-db" ] || exit 0' \
            'until ovn-ic-db health; do sleep 0.2; done; docker kill ovn-ic-db; docker wait ovn-ic-db' >docker
        chmod +x docker; ovn-ic-db-node set OVN_IC_DB_SCHEMA_UPGRADE=false
        PATH=$PWD:$PATH exits 1 'previous container is back' ovn-ic-db-node start"#,
    )?;
    wait_until_served(&site.container('A'), site.place('A'))?;

    // A standalone server has no quorum to ask about.
    let said = site.script(
        "ovn-ic-db-node unset OVN_IC_DB_SCHEMA_UPGRADE
        echo n | script -qec 'ovn-ic-db-node start' /dev/null",
    )?;
    ensure!(!said.contains("quorum"), "{said}");
    zones.add_switch_with_ports("newer")?;
    site.container('A').kill()?;
    site.script(TEAR_FILES)?;
    site.script(
        "cd /var/run/ovn; grep -x 1 ovn_ic_nb_db.pid; echo 11 >ovn_ic_sb_db.pid
        ovn-ic-db-node stop; test ! -e ovn_ic_nb_db.pid; test -e ovn_ic_sb_db.pid",
    )?;
    return_to_containers(&site, "A")?;
    zones.check_ports()
}

/// Imitates a reboot of a host with Debian's servers. After a real one, Docker could give the host another address.
fn restart_enabled_units(host: &DebianHost) -> Result<()> {
    host.wait_for("ovn-ic-nbctl show && ovn-ic-sbctl show")?;
    host.run(
        "systemctl stop ovn-ic-db ovn-ovsdb-server-ic-{nb,sb} && systemctl start multi-user.target",
    )
    .map(drop)
}

/// Runs the round trip with a standalone service.
fn service(host: &DebianHost, install: &str) -> Result<()> {
    let mut zones = old_packages(&[host])?;
    host.run(install)?;
    zones.wait_for_conversion()?;
    // The rules stay, as a server that has crashed cannot turn them off.
    enforce_guard(host, "--from $(ip route show default | cut -d ' ' -f 3)")?;
    zones.add_switch_with_ports("newer")?;
    host.run("mkdir /var/lib/ovn/aside-1 && ovn-ic-db pki /etc/ovn/tls && ovn-ic-db-node set OVN_IC_DB_QUIET=false")?;

    host.script(
        r"cd /run/systemd/system; mkdir ovn-ic-db.service.d
        printf '[Service]\nRestart=no\n' >ovn-ic-db.service.d/crash.conf; systemctl daemon-reload
        kill -KILL $(cat /run/ovn/ovn_ic_nb_db.pid)",
    )?;
    host.wait_for(
        "systemctl is-failed ovn-ic-db && rm -r /run/systemd/system/ovn-ic-db.service.d",
    )?;
    host.run(&TEAR_FILES.replace("/etc", "/var/lib"))?;
    let said = host.run("ovn-ic-db-node roll-back && ! ovn-ic-db health --alive")?;
    ensure!(said.contains("the guard is enforcing"), "{said}");
    // A repetition prints only the remaining commands, and the warning, as the files with the rules are still there.
    let said = host.run("ovn-ic-db-node roll-back")?;
    let lines = said
        .lines()
        .filter(|it| !it.contains("the guard is enforcing"));
    for command in lines.skip(1) {
        host.run(command)?;
    }
    restart_enabled_units(host)?;
    zones.reconnect(None)?;
    host.run("ls /etc/ovn/tls/key /var/backups/ovn-*/{aside-1,ovn_ic_nb_db.db}")?;
    zones.check_ports()?;
    zones.add_switch_with_ports("later")?;

    host.run(install)?;
    host.run("ovn-ic-db-node set | grep OVN_IC_DB_QUIET=false")?;
    host.wait_for("ovn-ic-db guard | grep 'is enforcing'")?;
    zones.check_ports()
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn package_keeps_all_ports() -> Result<()> {
    let install = format!("{APT} install /mnt/0.0.1.deb");
    DebianHost::test("bookworm-ovn", |host| service(host, &install))
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn archive_keeps_all_ports() -> Result<()> {
    let install = format!("{APT} remove ovn-ic-db && {INSTALL} && ovn-ic-db-node start");
    with_archive(|host| service(host, &install))
}

/// Imitates a reboot of A, at which an enabled service starts before Docker does, and restarts each `ovn-ic`. A zone
/// then has no memory that could protect it.
fn reboot(site: &Site, zones: &mut Zones<'_>) -> Result<()> {
    site.script(
        "had_container=$(docker kill ovn-ic-db || :); systemctl stop ovn-ic-db; rm -f /run/ovn/*
        ! systemctl is-enabled ovn-ic-db || { systemctl start ovn-ic-db; serves; }
        [ -z \"$had_container\" ] || docker start ovn-ic-db; serves",
    )?;
    zones.reconnect(None)?;
    zones.check_ports()
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn service_moves_to_the_container_and_back_twice() -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old_service('A')?;
    let mut zones = Zones::start(site.hosts("A"), |line| site.script(line))?;
    for (number, link) in [TO_CONTAINER, TO_SERVICE].repeat(2).iter().enumerate() {
        site.follow_on("A", link)?;
        zones.add_switch_with_ports(&format!("move{number}x"))?;
        reboot(&site, &mut zones)?;
    }

    // A script may have the commands with which version 0.5.1 went there and back.
    site.script(
        "systemctl stop ovn-ic-db; ovn-ic-db-node unset OVN_DBDIR
        cp -p /var/lib/ovn/ovn_ic_?b_db.db /etc/ovn/; ovn-ic-db-node start",
    )?;
    zones.add_switch_with_ports("typed")?;
    site.script(
        "ovn-ic-db-node stop; ovn-ic-db repair /etc/ovn/ovn_ic_?b_db.db
        cp --backup=numbered /etc/ovn/ovn_ic_?b_db.db /var/lib/ovn/
        mv -t $(mktemp -d /var/backups/ovn-XXXX) /etc/ovn/ovn_ic_*; systemctl enable ovn-ic-db",
    )?;
    reboot(&site, &mut zones)?;
    site.script("exits 1 'Stop the old servers' ovn-ic-db-node start")?;
    site.follow_on("A", TO_CONTAINER)?;
    reboot(&site, &mut zones)
}

/// The test above has Docker and a stand-in for systemd. This one has the real units, and a `docker` without containers.
#[test]
#[ignore = "too slow for make test: make migration-test"]
fn host_of_a_container_returns_to_debians_units() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        let mut zones = old_packages(&[host])?;
        host.script(
            r#"dpkg-deb --extract /mnt/0.0.1.deb /opt/files; cp /opt/files/usr/*bin/ovn-ic-db* /usr/local/sbin/
            printf '#!/bin/sh\necho No such container; exit 1\n' >/usr/local/sbin/docker; chmod +x /usr/local/sbin/docker
            systemctl stop ovn-ic-db ovn-ovsdb-server-ic-{nb,sb}; mkdir -p /etc/ovn; cp -p /var/lib/ovn/*.db /etc/ovn/
            systemd-run --unit=ours /usr/local/sbin/ovn-ic-db run; serves"#,
        )?;
        zones.add_switch_with_ports("newer")?;
        // While the old servers have their outdated files, those are not replaced.
        host.script(
            "systemctl stop ours; exec 8>>/var/lib/ovn/.ovn_ic_sb_db.db.~lock~
            exits 1 'is using the databases' ovn-ic-db-node roll-back; exec 8>&-
            exits 0 ^healthy ovn-ic-db-node roll-back
            before=$(cat /run/ovn/*.pid); ovn-ic-db-node roll-back; [ \"$before\" = \"$(cat /run/ovn/*.pid)\" ]",
        )?;
        restart_enabled_units(host)?;
        zones.reconnect(None)?;
        zones.check_ports()
    })
}
