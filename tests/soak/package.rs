//! Checks of a release that are too slow for `make test`, or need an earlier version: `make package-test`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use test_harness::container::artifacts::make_package;
use test_harness::container::debian_host::DebianHost;
use test_harness::programs::{Program, executable, require};

use crate::docker::package::neighbours::shared_machine;
use crate::docker::package::takeover::takeover_from_debian;
use crate::docker::package::{TIMER, check_files_are_written, check_served, create_switch};

#[test]
#[ignore = "too slow for make test: make package-test"]
fn lintian_finds_no_error() -> Result<()> {
    let lintian = require("lintian", "lintian")?;
    let directory = tempfile::tempdir()?;
    let package = make_package(&executable(Program::OvnIcDb)?, "gzip", directory.path())?;
    let mut command = Command::new(lintian);
    let output = command.arg("--fail-on=error").arg(package).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn debian_13_shares_the_machine() -> Result<()> {
    DebianHost::test("trixie-ovn", shared_machine)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn debian_13_replaces_ovn_ic_db() -> Result<()> {
    DebianHost::test("trixie-ovn", takeover_from_debian)
}

/// Returns all rows of both databases.
fn rows(host: &DebianHost) -> Result<String> {
    host.run(
        "for db in nb sb; do ovsdb-client dump unix:/run/ovn/ovn_ic_${db}_db.sock || exit; done",
    )
}

/// Installs a package, and checks that the server has the same rows and settings afterwards.
fn change_to(host: &DebianHost, package: &str, before: &str) -> Result<()> {
    host.apt(&format!("install --allow-downgrades {package}"))?;
    check_served(host)?;
    let after = rows(host)?;
    ensure!(before == after, "{before}\nbecame\n{after}");
    host.run("grep -x OVN_IC_DB_QUIET=false /etc/default/ovn-ic-db")?;
    host.run("grep 'rotate 52' /etc/logrotate.d/ic-db")?;
    host.run("test -s /etc/ovn/ovn_ic_zones.json && ovn-ic-db compact")?;
    Ok(())
}

fn upgrade_and_way_back(host: &DebianHost, settings: &str) -> Result<()> {
    let earlier = std::env::var_os("EARLIER_PACKAGE");
    let earlier = earlier.context("EARLIER_PACKAGE must name a package of version 0.0.1")?;
    host.copy_file(Path::new(&earlier), "/opt/earlier.deb")?;
    host.apt("install /opt/earlier.deb")?;
    host.run(&format!(
        "printf '%s\\n' OVN_IC_DB_QUIET=false {settings} >> /etc/default/ovn-ic-db"
    ))?;
    host.run("sed -i 's/rotate 8/rotate 52/' /etc/logrotate.d/ic-db")?;
    host.run("systemctl enable --now ovn-ic-db")?;
    host.wait_for("ovn-ic-db health && ovn-ic-nbctl ts-list | grep '(ts)'")?;
    create_switch(host)?;
    host.run("ovn-ic-sbctl create Availability_Zone name=east")?;
    host.wait_for("test -s /etc/ovn/ovn_ic_zones.json")?;
    let before = rows(host)?;

    // ovn-ctl leaves the directories like this.
    host.run("chown -R root:root /etc/ovn /run/ovn /var/log/ovn")?;
    change_to(host, "/mnt/0.0.2.deb", &before)?;
    check_files_are_written(host)?;
    host.run(&format!("systemctl enable --now {TIMER}"))?;
    host.run("ovn-ic-nbctl ts-add later && ovn-ic-sbctl create Availability_Zone name=west")?;
    let before = rows(host)?;

    change_to(host, "/opt/earlier.deb", &before)?;
    host.run("logrotate --force /etc/logrotate.conf && systemctl is-system-running")?;
    change_to(host, "/mnt/0.0.2.deb", &before)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn debian_12_upgrades_a_standalone_server_and_goes_back() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| upgrade_and_way_back(host, ""))
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn debian_13_upgrades_a_member_and_goes_back() -> Result<()> {
    DebianHost::test("trixie-ovn", |host| {
        upgrade_and_way_back(host, "NODE_IPS=$(hostname -i) LOCAL_IP=$(hostname -i)")
    })
}
