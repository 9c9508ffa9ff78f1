//! The change from Debian's package `ovn-ic-db`, and back.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;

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

pub fn takeover_from_debian(host: &DebianHost) -> Result<()> {
    host.apt("install --no-install-recommends ovn-ic-db ovn-common")?;
    host.wait_for(&format!("ovn-ic-nbctl ts-add {SWITCH}"))?;
    host.wait_for("ovn-ic-sbctl init")?;
    let before = host.run("sha256sum /var/lib/ovn/*.db")?;

    let output = host.apt("install /mnt/0.0.1.deb")?;
    ensure!(output.contains("copied to /etc/ovn"), "{output}");
    ensure!(output.matches("playbook").count() == 1, "{output}");
    // The old servers had only Unix sockets.
    ensure!(output.contains("had no TCP port"), "{output}");
    ensure!(!output.contains("enable --now"), "{output}");
    host.run("! systemctl is-active ovn-ic-db && ! systemctl is-enabled ovn-ic-db && ! ovn-ic-db-node start")?;
    let decision = "ovn-ic-db-node set OVN_IC_DB_LISTEN=::";
    ensure!(output.contains(decision), "{output}");
    host.run(&format!("{decision} && ovn-ic-db-node start"))?;
    host.run("! ovn-ic-nbctl ts-list | grep -F '(ts)'")?;
    check_served(host)?;
    ensure!(host.run("sha256sum /var/lib/ovn/*.db")? == before);
    // Both packages rotate logs in the same directory.
    host.run("logrotate --force /etc/logrotate.conf")?;
    // Removing the last settings of the old package does not disable the service.
    host.apt("purge ovn-ic-db")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    check_served(host)?;

    host.run("ovn-ic-nbctl ts-add newer")?;
    // Without a rollback, Debian's units would serve the files from before that switch.
    host.apt("install ovn-ic-db")?;
    host.run("! systemctl start ovn-ic-db && ! systemctl start ovn-ovsdb-server-ic-nb && ! pidof ovsdb-server")?;
    ensure!(host.run("sha256sum /var/lib/ovn/*.db")? == before);
    let output = host.apt("install /mnt/0.0.1.deb")?;
    ensure!(output.contains("playbook"), "{output}");
    check_served(host)?;
    host.follow_as("A", "upgrade.md#roll-back-to-debians-package")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    host.run("! test -e /usr/bin/ovn-ic-db")?;
    let switches = host.wait_for("ovn-ic-nbctl ts-list")?;
    ensure!(
        switches.contains(SWITCH) && switches.contains("newer"),
        "{switches}"
    );
    host.run("test ! -e /etc/logrotate.d/ic-db")?;

    // Another rollback may leave the files in place. This package does not choose between the two databases.
    host.run("cp -p /var/backups/ovn-*/ovn_ic_?b_db.db /etc/ovn/")?;
    host.run("ovn-ic-nbctl ts-add later")?;
    let output = host.apt("install /mnt/0.0.1.deb")?;
    ensure!(output.contains("may be newer than those"), "{output}");
    host.run("! systemctl is-active ovn-ic-db && ! systemctl is-enabled ovn-ic-db")?;
    host.apt("install ovn-ic-db")?;
    host.run("! find /etc/systemd -name zz-ovn-ic-db.conf | grep .")?;
    host.apt("purge ovn-ic-db-server")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    host.wait_for("ovn-ic-nbctl ts-list | grep later")?;
    Ok(())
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

/// Moves the databases back to the directory of the old servers, and then rolls back from there.
pub fn databases_return_to_their_volume(host: &DebianHost) -> Result<()> {
    let output = migrate(host)?;
    ensure!(output.contains("persistent volume"), "{output}");
    host.run("ovn-ic-nbctl ts-add newer")?;
    host.follow_as("A", "upgrade.md#keep-the-databases-in-varlibovn")?;
    host.run("ovn-ic-nbctl ts-add later && ovn-ic-db compact")?;
    host.reboot()?;
    check_served(host)?;
    host.run("ovn-ic-nbctl list Transit_Switch newer later && ! ls /etc/ovn/ovn_ic_*")?;
    host.follow_as("A", "upgrade.md#roll-back-to-debians-package")?;
    check_old_servers_have(host, "newer later")
}

#[test]
fn debian_12_returns_the_databases_to_their_volume() -> Result<()> {
    DebianHost::test("bookworm-ovn", databases_return_to_their_volume)
}

#[test]
fn debian_12_keeps_a_port_with_tls_only() -> Result<()> {
    DebianHost::test("bookworm-ovn", takeover_with_tls_only)
}

#[test]
fn debian_12_replaces_ovn_ic_db() -> Result<()> {
    DebianHost::test("bookworm-ovn", takeover_from_debian)
}
