//! The manual's ways back to `ovsdb-server`, under real zones with ports on a switch that is newer than the migration.

mod round_trip;
mod zones;

use anyhow::Result;
use test_harness::container::debian_host::DebianHost;
use test_harness::container::old::wait_until_served;
use test_harness::manual::{Old, Site};

use self::zones::Zones;
use crate::docker::operations::prepared_hosts;

const MIGRATE: &str = "migrate-container.md#replace-the-old-container";
const TO_DEBIAN: &str = "migrate-service.md#return-from-the-package";

/// Starts the old containers, and zones that use them.
fn old_containers<'a>(site: &'a Site, old: Old, machines: &str) -> Result<Zones<'a>> {
    site.start_old(old)?;
    Zones::start(site.hosts(machines), |line| {
        site.container('A').exec(&["sh", "-c", line])
    })
}

fn return_to_containers(site: &Site, machines: &str) -> Result<()> {
    if machines.len() > 1 {
        site.follow("migrate-container.md#only-for-clusters-of-early-kube-ovn-releases")?;
    }
    site.follow_on(
        machines,
        "migrate-container.md#roll-back-to-the-old-container",
    )?;
    let mut all = machines.chars();
    all.try_for_each(|it| wait_until_served(&site.container(it), site.place(it)))
}

fn containers(old: Old, machines: &str) -> Result<()> {
    let site = prepared_hosts()?;
    let mut zones = old_containers(&site, old, machines)?;
    site.follow_on(machines, MIGRATE)?;
    zones.wait_for_conversion()?;
    zones.add_switch_with_ports("newer")?;
    return_to_containers(&site, machines)?;
    zones.check_ports()
}

/// Starts the servers of Debian's package, and zones that use them.
fn old_packages<'a>(hosts: &[&'a DebianHost]) -> Result<Zones<'a>> {
    let addresses = hosts.iter().map(|it| Ok(it.address()?.to_string()));
    let addresses: Vec<String> = addresses.collect::<Result<_>>()?;
    for (host, address) in hosts.iter().zip(&addresses) {
        let mut options = vec!["create-insecure-remote=yes".to_owned()];
        options.extend((hosts.len() > 1).then(|| format!("cluster-local-addr={address}")));
        options.extend(
            (*address != addresses[0]).then(|| format!("cluster-remote-addr={}", addresses[0])),
        );
        let options = options
            .iter()
            .map(|it| format!("--db-ic-nb-{it} --db-ic-sb-{it}"));
        let options = options.collect::<Vec<_>>().join(" ");
        host.run(&format!(
            "echo 'OVN_CTL_OPTS=\"{options}\"' >/etc/default/ovn-ic"
        ))?;
        host.apt("install --no-install-recommends ovn-ic-db")?;
        host.wait_for("ovn-ic-nbctl --no-leader-only --timeout=2 show && ovn-ic-sbctl --no-leader-only --timeout=2 show")?;
    }
    let first = hosts[0];
    Zones::start(addresses.join(","), move |line| first.run(line))
}

fn packages(hosts: &[&DebianHost]) -> Result<()> {
    let mut zones = old_packages(hosts)?;
    for host in hosts {
        host.apt("install /mnt/0.0.1.deb")?;
        host.run("ovn-ic-db-node wait")?;
    }
    zones.wait_for_conversion()?;
    zones.add_switch_with_ports("newer")?;
    for (host, name) in hosts.iter().zip(["A", "B", "C"]) {
        host.follow_as(name, TO_DEBIAN)?;
        host.run("systemctl is-enabled ovn-ic-db && test ! -e /usr/bin/ovn-ic-db")?;
    }
    zones.check_ports()
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn one_node_returns_to_the_old_container() -> Result<()> {
    containers(Old::Alone, "A")
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn three_nodes_return_to_the_old_container() -> Result<()> {
    containers(Old::Cluster, "ABC")
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn one_node_returns_to_debians_package() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| packages(&[host]))
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn three_nodes_return_to_debians_package() -> Result<()> {
    let base = "bookworm-ovn";
    DebianHost::test(base, |a| {
        DebianHost::test(base, |b| DebianHost::test(base, |c| packages(&[a, b, c])))
    })
}
