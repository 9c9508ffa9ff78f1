//! The archive beside OVN's RPM packages and other units of its name. SELinux is only a stand-in for `getenforce`.

use anyhow::{Context, Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::repository;

use super::{INSTALL, with_archive};
use crate::docker::package::{check_files_are_written, check_served, create_switch};

const START: &str = "ovn-ic-db-node start";
const ENFORCE: &str =
    "printf '#!/bin/sh\\necho Enforcing\\n' >/usr/sbin/getenforce && chmod +x /usr/sbin/getenforce";
const MAIN_PROCESS: &str = "systemctl show --property=MainPID --value ovn-ic-db";
const UNIT: &str = "/etc/systemd/system/ovn-ic-db.service";
const CAP_DAC_OVERRIDE: u64 = 2;

/// Checks that a command fails for this cause and stops nothing, and runs the first remedy that it suggests.
fn follow_advice(host: &DebianHost, command: &str, cause: &str) -> Result<()> {
    let before = host.run(MAIN_PROCESS)?;
    let output = host.run(&format!("! {command}"))?;
    ensure!(
        output.contains(cause) && host.run(MAIN_PROCESS)? == before,
        "{output}"
    );
    let mut commands = output.split('`').skip(1).step_by(2);
    let remedy = commands.find(|it| !it.starts_with("ovn-ic-db check"));
    host.run(remedy.context(output.clone())?).map(drop)
}

/// Starts the old servers with these options, and installs the archive.
fn install_beside_rpm_servers(host: &DebianHost, options: &str) -> Result<()> {
    host.copy_file(
        &repository().join("tests/soak/archive/rpm-host.sh"),
        "/opt/rpm-host.sh",
    )?;
    host.run(&format!(
        r#"sh /opt/rpm-host.sh && echo OVN_IC_DB_OPTS=\" {options} \" >>/etc/sysconfig/ovn-ic-db"#
    ))?;
    host.run("systemctl enable --now ovn-ic-db && ovn-ic-nbctl ts-add kept")?;
    host.run(&format!(
        "{INSTALL} && ovn-ic-nbctl ts-list && ! systemctl is-enabled ovn-ic-db"
    ))
    .map(drop)
}

/// Also stops the old servers.
fn replace_rpm_servers(host: &DebianHost, options: &str) -> Result<()> {
    install_beside_rpm_servers(host, options)?;
    follow_advice(host, START, "is in use by process")?;
    host.run("! ovn-ic-nbctl ts-list && ! systemctl start ovn-ic-db && systemctl stop ovn-ic-db")
        .map(drop)
}

/// Checks that the local `ovn-ic` gets a new switch through the Unix sockets.
fn check_zone_follows(host: &DebianHost, switch: &str) -> Result<()> {
    host.run(&format!("ovn-ic-nbctl ts-add {switch}"))?;
    host.wait_for(&format!("ovn-nbctl get Logical_Switch {switch} name"))
        .map(drop)
}

/// Checks the server's user and capabilities, and that it has inaccessible paths exactly if it has capabilities.
fn check_identity(host: &DebianHost, user: &str, capabilities: u64) -> Result<()> {
    let process = format!("/proc/$({MAIN_PROCESS})");
    host.run(&format!(
        r#"grep -P "^Uid:\t$(id -u {user})\t" {process}/status"#
    ))?;
    host.run(&format!(
        "grep CapBnd:.{capabilities:016x} {process}/status"
    ))?;
    let mounts = host.run(&format!("cat {process}/mounts"))?;
    ensure!(
        mounts.contains("/etc/shadow") == (capabilities != 0),
        "{mounts}"
    );
    Ok(())
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn rpm_servers_are_replaced_and_their_zone_stays_connected() -> Result<()> {
    with_archive(|host| {
        replace_rpm_servers(
            host,
            "--db-ic-{nb,sb}-{create-insecure-remote=yes,addr=$(hostname -i)}",
        )?;
        // With an archive, the command runs the installer between the take-over and the start.
        host.run(&format!(
            "{START} /opt/first.tar.gz && ! ovn-ic-nbctl --db=tcp:127.0.0.1:6645 ts-list"
        ))?;
        check_zone_follows(host, "first")?;
        host.run("systemctl restart ovn-northd ovn-ic")?;
        check_files_are_written(host)?;
        check_zone_follows(host, "second")?;
        host.run(
            "setpriv --reuid=1 --regid=1 --clear-groups ovn-ic-nbctl ts-list 2>&1 | grep denied",
        )?;

        host.run(&format!("{ENFORCE} && {START}"))?;
        check_identity(host, "ovn-ic-db", CAP_DAC_OVERRIDE)?;
        // A mount that SELinux forbids fails in the same way.
        host.run(&format!(r"mkdir -p {UNIT}.d && printf '[Service]\nInaccessiblePaths=/missing\n' >{UNIT}.d/override.conf"))?;
        host.run("systemctl daemon-reload")?;
        follow_advice(host, START, "Permission denied")?;
        host.run(START)?;
        check_identity(host, "openvswitch", 0)?;
        check_zone_follows(host, "third")?;

        // RHEL has no directory for backups.
        host.run(&format!("rm -r {UNIT}.d/override.conf /var/backups"))?;
        host.run("ovn-ic-db-node roll-back | grep '^  ' | sh -e")?;
        host.run("ovn-ic-nbctl ts-list | grep kept && ovn-ic-nbctl ts-list | grep third")
            .map(drop)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn databases_in_our_own_directory_wait_for_the_take_over() -> Result<()> {
    with_archive(|host| {
        host.run(
            "mkdir -p /etc/ovn /etc/sysconfig && echo OVN_DBDIR=/etc/ovn >/etc/sysconfig/ovn-ic-db",
        )?;
        install_beside_rpm_servers(
            host,
            "--db-ic-{nb,sb}-{create-insecure-remote=yes,addr=$(hostname -i)}",
        )?;
        host.run("systemctl stop ovn-ic-db && ! systemctl start ovn-ic-db && ! pidof ovn-ic-db")?;
        host.run(&format!(
            "{START} /opt/first.tar.gz && ! ovn-ic-nbctl --db=tcp:127.0.0.1:6645 ts-list"
        ))?;
        host.run(&format!("{INSTALL} && systemctl restart ovn-ic-db"))?;
        check_served(host)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn selinux_host_with_ovn_runs_the_server_as_its_user() -> Result<()> {
    with_archive(|host| {
        host.run(ENFORCE)?;
        replace_rpm_servers(host, "")?;
        host.run(&format!("! {START}"))?;
        follow_advice(host, START, "had no TCP port")?;
        host.run(&format!(
            "{START} && ! ovn-ic-nbctl --db=tcp:$(hostname -i):6645 ts-list"
        ))?;

        host.run("ovn-ic-db pki /etc/ovn/tls && ovn-ic-db-node set OVN_IC_DB_LISTEN=0.0.0.0")?;
        host.run(r"sed -Ei 's,^#(ENABLE_SSL=|.*=/etc/ovn/tls/),\1,' /etc/default/ovn-ic-db")?;
        follow_advice(host, START, "/etc/ovn/tls/")?;
        host.run(START)?;
        host.reboot()?;
        check_identity(host, "openvswitch", 0)?;
        host.run("systemctl start ovn-northd ovn-ic")?;
        check_files_are_written(host)?;
        check_zone_follows(host, "first")?;

        host.run(&format!(
            "echo OVN_USER_ID=root:root >/etc/sysconfig/ovn && {START} 2>&1 | grep 'not be root'"
        ))?;
        check_served(host)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn selinux_host_without_ovn_runs_the_server_as_its_own_user() -> Result<()> {
    with_archive(|host| {
        host.run(&format!("{ENFORCE} && {INSTALL} && {START}"))?;
        create_switch(host)?;
        // A pod of Kube-OVN does this when it starts. It fails if the server renames a file meanwhile.
        host.wait_for("chown -R root: /etc/ovn /run/ovn /var/log/ovn")?;
        host.reboot()?;
        check_identity(host, "ovn-ic-db", 0)?;
        check_files_are_written(host)?;

        // That user must also be able to read the keys after each of the manual's changes.
        host.follow_as("A", "tls.md#create-the-keys")?;
        follow_advice(host, START, "/etc/ovn/tls/")?;
        host.run(START)?;
        for link in [
            "tls.md#renew-the-certificates",
            "tls.md#replace-the-ca",
            "tls.md#remove-the-old-ca",
        ] {
            host.follow_edited("A", link, |it| it.replace("ovn-ic-db-node copy-to", ":"))?;
            host.run(START)?;
        }
        Ok(())
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn only_a_unit_of_another_program_is_refused() -> Result<()> {
    with_archive(|host| {
        let old = r"printf '[Service]\nExecStart=\nExecStart=/usr/share/ovn/scripts/ovn-ctl start_ic_ovsdb\n'";
        for command in [INSTALL, START] {
            for obstacle in [
                "systemctl mask ovn-ic-db".to_owned(),
                "systemctl mask --runtime ovn-ic-db".to_owned(),
                format!("{old} >{UNIT}"),
                format!("mkdir -p {UNIT}.d && {old} >{UNIT}.d/local.conf"),
            ] {
                host.run(&obstacle)?;
                follow_advice(host, command, "/systemd/system/ovn-ic-db.service")?;
            }
            host.run(command)?;
        }
        // This is what `systemctl edit --full` does.
        host.run(&format!(
            "cp /usr/local/lib/systemd/system/ovn-ic-db.service {UNIT}"
        ))?;
        host.run(&format!(
            "{INSTALL} && systemctl is-enabled ovn-ic-db && {START}"
        ))
        .map(drop)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn earlier_archive_is_upgraded_and_comes_back() -> Result<()> {
    let earlier =
        std::env::var_os("EARLIER_ARCHIVE").context("EARLIER_ARCHIVE must name an archive")?;
    with_archive(|host| {
        host.copy_file(earlier.as_ref(), "/opt/earlier.tar.gz")?;
        host.run(&format!(
            "tar -xf /opt/earlier.tar.gz -C /srv && /srv/ovn-ic-db-*/install && {START}"
        ))?;
        create_switch(host)?;
        for archive in ["first", "earlier"] {
            host.run(&format!("{START} /opt/{archive}.tar.gz"))?;
            host.run("test $(find /usr -name ovn-ic-db.service | wc -l) = 1")?;
            host.reboot()?;
            check_served(host)?;
        }
        Ok(())
    })
}
