//! Sequences from the model of a host's life, under the real systemd.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;

use super::copy_earlier_package;
use crate::docker::package::takeover::{check_old_servers_have, start_old_servers};

const CURRENT: &str = "install /mnt/0.0.2.deb";
const EARLIER: &str = "install --allow-downgrades /opt/earlier.deb";
const RECORD: &str = "/etc/ovn/ovn-ic-db.derived";
const TEMPLATE: &str = "echo '# Managed by a playbook' >/etc/default/ovn-ic-db";
const DELETE_AT_PURGE: &str =
    "echo ovn-ic-db-server ovn-ic-db-server/remove-databases boolean true | debconf-set-selections";
const STOP_OLD_SERVERS: &str = "systemctl stop ovn-ic-db ovn-ovsdb-server-ic-{nb,sb}";
const ROLL_BACK: &str = "migrate-service.md#return-from-the-package";

/// Runs a test on a host whose old servers admit only local clients.
fn with_old_servers(test: fn(&DebianHost) -> Result<()>) -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        copy_earlier_package(host)?;
        start_old_servers(host)?;
        host.run("ovn-ic-nbctl del-connection && ovn-ic-sbctl del-connection")?;
        listen_at(host, "127.0.0.1")?;
        test(host)
    })
}

/// Gives the old servers options for an address. Unlike rows, they would not restrict a server that has lost its settings.
fn listen_at(host: &DebianHost, address: &str) -> Result<()> {
    let options = format!("--db-ic-{{nb,sb}}-{{create-insecure-remote=yes,addr={address}}}");
    let line = format!(r#"echo "OVN_CTL_OPTS='$(echo {options})'" >/etc/default/ovn-ic"#);
    host.run(&line).map(drop)
}

fn add_newer_data(host: &DebianHost) -> Result<()> {
    host.run("ovn-ic-nbctl ts-add newer")?;
    check_serves(host)
}

/// Checks that the server has the newest switch and none of its own making, and admits only local clients.
fn check_serves(host: &DebianHost) -> Result<()> {
    host.run("systemctl is-active ovn-ic-db")?;
    let switches = host.wait_for("ovn-ic-nbctl --db=tcp:127.0.0.1:6645 ts-list")?;
    ensure!(
        switches.contains("(newer)") && !switches.contains("(ts)"),
        "{switches}"
    );
    host.run("! ovn-ic-nbctl --timeout=5 --db=tcp:$(hostname -i):6645 ts-list")?;
    Ok(())
}

/// Hides a directory until the next boot, and checks that nothing starts a server.
fn lose_mount(host: &DebianHost, directory: &str) -> Result<()> {
    host.run(&format!(
        "systemctl stop ovn-ic-db && mount -t tmpfs none {directory}"
    ))?;
    host.run("! systemctl start ovn-ic-db && systemctl stop ovn-ic-db")?;
    for command in ["start --if-changed", "roll-back"] {
        let output = host.run(&format!("! ovn-ic-db-node {command}"))?;
        ensure!(
            output.contains(&format!("{directory} has no databases")),
            "{output}"
        );
    }
    host.run(&format!("! ls {directory}/ovn_ic_*")).map(drop)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn template_and_purge_neither_stop_nor_open_the_server() -> Result<()> {
    with_old_servers(|host| {
        host.apt(CURRENT)?;
        add_newer_data(host)?;
        host.run(&format!(
            "{TEMPLATE} && ovn-ic-db-node start --if-changed | grep ^unchanged"
        ))?;
        host.run("test $(wc -l </etc/default/ovn-ic-db) = 1")?;
        host.run("ovn-ic-db-node set | grep -x OVN_DBDIR=/var/lib/ovn")?;
        host.reboot()?;
        check_serves(host)?;

        host.apt("purge ovn-ic-db-server")?;
        host.apt(CURRENT)?;
        host.run("! systemctl is-active ovn-ic-db && ovn-ic-db-node start")?;
        check_serves(host)?;
        host.run("ovn-ic-db-node unset OVN_IC_DB_LISTEN && ovn-ic-db-node start")?;
        host.run("ovn-ic-nbctl --db=tcp:$(hostname -i):6645 ts-list")?;

        host.run(DELETE_AT_PURGE)?;
        host.apt("purge ovn-ic-db-server")?;
        host.run(&format!("test ! -e {RECORD}")).map(drop)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn record_outlasts_an_upgrade_but_not_an_earlier_rollback() -> Result<()> {
    with_old_servers(|host| {
        listen_at(host, "0.0.0.0")?;
        host.apt(EARLIER)?;
        host.apt(CURRENT)?;
        host.run(&format!("grep -x OVN_IC_DB_LISTEN=0.0.0.0 {RECORD}"))?;
        host.apt(EARLIER)?;
        host.follow_as("A", ROLL_BACK)?;
        host.wait_for("ovn-ic-nbctl show && ovn-ic-sbctl show")?;
        listen_at(host, "127.0.0.1")?;
        host.run(TEMPLATE)?;
        host.apt(CURRENT)?;
        add_newer_data(host)?;
        host.run(&format!("{TEMPLATE} && systemctl restart ovn-ic-db"))?;
        check_serves(host)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn server_without_its_volume_starts_empty_only_on_purpose() -> Result<()> {
    with_old_servers(|host| {
        host.apt(CURRENT)?;
        add_newer_data(host)?;
        host.run(TEMPLATE)?;
        lose_mount(host, "/var/lib/ovn")?;
        host.run("{ ovn-ic-db-node start 2>&1 || true; } | grep -o 'ovn-ic-db-node set-aside[^`]*' | sh -e")?;
        host.run("systemctl is-active ovn-ic-db && test -z \"$(ovn-ic-nbctl ts-list)\"")?;
        host.reboot()?;
        check_serves(host)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn outdated_databases_do_not_win_while_the_default_directory_is_not_mounted() -> Result<()> {
    with_old_servers(|host| {
        host.run(&format!(
            "{STOP_OLD_SERVERS} && mkdir -p /etc/ovn && cp -p /var/lib/ovn/*.db /etc/ovn/"
        ))?;
        host.apt(EARLIER)?;
        host.run("ovn-ic-db-node start")?;
        host.apt(CURRENT)?;
        host.run("ovn-ic-db-node start --if-changed | grep ^unchanged")?;
        add_newer_data(host)?;
        lose_mount(host, "/etc/ovn")?;
        host.reboot()?;
        check_serves(host)?;

        host.follow_as("A", ROLL_BACK)?;
        host.run(&format!(
            "test ! -e {RECORD} && ! grep ^OVN_DBDIR /etc/default/ovn-ic-db"
        ))?;
        host.apt(CURRENT)?;
        check_serves(host)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn backup_is_restored_into_the_recorded_directory() -> Result<()> {
    with_old_servers(|host| {
        host.apt(CURRENT)?;
        add_newer_data(host)?;
        host.run(&format!("{TEMPLATE} && ovn-ic-db backup /opt/saved"))?;
        host.run("systemctl stop ovn-ic-db && rm -r /var/lib/ovn/ovn_ic_*")?;
        let output = host.run("! ovn-ic-db restore --to /etc/ovn /opt/saved")?;
        ensure!(output.contains("use --to /var/lib/ovn"), "{output}");
        host.run("ovn-ic-db restore --to /var/lib/ovn /opt/saved && ovn-ic-db-node start")?;
        check_serves(host)?;
        host.run(TEMPLATE)?;
        host.reboot()?;
        check_serves(host)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn own_directory_of_the_old_service_outlasts_a_template_and_a_purge() -> Result<()> {
    with_old_servers(|host| {
        host.run(STOP_OLD_SERVERS)?;
        host.run("mv /var/lib/ovn /srv/ic && echo OVN_DBDIR=/srv/ic >>/etc/default/ovn-ic")?;
        host.apt(CURRENT)?;
        add_newer_data(host)?;
        // Deleting other databases than the node's leaves its record.
        host.run("cp /srv/ic/ovn_ic_nb_db.db /etc/ovn/")?;
        host.run(DELETE_AT_PURGE)?;
        host.apt("purge ovn-ic-db-server")?;
        host.run(&format!("test -e {RECORD} && ! ls /etc/ovn/ovn_ic_*"))?;
        host.apt(CURRENT)?;
        host.run(&format!("{TEMPLATE} && ovn-ic-db-node start"))?;
        check_serves(host)?;
        lose_mount(host, "/srv/ic")?;
        host.reboot()?;
        check_serves(host)?;
        host.follow_as("A", ROLL_BACK)?;
        check_old_servers_have(host, "newer")
    })
}
