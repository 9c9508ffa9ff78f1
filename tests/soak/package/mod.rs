//! Checks of a release that are too slow for `make test`, or need an earlier version: `make package-test`.

mod life;

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use test_harness::container::artifacts::make_package;
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::{example, steps};
use test_harness::programs::{Program, executable, require};

use crate::docker::mistakes::NodeHost;
use crate::docker::operations::prepared_hosts;
use crate::docker::package::neighbours::shared_machine;
use crate::docker::package::takeover::{
    FORCE_DEBIANS, check_old_servers_have, databases_stay_on_their_volume, migrate,
    migrate_to_default_directory, return_to_the_volume, start_old_servers, takeover_from_debian,
};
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

#[test]
#[ignore = "too slow for make test: make package-test"]
fn debian_13_keeps_the_databases_on_their_volume() -> Result<()> {
    DebianHost::test("trixie-ovn", databases_stay_on_their_volume)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn rebuilt_host_continues_with_the_databases_of_its_volume() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        migrate(host)?;
        for switch in ["first", "second"] {
            host.run(&format!("ovn-ic-nbctl ts-add {switch}"))?;
            host.apt("purge ovn-ic-db-server ovn-ic-db")?;
            host.run("rm -rf /etc/ovn /etc/systemd/system/ovn-*.service.d")?;
            host.apt("install /mnt/0.0.1.deb")?;
            check_served(host)?;
            host.run("ovn-ic-db-node set | grep -x OVN_IC_DB_LISTEN=rows")?;
        }
        host.run("ovn-ic-nbctl list Transit_Switch first second")
            .map(drop)
    })
}

/// Lets `apt` replace our package without a rollback, and follows the comment of a drop-in.
fn way_back_without_our_tools(host: &DebianHost) -> Result<()> {
    migrate(host)?;
    host.run("ovn-ic-nbctl ts-add newer")?;
    host.apt(FORCE_DEBIANS)?;
    host.run("test ! -e /usr/sbin/ovn-ic-db-node && ! systemctl start ovn-ic-db")?;
    host.run("systemctl cat ovn-ic-db | sed -n 's/^#   //p' | sh -e")?;
    host.wait_for("ovn-ic-nbctl list Transit_Switch newer")?;
    check_old_servers_have(host, "newer")
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn drop_in_leads_back_after_apt_has_removed_our_package() -> Result<()> {
    DebianHost::test("bookworm-ovn", way_back_without_our_tools)?;
    DebianHost::test("trixie-ovn", way_back_without_our_tools)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn printed_way_back_starts_nothing_while_apt_has_no_candidate() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        migrate(host)?;
        host.run("ovn-ic-nbctl ts-add newer")?;
        host.run("rm /var/lib/apt/lists/*Packages*")?;
        let follow = "ovn-ic-db-node roll-back | grep '^  ' | DEBIAN_FRONTEND=noninteractive sh";
        let output = host.run(&format!("! {{ {follow}; }}"))?;
        ensure!(output.contains("no installation candidate"), "{output}");
        host.run("! systemctl is-active ovn-ic-db && ! systemctl is-enabled ovn-ic-db")?;
        host.apt("update")?;
        host.run(follow)?;
        check_old_servers_have(host, "newer")
    })
}

/// Unlike `apt`, `dpkg` removes Debian's package only after it has unpacked ours.
fn takeover_with_dpkg(host: &DebianHost) -> Result<()> {
    start_old_servers(host)?;
    host.run("DEBIAN_FRONTEND=noninteractive dpkg --install /mnt/0.0.1.deb")?;
    check_served(host)?;
    host.run("! dpkg --verify ovn-ic-db-server | grep /systemd/")?;
    host.apt("purge ovn-ic-db")?;
    host.reboot()?;
    check_served(host)?;
    host.apt("remove ovn-ic-db-server")?;
    host.run("! ls /usr/lib/systemd/system | grep ovn-ic-db")?;
    Ok(())
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn dpkg_replaces_ovn_ic_db_on_debian_12_and_13() -> Result<()> {
    DebianHost::test("bookworm-ovn", takeover_with_dpkg)?;
    DebianHost::test("trixie-ovn", takeover_with_dpkg)
}

/// Connects the distribution's service `ovn-ic` as the manual says, first without TLS and then with it.
fn tutorial(host: &DebianHost) -> Result<()> {
    host.apt("install /mnt/0.0.1.deb ovn-central ovn-ic")?;
    host.run("ip address add 192.168.65.3/32 dev lo && ovn-ic-db pki /etc/ovn/tls")?;
    host.run(r"sed -Ei 's,^#(ENABLE_SSL=|.*=/etc/ovn/tls/),\1,' /etc/default/ovn-ic-db")?;
    // With its default options, the zone would find the server's Unix sockets.
    host.run(
        "echo OVN_RUNDIR=/run/ovn/elsewhere >>/etc/default/ovn-ic-db && ovn-ic-db-node start",
    )?;
    let plain = example("incus.md", "ini")?;
    let keys = "--ovn-ic-ssl-key=/etc/ovn/tls/key --ovn-ic-ssl-cert=/etc/ovn/tls/cert --ovn-ic-ssl-ca-cert=/etc/ovn/tls/cacert";
    let tls = format!("{} {keys}", plain.trim().replace("tcp:", "ssl:"));
    for (zone, drop_in) in [("az1", plain), ("az2", tls)] {
        let directory = "/etc/systemd/system/ovn-ic.service.d";
        host.run(&format!(
            "mkdir -p {directory} && echo '{drop_in}' >{directory}/override.conf"
        ))?;
        host.run("systemctl daemon-reload && systemctl restart ovn-ic")?;
        host.wait_for(&format!("ovn-nbctl set NB_Global . name={zone}"))?;
        host.wait_for(&format!(
            "ovn-ic-db zone show {zone} --run-dir /run/ovn/elsewhere"
        ))?;
    }
    Ok(())
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn tutorial_connects_the_service_of_debian_12_and_13() -> Result<()> {
    DebianHost::test("bookworm-ovn", tutorial)?;
    DebianHost::test("trixie-ovn", tutorial)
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

fn copy_earlier_package(host: &DebianHost) -> Result<()> {
    let earlier = std::env::var_os("EARLIER_PACKAGE");
    let earlier = earlier.context("EARLIER_PACKAGE must name a package of version 0.0.1")?;
    host.copy_file(Path::new(&earlier), "/opt/earlier.deb")
}

/// Installs each package in turn, and checks that the server keeps the switches that it gets meanwhile.
fn check_switches_are_kept(host: &DebianHost, prefix: &str) -> Result<()> {
    for (number, arguments) in [
        "install /mnt/0.0.2.deb",
        "install --allow-downgrades /opt/earlier.deb",
        "install /mnt/0.0.2.deb",
    ]
    .iter()
    .enumerate()
    {
        host.run(&format!("ovn-ic-nbctl ts-add {prefix}{number}"))?;
        host.apt(arguments)?;
        check_served(host)?;
    }
    host.apt("remove ovn-ic-db-server")?;
    host.apt("install /mnt/0.0.2.deb")?;
    check_served(host)?;
    host.run(&format!(
        "ovn-ic-nbctl list Transit_Switch {prefix}{{0,1,2}}"
    ))
    .map(drop)
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn migrated_host_keeps_its_directory_until_the_operator_moves_it() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        copy_earlier_package(host)?;
        migrate_to_default_directory(host, "/opt/earlier.deb")?;
        check_switches_are_kept(host, "copied")?;
        return_to_the_volume(host)?;
        check_switches_are_kept(host, "moved")
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn migrated_host_is_served_in_place_after_a_rollback() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        copy_earlier_package(host)?;
        migrate_to_default_directory(host, "/opt/earlier.deb")?;
        host.apt("install /mnt/0.0.2.deb")?;
        host.run("ovn-ic-nbctl ts-add newer")?;
        host.follow_as("A", "migrate-service.md#return-from-the-package")?;
        host.run("ovn-ic-nbctl ts-add later")?;
        host.apt("install /mnt/0.0.2.deb")?;
        check_served(host)?;
        host.run("ovn-ic-nbctl list Transit_Switch newer later && ! ls /etc/ovn/ovn_ic_*")
            .map(drop)
    })
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn own_directory_of_the_old_service_is_served_in_place() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        start_old_servers(host)?;
        host.run(
            "ovn-ic-sbctl del-connection && systemctl stop ovn-ic-db ovn-ovsdb-server-ic-{nb,sb}",
        )?;
        host.run("mv /var/lib/ovn /srv/ic && echo OVN_DBDIR=/srv/ic >>/etc/default/ovn-ic")?;
        let output = host.apt("install /mnt/0.0.1.deb")?;
        ensure!(output.contains("had no TCP port"), "{output}");
        host.run("! systemctl start ovn-ic-db && ! ls /etc/ovn/ovn_ic_*")?;
        host.run("ovn-ic-db-node set OVN_IC_DB_LISTEN=0.0.0.0 && ovn-ic-db-node start")?;
        check_served(host)?;
        host.run("ovn-ic-nbctl ts-add newer")?;
        host.follow_as("A", "migrate-service.md#return-from-the-package")?;
        check_old_servers_have(host, "newer")
    })
}

fn upgrade_and_way_back(host: &DebianHost, settings: &str) -> Result<()> {
    copy_earlier_package(host)?;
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
    // The hold of a new database would otherwise end by itself after a minute, and so change a row.
    host.run("ovn-ic-db zone release")?;
    host.wait_for("ovn-ic-nbctl get IC_NB_Global . external_ids | grep -x {}")?;
    let before = rows(host)?;

    // ovn-ctl leaves the directories like this. The command fails if the server renames a file meanwhile.
    host.wait_for("chown -R root:root /etc/ovn /run/ovn /var/log/ovn")?;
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

/// Returns the commands of a section for host A, without the checks, which expect three nodes.
fn commands(link: &str) -> Result<Vec<String>> {
    let steps = steps(link)?.into_iter();
    let own = steps.filter(|it| it.host == "A" && !it.is_check());
    Ok(own.map(|it| it.command).collect())
}

#[test]
#[ignore = "too slow for make test: make package-test"]
fn rollback_starts_the_previous_image_after_a_file_has_moved_latest() -> Result<()> {
    let upgrade = commands("upgrade.md#upgrade")?;
    let (start, before_loading) = upgrade.split_last().context("no commands")?;
    let before_loading = before_loading.join("\n");
    let roll_back = commands("upgrade.md#roll-back")?.join("\n");
    let next = concat!("ovn-ic-db:", env!("CARGO_PKG_VERSION"));
    // Other tests use the tags for which the manual's names usually stand, so this one gets tags of its own.
    let script = format!(
        r#"shared=$FIRST_IMAGE; export FIRST_IMAGE=$shared-$$ SECOND_IMAGE=$shared-$$-next
        trap 'docker rm -f ovn-ic-db; docker rmi ovn-ic-db:latest ovn-ic-db:previous {next}' EXIT
        running() {{ docker inspect -f {{{{.Image}}}} ovn-ic-db; }}
        printf 'FROM %s\nLABEL next=yes\n' $shared | docker build --quiet --tag {next} --tag ovn-ic-db:latest -
        docker save {next} ovn-ic-db:latest >/var/backups/image.tar; docker rmi {next} ovn-ic-db:latest
        docker tag $shared ovn-ic-db:latest; ovn-ic-db-node start; old=$(running)
        {before_loading}
        docker load -i /var/backups/image.tar
        {start}
        [ $(running) != $old ]; [ $(running) = $(docker inspect -f {{{{.Id}}}} ovn-ic-db:latest) ]
        {roll_back}
        [ $(running) = $old ]"#
    );
    prepared_hosts()?.script(&script).map(drop)
}
