//! The archive for any Linux with systemd, on hosts that have nothing else of this repository: `make package-test`.

mod neighbours;

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::process::output_of;
use test_harness::programs::{Program, executable};
use test_harness::repository;
use test_harness::world::interconnect::Side;
use test_harness::world::zone::Zone;

use crate::docker::package::{check_files_are_written, check_served, create_switch};

pub const INSTALL: &str = "/opt/ovn-ic-db-*/install";
const UNINSTALL: &str = "/usr/share/ovn-ic-db/uninstall";
const LIST_FILES: &str =
    "find /usr /etc/systemd /etc/logrotate.d /etc/default -name '*ic-db*' ! -type d";

/// Makes `/opt/next.tar.gz`, which has one file more and one less than the installed version.
const MAKE_NEXT: &str = "mkdir /opt/next && cp -a /opt/ovn-ic-db-*/ /opt/next/ && \
    (cd /opt/next/*/usr/share/man/man1 && mv ovn-ic-db-run.1.gz ovn-ic-db-next.1.gz) && \
    tar -czf /opt/next.tar.gz -C /opt/next $(ls /opt/next)";

fn make_archive(directory: &Path) -> Result<String> {
    let mut build = Command::new(repository().join("packaging/make-archive.sh"));
    build.arg(executable(Program::OvnIcDb)?).arg(directory);
    Ok(output_of(&mut build)?.trim().to_owned())
}

fn unpack(host: &DebianHost, archive: &str) -> Result<()> {
    host.copy_file(Path::new(archive), "/opt/first.tar.gz")?;
    host.run("tar -xf /opt/first.tar.gz -C /opt").map(drop)
}

/// Runs a test on a host with the unpacked archive.
pub fn with_archive(test: impl FnOnce(&DebianHost) -> Result<()>) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let archive = make_archive(directory.path())?;
    DebianHost::test("bookworm-ovn", |host| {
        unpack(host, &archive)?;
        test(host)
    })
}

fn three_nodes(hosts: [&DebianHost; 3]) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let archive = make_archive(directory.path())?;
    let mut addresses = Vec::new();
    for host in hosts {
        unpack(host, &archive)?;
        host.run(INSTALL)?;
        addresses.push(host.run("hostname -i")?.trim().to_owned());
    }
    for (host, own) in hosts.iter().zip(&addresses) {
        let all = addresses.join(",");
        host.run(&format!("ovn-ic-db-node set NODE_IPS={all} LOCAL_IP={own}"))?;
        host.run("ovn-ic-db-node start")?;
    }
    let remotes = |side| {
        let port = if side == Side::Northbound { 6645 } else { 6646 };
        addresses
            .iter()
            .map(|it| format!("tcp:{it}:{port}"))
            .collect::<Vec<_>>()
            .join(",")
    };
    let mut zones = Vec::new();
    for number in [1, 2] {
        let files = directory.path().join(number.to_string());
        let mut zone = Zone::start(number, &files, &remotes)?;
        zone.attach()?;
        zones.push(zone);
    }
    zones[0].wait_learned("192.168.2.1/24", true)?;
    zones[1].wait_learned("192.168.1.1/24", true)?;

    for (number, host) in hosts.iter().enumerate() {
        host.reboot()?;
        host.wait_for("ovn-ic-db cluster members | grep '3 of 3' && ovn-ic-db health")?;
        host.run(MAKE_NEXT)?;
        host.run("ovn-ic-db-node start --if-changed /opt/next.tar.gz | grep ^healthy")?;
        host.run("ovn-ic-db-node start --if-changed /opt/next.tar.gz | grep ^unchanged")?;
        host.run("(cd /usr/share/man/man1 && ls ovn-ic-db-next.1.gz && ! ls ovn-ic-db-run.1.gz)")?;
        host.wait_for(&format!(
            "ovn-ic-nbctl --no-leader-only --may-exist ts-add new{number}"
        ))?;
        for zone in &mut zones {
            zone.wait_switch(&format!("new{number}"), true)?;
        }
    }
    zones[0].wait_learned("192.168.2.1/24", true)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn three_nodes_serve_zones_through_reboots_and_an_upgrade() -> Result<()> {
    let on_host = |test: &dyn Fn(&DebianHost) -> Result<()>| DebianHost::test("bookworm-ovn", test);
    on_host(&|a| on_host(&|b| on_host(&|c| three_nodes([a, b, c]))))
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn installation_is_undone_and_leaves_packages_alone() -> Result<()> {
    with_archive(|host| {
        host.apt("install ovn-ic-db")?;
        host.run(&format!("{INSTALL} 2>&1 | grep 'exists already'"))?;
        host.apt("remove ovn-ic-db")?;
        host.run("rm -f /var/lib/ovn/*.db")?;

        // The links of Debian's package go when it is purged.
        let before = host.run(&format!("{LIST_FILES} ! -type l"))?;
        host.run(&format!("{INSTALL} && ovn-ic-db-node start"))?;
        host.apt("purge ovn-ic-db")?;
        host.run("systemctl is-enabled ovn-ic-db")?;
        create_switch(host)?;
        check_files_are_written(host)?;
        host.run("ovn-ic-db-node start /mnt/0.0.1.deb 2>&1 | grep 'not an archive'")?;
        host.run(&format!("{UNINSTALL} && ! pidof ovn-ic-db"))?;
        // The drop-ins of Debian's units stay as long as the databases do.
        host.run("ls /etc/systemd/system/ovn-ovsdb-server-ic-nb.service.d/zz-ovn-ic-db.conf")?;
        // So do the settings, which no installation may replace once they are lost.
        host.run("mv /etc/default/ovn-ic-db /opt/settings")?;
        let after = host.run(&format!("{LIST_FILES} ! -name zz-ovn-ic-db.conf"))?;
        ensure!(before == after, "{before}\nbecame\n{after}");

        // This stands in for the logrotate of RHEL 9, which lacks a directive of our rules.
        host.run("echo 'echo logrotate 3.18.0' >/usr/local/sbin/logrotate && chmod +x /usr/local/sbin/logrotate")?;
        host.run(&format!("{INSTALL} | grep 'existing rules'"))?;
        host.run(&format!("rm /etc/logrotate.d/ovn-common && {INSTALL}"))?;
        host.run(
            "grep weekly /etc/logrotate.d/ovn-ic-db && ! grep -r ignoreduplicates /etc/logrotate.d",
        )?;
        host.run("! ovn-ic-db-node start && test ! -e /etc/default/ovn-ic-db")?;
        host.run("mv /opt/settings /etc/default/ovn-ic-db && ovn-ic-db-node start")?;
        check_served(host)?;

        host.apt("install /mnt/0.0.1.deb")?;
        host.run("ovn-ic-db-node start --if-changed /mnt/0.0.2.deb | grep ^healthy")?;
        host.run("ovn-ic-db-node start --if-changed /mnt/0.0.2.deb | grep ^unchanged")?;
        host.run("! systemctl cat ovn-ic-db | grep /usr/local")?;
        host.run(&format!("{INSTALL} 2>&1 | grep 'exists already'"))?;
        check_served(host)
    })
}
