//! Installation, upgrade and removal.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;

use crate::docker::mistakes;
use crate::docker::package::{TIMER, check_served, create_switch};

fn life_of_the_package(host: &DebianHost) -> Result<()> {
    let output = host.apt("install /mnt/0.0.1.deb")?;
    ensure!(
        output.contains("systemctl enable --now ovn-ic-db"),
        "{output}"
    );
    for text in ["Drop-ins", "warning"] {
        ensure!(!output.contains(text), "{output}");
    }
    host.run(
        "cd /usr/share && ls man/man1/ovn-ic-db-run.1.gz man/man8/ovn-ic-db-node.8.gz \
         bash-completion/completions/ovn-ic-db zsh/vendor-completions/_ovn-ic-db \
         fish/vendor_completions.d/ovn-ic-db.fish",
    )?;
    for work in [
        "jemalloc/COPYING",
        "aws-lc/LICENSE",
        "schemas of OVN",
        "^tokio ",
    ] {
        host.run(&format!(
            "zgrep '{work}' /usr/share/doc/ovn-ic-db-server/NOTICES.gz"
        ))?;
    }
    for file in [
        "docs/user/reference/files.md",
        "SECURITY.md",
        "docker/prometheus/alerts.yaml",
    ] {
        host.run(&format!("test -s /usr/share/doc/ovn-ic-db-server/{file}"))?;
    }
    // The package derives this from the program's symbols. The manual promises it, as RHEL 9 has no newer one.
    host.run("dpkg-query --status ovn-ic-db-server | grep -F 'libc6 (>= 2.34)'")?;
    host.run("systemctl enable --now ovn-ic-db")?;
    host.run(&format!("! systemctl is-enabled {TIMER}"))?;
    host.run(&format!("systemctl enable --now {TIMER}"))?;
    let status = host.wait_for("ovn-ic-db status")?;
    for part in ["No zone is registered yet", "ic-db-host", "--ovn-ic-nb-db"] {
        ensure!(status.contains(part), "{part} is missing in:\n{status}");
    }
    create_switch(host)?;
    check_served(host)?;
    let user =
        host.run("stat --format=%U /proc/$(systemctl show --property=MainPID --value ovn-ic-db)")?;
    ensure!(user.trim() == "ovn-ic-db", "{user}");
    let exposure = host.run("systemd-analyze security ovn-ic-db --threshold=25 --no-pager")?;
    ensure!(exposure.contains("OK"), "{exposure}");

    // A server that crashes is started again.
    host.run("systemctl kill --signal=KILL ovn-ic-db")?;
    host.wait_for("systemctl show --property=NRestarts ovn-ic-db | grep =1")?;
    host.wait_for("systemctl is-active ovn-ic-db")?;
    check_served(host)?;

    // The service starts with the machine, and creates the directories that are gone.
    host.run("rm -r /var/log/ovn")?;
    host.reboot()?;
    check_served(host)?;

    host.run("echo OVN_IC_DB_LOG_LEVEL=debug >> /etc/default/ovn-ic-db")?;
    host.apt("install /mnt/0.0.2.deb")?;
    check_served(host)?;
    host.run("grep debug /etc/default/ovn-ic-db")?;
    host.run(&format!("systemctl is-active {TIMER}"))?;

    host.run("logrotate --force /etc/logrotate.conf")?;
    host.run("test -e /var/log/ovn/ovsdb-server-ic-nb.log.1")?;
    host.wait_for("grep 'opened log file' /var/log/ovn/ovsdb-server-ic-nb.log")?;

    // The defaults could admit clients that the lost settings have shut out.
    host.run("mv /etc/default/ovn-ic-db /opt/settings && systemctl stop ovn-ic-db")?;
    let output = host.apt("install --reinstall /mnt/0.0.2.deb")?;
    ensure!(output.contains("is missing"), "{output}");
    host.run("! ovn-ic-db-node start && ! ovn-ic-db-node set TS_NUM=1")?;
    host.run("test ! -e /etc/default/ovn-ic-db && ! systemctl is-active ovn-ic-db")?;
    host.run("mv /opt/settings /etc/default/ovn-ic-db && ovn-ic-db-node start")?;

    host.run("sed -i 's/rotate 8/rotate 52/' /etc/logrotate.d/ic-db")?;
    host.apt("remove ovn-ic-db-server")?;
    host.run(&format!("! systemctl is-active ovn-ic-db {TIMER}"))?;
    host.run("! ls /etc/apt/preferences.d/ovn*")?;
    host.run("! logrotate --debug /etc/logrotate.conf 2>&1 | grep ovsdb-server-ic")?;
    host.apt("install /mnt/0.0.2.deb")?;
    check_served(host)?;
    host.run("grep 'rotate 52' /etc/logrotate.d/ic-db")?;
    host.run(&format!("systemctl is-active {TIMER}"))?;

    let output = host.apt("purge ovn-ic-db-server")?;
    ensure!(output.contains("The databases stay"), "{output}");
    host.run("test ! -e /etc/default/ovn-ic-db")?;
    // The drop-ins of Debian's units stay as long as the databases do.
    let leftovers = "find /etc/logrotate.d /etc/systemd -name '*ic-db*'";
    let names = host.run(&format!("{leftovers} ! -type d -printf '%f '"))?;
    ensure!(
        names.split_whitespace().eq(["zz-ovn-ic-db.conf"; 3]),
        "{names}"
    );
    host.apt("install /mnt/0.0.2.deb")?;
    host.run("systemctl start ovn-ic-db")?;
    check_served(host)?;

    host.run(
        "echo ovn-ic-db-server ovn-ic-db-server/remove-databases boolean true | debconf-set-selections",
    )?;
    host.apt("purge ovn-ic-db-server")?;
    host.run("test ! -e /etc/ovn -a ! -e /var/log/ovn")?;
    host.run(&format!("! {leftovers} | grep ."))?;
    Ok(())
}

/// Types the commands of `ovn-ic-db-node` that differ from those with Docker.
fn steps_of_the_manual(host: &DebianHost) -> Result<()> {
    host.apt("install /mnt/0.0.2.deb")?;
    host.run("ovn-ic-db-node start | grep '^healthy'")?;
    create_switch(host)?;
    mistakes::cost_nothing(host)?;
    host.run("ovn-ic-db-node unset OVN_IC_DB_HTTP")?;
    host.run("ovn-ic-db-node set TS_NUM=1 && ovn-ic-db-node start /mnt/0.0.1.deb")?;
    host.run("dpkg-query --show ovn-ic-db-server | grep 0.0.1")?;
    host.run(r#"[ "$(ovn-ic-db-node set)" = TS_NUM=1 ]"#)?;
    check_served(host)?;

    host.run("ovn-ic-db backup /var/backups/ovn-ic-db/manual && ovn-ic-db-node set-aside")?;
    host.run("! systemctl is-enabled ovn-ic-db && ! ls /etc/ovn/*.db && ls /etc/ovn/aside-*/*.db")?;
    // The second node of a list waits for the first one, and that must not hold up the command.
    host.run("ovn-ic-db-node set NODE_IPS=127.0.0.2,127.0.0.1,127.0.0.3 LOCAL_IP=127.0.0.1")?;
    host.run("ovn-ic-db-node start --no-wait && ! ovn-ic-db health")?;
    host.run("ovn-ic-db-node set-aside && cp /var/backups/ovn-ic-db/manual/*.db /etc/ovn")?;
    host.run("ovn-ic-db-node set NODE_IPS=127.0.0.1,127.0.0.2,127.0.0.3 && ovn-ic-db-node start")?;
    check_served(host)?;
    mistakes::quorum_is_protected(host)
}

#[test]
fn manual_works_with_the_package() -> Result<()> {
    DebianHost::test("bookworm", steps_of_the_manual)
}

#[test]
fn debian_12_installs_upgrades_and_removes() -> Result<()> {
    DebianHost::test("bookworm", life_of_the_package)
}

#[test]
fn debian_13_installs_upgrades_and_removes() -> Result<()> {
    DebianHost::test("trixie", life_of_the_package)
}
