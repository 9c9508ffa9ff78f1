//! The manual's ways back to `ovsdb-server`, under real zones with ports on a switch that is newer than the migration.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::container::old::wait_until_served;
use test_harness::manual::Old;
use test_harness::programs::tool;
use test_harness::wait::eventually;
use test_harness::world::Side;
use test_harness::world::ctl::Ctl;
use test_harness::world::zone::Zone;

use crate::docker::operations::prepared_hosts;

/// Starts two zones at the old servers on `hosts`, a list with commas, and migrates and rolls back under them.
fn zones_keep_their_ports(
    hosts: &str,
    migrate: impl FnOnce() -> Result<()>,
    roll_back: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let remotes = |side: Side| {
        let port = if side == Side::Northbound { 6645 } else { 6646 };
        let all = hosts.split(',').map(|host| format!("tcp:{host}:{port}"));
        all.collect::<Vec<_>>().join(",")
    };
    let nbctl = Ctl::new("ovn-ic-nbctl", "ovn-common", &remotes(Side::Northbound))?;
    let sbctl = Ctl::new("ovn-ic-sbctl", "ovn-common", &remotes(Side::Southbound))?;
    let add_switch = |name: &str| eventually(|| nbctl.run(&format!("--may-exist ts-add {name}")));
    let directory = tempfile::tempdir()?;
    let start =
        |number: u8| Zone::start(number, &directory.path().join(number.to_string()), &remotes);
    let mut zones = [start(1)?, start(2)?];
    add_switch("ts")?;
    zones.iter_mut().try_for_each(Zone::attach)?;

    migrate()?;
    for side in Side::BOTH {
        let table = side.global_table();
        eventually(|| {
            let columns = tool(
                "ovsdb-client",
                ["list-columns", &remotes(side), side.database(), table],
            )?;
            ensure!(
                columns.contains("nb_ic_cfg"),
                "{table} is not converted yet"
            );
            Ok(())
        })?;
    }
    add_switch("newer")?;
    for zone in &mut zones {
        let n = zone.number;
        zone.wait_switch("newer", true)?;
        zone.nbctl.run(&format!(
            "lr-add second -- lrp-add second to-newer{n} 02:00:00:00:02:0{n} 169.254.101.{n}/24 \
             -- lsp-add newer newer{n} \
             -- set Logical_Switch_Port newer{n} type=router addresses=router options:router-port=to-newer{n}"
        ))?;
    }
    // Zones would refill an emptied southbound database, but with other UUIDs.
    let bindings =
        || eventually(|| sbctl.run("--columns=_uuid,tunnel_key list Port_Binding newer1 newer2"));
    let before = bindings()?;

    roll_back()?;
    // A zone that has this switch and this route has read both databases of the old servers.
    add_switch("marker")?;
    for zone in &zones {
        let n = zone.number;
        zone.nbctl
            .run(&format!("lr-route-add lr{n} 10.{n}.0.0/16 192.168.{n}.2"))?;
    }
    for zone in &mut zones {
        zone.wait_switch("marker", true)?;
        zone.wait_learned(&format!("10.{}.0.0/16", 3 - zone.number), true)?;
        zone.nbctl.run("list Logical_Switch_Port newer1 newer2")?;
    }
    assert_eq!(bindings()?, before);
    Ok(())
}

fn containers(old: Old, machines: &str) -> Result<()> {
    let site = prepared_hosts()?;
    site.start_old(old)?;
    let migrate = || site.follow_on(machines, "upgrade.md#replace-the-old-container");
    zones_keep_their_ports(&site.hosts(machines), migrate, || {
        if old != Old::Alone {
            site.follow("upgrade.md#roll-back-to-the-old-container")?;
        }
        site.follow_on(machines, "upgrade.md#start-the-old-containers")?;
        let mut all = machines.chars();
        all.try_for_each(|it| wait_until_served(&site.container(it), site.place(it)))
    })
}

fn packages(hosts: &[&DebianHost]) -> Result<()> {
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
    let migrate = || {
        hosts.iter().try_for_each(|host| {
            host.apt("install /mnt/0.0.1.deb")?;
            host.run("ovn-ic-db-node wait").map(drop)
        })
    };
    zones_keep_their_ports(&addresses.join(","), migrate, || {
        hosts
            .iter()
            .zip(["A", "B", "C"])
            .try_for_each(|(host, name)| {
                host.follow_as(name, "upgrade.md#roll-back-to-debians-package")?;
                host.run("systemctl is-enabled ovn-ic-db && test ! -e /usr/bin/ovn-ic-db")
                    .map(drop)
            })
    })
}

#[test]
#[ignore = "too slow for make test: make soak"]
fn one_node_returns_to_the_old_container() -> Result<()> {
    containers(Old::Alone, "A")
}

#[test]
#[ignore = "too slow for make test: make soak"]
fn three_nodes_return_to_the_old_container() -> Result<()> {
    containers(Old::Cluster, "ABC")
}

#[test]
#[ignore = "too slow for make test: make soak"]
fn one_node_returns_to_debians_package() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| packages(&[host]))
}

#[test]
#[ignore = "too slow for make test: make soak"]
fn three_nodes_return_to_debians_package() -> Result<()> {
    let base = "bookworm-ovn";
    DebianHost::test(base, |a| {
        DebianHost::test(base, |b| DebianHost::test(base, |c| packages(&[a, b, c])))
    })
}
