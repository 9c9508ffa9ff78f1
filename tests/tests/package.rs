//! The Debian package, installed under systemd on Debian 12 and 13.

use anyhow::{Result, ensure};
use ovn_ic_db_tests::container::debian_host::DebianHost;
use ovn_ic_db_tests::world::interconnect::Side;
use serde_json::json;

/// The transit switch that shows whether the data is still there.
const SWITCH: &str = "kept";

fn create_switch(host: &DebianHost) -> Result<()> {
    let insert = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": SWITCH}});
    let side = Side::Northbound;
    let results = host.client(side)?.transact(side.database(), &[insert])?;
    ensure!(results[0].get("uuid").is_some(), "{results:?}");
    Ok(())
}

/// Checks that the running server has the switch, and that it is ready as soon as systemd says so.
fn check_served(host: &DebianHost) -> Result<()> {
    host.run("systemctl is-active ovn-ic-db")?;
    host.run("ovn-ic-db health")?;
    let select =
        json!({"op": "select", "table": "Transit_Switch", "where": [["name", "==", SWITCH]]});
    let side = Side::Northbound;
    let results = host.client(side)?.transact(side.database(), &[select])?;
    let rows = results[0]["rows"].as_array().map_or(0, Vec::len);
    ensure!(rows == 1, "{results:?}");
    Ok(())
}

fn life_of_the_package(host: &DebianHost) -> Result<()> {
    host.copy_package("0.0.1")?;
    host.copy_package("0.0.2")?;
    let output = host.apt("install /opt/0.0.1.deb")?;
    ensure!(
        output.contains("systemctl enable --now ovn-ic-db"),
        "{output}"
    );
    host.run(
        "cd /usr/share && ls man/man1/ovn-ic-db-run.1.gz bash-completion/completions/ovn-ic-db \
         zsh/vendor-completions/_ovn-ic-db fish/vendor_completions.d/ovn-ic-db.fish",
    )?;
    host.run("systemctl enable --now ovn-ic-db")?;
    let status = host.run("ovn-ic-db status")?;
    for part in ["No zone is registered yet", "ic-db-host", "--ic-nb-db"] {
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
    host.wait_for("ovn-ic-db health")?;
    check_served(host)?;

    // The service starts with the machine, and creates the directories that are gone.
    host.run("rm -r /var/log/ovn")?;
    host.reboot()?;
    check_served(host)?;

    host.run("echo OVN_IC_DB_LOG_LEVEL=debug >> /etc/default/ovn-ic-db")?;
    host.apt("install /opt/0.0.2.deb")?;
    check_served(host)?;
    host.run("grep debug /etc/default/ovn-ic-db")?;

    host.run("logrotate --force /etc/logrotate.conf")?;
    host.run("test -e /var/log/ovn/ovsdb-server-ic-nb.log.1")?;
    host.wait_for("grep 'opened log file' /var/log/ovn/ovsdb-server-ic-nb.log")?;

    host.apt("remove ovn-ic-db-server")?;
    host.run("! systemctl is-active ovn-ic-db")?;
    host.apt("install /opt/0.0.2.deb")?;
    check_served(host)?;

    let output = host.apt("purge ovn-ic-db-server")?;
    ensure!(output.contains("The databases stay"), "{output}");
    host.run("test ! -e /etc/default/ovn-ic-db")?;
    host.apt("install /opt/0.0.2.deb")?;
    host.run("systemctl start ovn-ic-db")?;
    check_served(host)?;

    host.run(
        "echo ovn-ic-db-server ovn-ic-db-server/remove-databases boolean true | debconf-set-selections",
    )?;
    host.apt("purge ovn-ic-db-server")?;
    host.run("test ! -e /etc/ovn -a ! -e /var/log/ovn")?;
    Ok(())
}

fn takeover_from_debian(host: &DebianHost) -> Result<()> {
    host.copy_package("0.0.1")?;
    host.apt("install --no-install-recommends ovn-ic-db ovn-common")?;
    host.wait_for(&format!("ovn-ic-nbctl ts-add {SWITCH}"))?;
    let before = host.run("sha256sum /var/lib/ovn/*.db")?;

    let output = host.apt("install /opt/0.0.1.deb")?;
    ensure!(output.contains("copied to /etc/ovn"), "{output}");
    check_served(host)?;
    ensure!(host.run("sha256sum /var/lib/ovn/*.db")? == before);
    // Both packages rotate logs in the same directory.
    host.run("logrotate --force /etc/logrotate.conf")?;
    // Removing the last settings of the old package does not disable the service.
    host.apt("purge ovn-ic-db")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    check_served(host)?;

    host.apt("install ovn-ic-db")?;
    host.run("! test -e /usr/bin/ovn-ic-db")?;
    let switches = host.wait_for("ovn-ic-nbctl ts-list")?;
    ensure!(switches.contains(SWITCH), "{switches}");
    host.run("test ! -e /etc/logrotate.d/ic-db")?;

    // There and back once more: this package does not choose between the two databases.
    host.run("ovn-ic-nbctl ts-add later")?;
    let output = host.apt("install /opt/0.0.1.deb")?;
    ensure!(output.contains("are newer than those"), "{output}");
    host.run("! systemctl is-active ovn-ic-db")?;
    host.apt("install ovn-ic-db")?;
    host.apt("purge ovn-ic-db-server")?;
    host.run("systemctl is-enabled ovn-ic-db")?;
    host.wait_for("ovn-ic-nbctl ts-list | grep later")?;
    Ok(())
}

#[test]
fn debian_12_installs_upgrades_and_removes() -> Result<()> {
    DebianHost::test("bookworm", life_of_the_package)
}

#[test]
fn debian_13_installs_upgrades_and_removes() -> Result<()> {
    DebianHost::test("trixie", life_of_the_package)
}

#[test]
fn debian_12_replaces_ovn_ic_db() -> Result<()> {
    DebianHost::test("bookworm", takeover_from_debian)
}

#[test]
fn debian_13_replaces_ovn_ic_db() -> Result<()> {
    DebianHost::test("trixie", takeover_from_debian)
}
