//! Tests the service alongside other programs that use its directories, and on a machine that is not ready for it.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;

use crate::docker::package::{check_files_are_written, check_served, create_switch};

const SHARED_DIRECTORIES: &str = "/etc/ovn /run/ovn /var/log/ovn";
/// The units of `ovn-central`. Each one runs `chown -R` on the shared directories when it starts.
const OVN_CENTRAL: &str = "ovn-ovsdb-server-nb ovn-ovsdb-server-sb ovn-northd";

fn owners_and_modes(host: &DebianHost) -> Result<String> {
    host.run(&format!("stat --format='%n %U:%G %a' {SHARED_DIRECTORIES}"))
}

/// Checks that the service works with the directories as they are, and leaves them so.
fn check_directories_are_kept(host: &DebianHost) -> Result<()> {
    let before = owners_and_modes(host)?;
    check_files_are_written(host)?;
    let after = owners_and_modes(host)?;
    ensure!(before == after, "{before}became\n{after}");
    Ok(())
}

fn beside_ovn_central(host: &DebianHost) -> Result<()> {
    host.run(&format!("systemctl restart {OVN_CENTRAL}"))?;
    host.wait_for("ovn-nbctl show && ovn-sbctl show")?;
    host.run("test $(stat --format=%U /etc/ovn/ovn_ic_nb_db.db) = root")?;
    check_directories_are_kept(host)?;
    host.run("ovn-nbctl show")?;
    host.run(&format!("systemctl stop {OVN_CENTRAL}"))?;
    Ok(())
}

/// Does what the pods of Kube-OVN do when they start.
fn beside_kube_ovn(host: &DebianHost) -> Result<()> {
    // The status of `chown -R` is not checked, as a temporary file of the server may vanish meanwhile.
    let chown = format!(
        "chown -R nobody: {SHARED_DIRECTORIES}; test $(stat --format=%U /run/ovn) = nobody"
    );
    host.run(&format!("{chown} && chmod 700 /etc/ovn"))?;
    host.run("rm /run/ovn/*.pid /run/ovn/*.ctl")?;
    host.wait_for("ls /run/ovn/ovn_ic_{nb,sb}_db.{pid,ctl} && ovn-ic-db health")?;
    host.run(&chown)?;
    check_directories_are_kept(host)?;

    // A crash leaves pid files and sockets, here of another user.
    host.run(&format!(
        "{chown} && systemctl kill --signal=KILL ovn-ic-db"
    ))?;
    host.wait_for("test $(stat --format=%U /run/ovn/ovn_ic_sb_db.pid) = ovn-ic-db")?;
    host.run("systemctl start ovn-ic-db")?;
    check_served(host)?;
    host.run("! journalctl --unit=ovn-ic-db | grep -iE 'denied|not permitted'")?;
    Ok(())
}

/// Checks that the capability which ignores modes opens nothing else for writing, and that secrets stay hidden.
fn check_confinement(host: &DebianHost) -> Result<()> {
    let secrets = "/var/lib/rancher /var/lib/docker /var/snap/microk8s /run/k3s /etc/rancher";
    host.run(&format!(
        "for at in {secrets}; do mkdir -p $at && echo secret > $at/token; done"
    ))?;
    let secrets_are_hidden = format!("! grep -rqs secret {secrets}");
    // These commands have the user, the capability and the mounts of the server. If one fails, the start does.
    let commands = [
        "touch /etc/ovn/new",
        "! touch /etc/new",
        "! touch /run/new",
        "! touch /var/lib/ovn/new",
        "! grep -q root /etc/shadow",
        &secrets_are_hidden,
    ];
    let setting = format!("ExecStartPost=sh -c \"{}\"", commands.join(" && "));
    add_drop_in(host, "test", &setting)?;
    host.run("systemctl restart ovn-ic-db && rm /etc/ovn/new")?;
    Ok(())
}

fn keys_that_only_root_can_read(host: &DebianHost) -> Result<()> {
    host.run("umask 077 && ovn-ic-db pki /etc/ovn/tls")?;
    host.run("sed -Ei 's,^#(ENABLE_SSL=|.*=/etc/ovn/tls/),\\1,' /etc/default/ovn-ic-db")?;
    host.run("cp /etc/ovn/tls/key /root && ovn-ic-db-node set OVN_IC_DB_PRIVATE_KEY=/root/key")?;
    let output = host.run("! ovn-ic-db-node start && systemctl is-active ovn-ic-db")?;
    ensure!(output.contains("the service cannot read /root"), "{output}");
    host.run("ovn-ic-db-node set OVN_IC_DB_PRIVATE_KEY=/etc/ovn/tls/key")?;
    host.run("systemctl restart ovn-ic-db && systemctl start ovn-ic-db-backup")?;
    // The tool gives up on a TLS handshake after a second.
    host.wait_for(
        "cd /etc/ovn/tls && ovn-ic-nbctl --db=ssl:127.0.0.1:6645 -p key -c cert -C cacert ts-list",
    )?;
    Ok(())
}

/// Checks that the journal names an obstacle to the start, and that the service runs once the obstacle is gone.
fn check_start_is_retried(host: &DebianHost, cause: &str, remedy: &str) -> Result<()> {
    host.run("! systemctl start ovn-ic-db")?;
    host.wait_for(&format!("journalctl --boot | grep '{cause}'"))?;
    host.run(remedy)?;
    host.wait_for("systemctl is-active ovn-ic-db && ovn-ic-db health")?;
    Ok(())
}

fn obstacles_to_the_start(host: &DebianHost) -> Result<()> {
    let pid_file = "/run/ovn/ovn_ic_nb_db.pid";
    host.run(&format!("systemctl stop ovn-ic-db && mkdir {pid_file}"))?;
    let cause = format!("{pid_file}: .*Is a directory.*rename that directory");
    check_start_is_retried(host, &cause, &format!("rmdir {pid_file}"))?;

    host.run("systemctl stop ovn-ic-db")?;
    host.run("echo OVN_IC_DB_LISTEN=192.0.2.1 >> /etc/default/ovn-ic-db")?;
    let cause = "192.0.2.1: is not an address of this machine";
    check_start_is_retried(host, cause, "ip address add 192.0.2.1/32 dev lo")
}

/// Moves the databases to the directory of `ovn-central`, as the manual says.
fn other_database_directory(host: &DebianHost) -> Result<()> {
    host.run("systemctl stop ovn-ic-db && mv /etc/ovn/ovn_ic_* /var/lib/ovn")?;
    add_drop_in(host, "test", "")?;
    host.run("ovn-ic-db-node set OVN_DBDIR=/var/lib/ovn")?;
    host.run("ovn-ic-db-node start && ovn-ic-db compact")?;
    host.run("test ! -e /etc/ovn/ovn_ic_nb_db.db")?;
    check_served(host)?;

    // The page on security has these lines.
    let hiding =
        "TemporaryFileSystem=/var/lib:ro\\nInaccessiblePaths=-/var/snap\\nBindPaths=/var/lib/ovn";
    let check = "ExecStartPost=test ! -e /var/lib/dpkg";
    add_drop_in(host, "hiding", &format!("{hiding}\\n{check}"))?;
    host.run("systemctl restart ovn-ic-db && ovn-ic-db compact")?;
    check_served(host)
}

/// Adds a setting to the service. It replaces an earlier one of the same `name`.
fn add_drop_in(host: &DebianHost, name: &str, setting: &str) -> Result<()> {
    let directory = "/etc/systemd/system/ovn-ic-db.service.d";
    host.run(&format!(
        "mkdir -p {directory} && printf '[Service]\\n{setting}\\n' > {directory}/{name}.conf && systemctl daemon-reload"
    ))?;
    Ok(())
}

/// One host has all scenarios, as an installation takes longer than they do.
pub fn shared_machine(host: &DebianHost) -> Result<()> {
    host.apt("install /mnt/0.0.1.deb ovn-central")?;
    add_drop_in(host, "quick", "RestartSec=500ms")?;
    host.run("systemctl enable --now ovn-ic-db")?;
    create_switch(host)?;
    beside_ovn_central(host)?;
    beside_kube_ovn(host)?;
    check_confinement(host)?;
    other_database_directory(host)?;
    keys_that_only_root_can_read(host)?;
    obstacles_to_the_start(host)
}

#[test]
fn debian_12_shares_the_machine() -> Result<()> {
    DebianHost::test("bookworm-ovn", shared_machine)
}
