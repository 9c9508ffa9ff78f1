//! The change from Debian's package `ovn-ic-db`, and back.

use anyhow::{Context, Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::steps;

use crate::docker::package::{SWITCH, check_served};

/// Starts Debian's servers with TCP ports and a switch.
pub fn start_old_servers(host: &DebianHost) -> Result<()> {
    host.apt("install --no-install-recommends ovn-ic-db ovn-common")?;
    host.wait_for(&format!(
        "ovn-ic-nbctl set-connection ptcp:6645 -- ts-add {SWITCH}"
    ))?;
    host.wait_for("ovn-ic-sbctl set-connection ptcp:6646")
        .map(drop)
}

/// Starts Debian's servers, and replaces them. Returns the installer's output.
pub fn migrate(host: &DebianHost) -> Result<String> {
    start_old_servers(host)?;
    let output = host.apt("install /mnt/0.0.1.deb")?;
    check_served(host)?;
    Ok(output)
}

/// Checks that after a reboot, Debian's servers have the switch of [`start_old_servers`] and these others.
pub fn check_old_servers_have(host: &DebianHost, newer: &str) -> Result<()> {
    host.reboot()?;
    host.wait_for("ovn-ic-sbctl show && ovn-ic-nbctl show")?;
    host.run(&format!(
        "pidof ovsdb-server && ovn-ic-nbctl list Transit_Switch {SWITCH} {newer}"
    ))
    .map(drop)
}

/// The arguments with which `apt` installs Debian's package despite our pin.
pub const FORCE_DEBIANS: &str =
    "install ovn-ic-db=$(apt-cache madison ovn-ic-db | awk '{print $3; exit}')";

pub fn takeover_from_debian(host: &DebianHost) -> Result<()> {
    host.apt("install --no-install-recommends ovn-ic-db ovn-common")?;
    host.wait_for(&format!("ovn-ic-nbctl ts-add {SWITCH}"))?;
    host.wait_for("ovn-ic-sbctl init")?;
    let before = host.run("cat /var/lib/ovn/*.db | sha256sum")?;

    let output = host.apt("install /mnt/0.0.1.deb")?;
    // The old servers had only Unix sockets.
    ensure!(output.contains("had no TCP port"), "{output}");
    ensure!(!output.contains("enable --now"), "{output}");
    host.run("! systemctl is-active ovn-ic-db && ! systemctl is-enabled ovn-ic-db && ! ovn-ic-db-node start")?;
    check_systemctl_starts_nothing(host)?;
    let decision = "ovn-ic-db-node set OVN_IC_DB_LISTEN=::";
    ensure!(output.contains(decision), "{output}");
    host.run(&format!("{decision} && ovn-ic-db-node start"))?;
    host.run("! ovn-ic-nbctl ts-list | grep -F '(ts)' && ! ls /etc/ovn/ovn_ic_*")?;
    check_served(host)?;
    ensure!(host.run("cat /var/backups/ovn-before-*/*.db | sha256sum")? == before);
    // Both packages rotate logs in the same directory.
    host.run("logrotate --force /etc/logrotate.conf")?;
    // Removing the last settings of the old package does not disable the service.
    host.apt("purge ovn-ic-db")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    ensure!(host.apt("install ovn-ic-db").is_err());
    check_served(host)?;

    host.run("ovn-ic-nbctl ts-add newer")?;
    // Without a rollback, Debian's units would convert the files back unchecked.
    host.apt(FORCE_DEBIANS)?;
    host.run("! systemctl start ovn-ic-db && ! systemctl start ovn-ovsdb-server-ic-nb && ! pidof ovsdb-server")?;
    host.apt("install /mnt/0.0.1.deb")?;
    check_served(host)?;
    host.follow_as("A", "migrate-service.md#return-from-the-package")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    host.run("! test -e /usr/bin/ovn-ic-db")?;
    host.wait_for(&format!("ovn-ic-nbctl list Transit_Switch {SWITCH} newer"))?;
    host.run("test ! -e /etc/logrotate.d/ic-db && ! ls -d /etc/systemd/system/ovn-*.d")?;

    // The directory that the first migration has set must not let a refused one through.
    host.run("ovn-ic-nbctl ts-add later && sed -i /^OVN_IC_DB_LISTEN/d /etc/default/ovn-ic-db")?;
    host.apt("install /mnt/0.0.1.deb")?;
    check_systemctl_starts_nothing(host)?;
    host.apt(FORCE_DEBIANS)?;
    host.run("systemctl enable --now ovn-ic-db")?;

    // Another rollback may leave files in /etc/ovn. This package does not choose between the two databases.
    host.run("cp -p /var/backups/ovn-before-*/ovn_ic_?b_db.db /etc/ovn/")?;
    let output = host.apt("install /mnt/0.0.1.deb")?;
    ensure!(output.contains("may be newer than those"), "{output}");
    host.run("! systemctl is-active ovn-ic-db && ! systemctl is-enabled ovn-ic-db")?;
    host.apt(FORCE_DEBIANS)?;
    host.run("! find /etc/systemd -name 'zz-*.conf' | grep .")?;
    host.apt("purge ovn-ic-db-server")?;
    host.run("systemctl enable --now ovn-ic-db")?;
    host.wait_for("ovn-ic-nbctl ts-list | grep later")?;
    Ok(())
}

fn check_systemctl_starts_nothing(host: &DebianHost) -> Result<()> {
    host.run("! systemctl start ovn-ic-db && systemctl stop ovn-ic-db && ! ls /etc/ovn/ovn_ic_*")
        .map(drop)
}

/// The keys are where `ovs-pki` keeps them, and only root can read them.
fn takeover_with_tls_only(host: &DebianHost) -> Result<()> {
    host.apt("install --no-install-recommends ovn-ic-db ovn-common")?;
    let keys = "/var/lib/openvswitch/pki/ic";
    host.run(&format!(
        "dpkg-deb --extract /mnt/0.0.1.deb /opt/files && umask 077 && /opt/files/usr/bin/ovn-ic-db pki {keys}"
    ))?;
    let rows = format!("set-ssl {keys}/key {keys}/cert {keys}/cacert -- set-connection");
    host.wait_for(&format!("ovn-ic-nbctl {rows} pssl:6645 -- ts-add {SWITCH}"))?;
    host.wait_for(&format!("ovn-ic-sbctl {rows} pssl:6646"))?;

    host.apt("install /mnt/0.0.1.deb")?;
    let with_tls = "ovn-ic-nbctl --db=ssl:127.0.0.1:6645 -p key -c cert -C cacert ts-list";
    // The tool gives up on a TLS handshake after a second.
    host.wait_for(&format!("cd {keys} && {with_tls} | grep {SWITCH}"))?;
    host.run("ovn-ic-db health --timeout=120")?;
    host.run("! ovn-ic-nbctl --timeout=5 --db=tcp:127.0.0.1:6645 ts-list")?;

    host.run(&format!("rm {keys}/key && ! systemctl restart ovn-ic-db"))?;
    host.wait_for(&format!(
        "journalctl --unit=ovn-ic-db | grep '{keys}/key.*OVN_IC_DB_PLAINTEXT=allow'"
    ))?;
    host.run("sed -i 's/^#OVN_IC_DB_PLAINTEXT/OVN_IC_DB_PLAINTEXT/' /etc/default/ovn-ic-db")?;
    host.run("systemctl restart ovn-ic-db")?;
    check_served(host)
}

/// Follows the manual on a host whose databases are served in place, and then rolls back.
pub fn databases_stay_on_their_volume(host: &DebianHost) -> Result<()> {
    start_old_servers(host)?;
    host.run("ovn-ic-nbctl set-connection ptcp:6645:$(hostname -i)")?;
    host.run("ovn-ic-sbctl set-connection ptcp:6646:$(hostname -i)")?;
    host.apt("install /mnt/0.0.1.deb")?;
    check_served(host)?;
    host.run("ovn-ic-db-node set | grep -x OVN_IC_DB_LISTEN=rows")?;
    host.run("ovn-ic-nbctl ts-add newer && ovn-ic-db compact")?;
    // The sockets of the rows are no obstacle to a restart.
    host.run("ovn-ic-db-node set OVN_IC_DB_LISTEN=$(hostname -i) && ovn-ic-db-node start")?;

    let backup = "/var/backups/ovn-ic-db/manual";
    host.run(&format!(
        "ovn-ic-db backup {backup} && ovn-ic-db-node set-aside"
    ))?;
    let output = host.run(&format!("! ovn-ic-db restore --to /etc/ovn {backup}"))?;
    ensure!(output.contains("use --to /var/lib/ovn"), "{output}");
    let steps = steps("lost-majority.md#all-nodes-are-lost")?;
    let restore = steps.iter().find(|it| it.command.contains("restore --to"));
    host.run(&restore.context("no restore")?.command)?;
    host.run("ovn-ic-db-node start && ovn-ic-nbctl ts-add later")?;
    // Docker may give the host another address.
    host.run("ovn-ic-db-node set OVN_IC_DB_LISTEN=0.0.0.0")?;
    host.reboot()?;
    check_served(host)?;
    host.run("ovn-ic-nbctl list Transit_Switch newer later && ! ls /etc/ovn/ovn_ic_*")?;
    host.follow_as("A", "migrate-service.md#return-from-the-package")?;
    check_old_servers_have(host, "newer later")
}

#[test]
fn debian_12_keeps_the_databases_on_their_volume() -> Result<()> {
    DebianHost::test("bookworm-ovn", databases_stay_on_their_volume)
}

/// Migrates a host whose `/var/lib/ovn` is a volume in the way of version 0.10.0, which copied the databases.
pub fn migrate_to_default_directory(host: &DebianHost, package: &str) -> Result<()> {
    host.run("mkdir -p /var/lib/ovn && mount -t tmpfs volume /var/lib/ovn")?;
    start_old_servers(host)?;
    host.run("systemctl stop ovn-ic-db ovn-ovsdb-server-ic-{nb,sb}")?;
    host.run("mkdir -p /etc/ovn && cp -p /var/lib/ovn/*.db /etc/ovn/")?;
    host.apt(&format!("install {package}"))?;
    host.run("ovn-ic-db-node start").map(drop)
}

/// Checks that the outdated files on the volume do not win, and moves the current ones there as `doctor` says.
pub fn return_to_the_volume(host: &DebianHost) -> Result<()> {
    host.run("ovn-ic-nbctl ts-add current && ! grep current /var/lib/ovn/ovn_ic_nb_db.db")?;
    let output = host.run("ovn-ic-db-node set OVN_DBDIR=/var/lib/ovn && ! ovn-ic-db-node start")?;
    ensure!(output.contains("may be newer"), "{output}");
    host.run("ovn-ic-db-node unset OVN_DBDIR && ovn-ic-db backup /opt/saved")?;
    let output = host.run("! ovn-ic-db restore --to /var/lib/ovn /opt/saved")?;
    ensure!(output.contains("use --to /etc/ovn"), "{output}");

    let link = "upgrade.md#keep-the-databases-in-varlibovn";
    let advice = host.wait_for("{ ovn-ic-db doctor || true; } | grep -B20 'key: volume-'")?;
    let words = |text: &str| String::from_iter(text.replace('\\', "").split_whitespace());
    for step in steps(link)?.iter().filter(|it| it.host == "A") {
        ensure!(words(&advice).contains(&words(&step.command)), "{advice}");
    }
    host.follow_as("A", link)?;
    host.run("ovn-ic-nbctl list Transit_Switch current && ! ls /etc/ovn/ovn_ic_*")?;
    check_served(host)
}

#[test]
fn debian_12_returns_copied_databases_to_their_volume() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        migrate_to_default_directory(host, "/mnt/0.0.1.deb")?;
        return_to_the_volume(host)
    })
}

#[test]
fn debian_12_keeps_a_port_with_tls_only() -> Result<()> {
    DebianHost::test("bookworm-ovn", takeover_with_tls_only)
}

#[test]
fn debian_12_replaces_ovn_ic_db() -> Result<()> {
    DebianHost::test("bookworm-ovn", takeover_from_debian)
}
