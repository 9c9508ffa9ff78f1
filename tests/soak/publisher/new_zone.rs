//! The ways of a new zone into the interconnection: "Add a zone" of the manual, and the commands that `status` prints.

use anyhow::{Result, ensure};
use test_harness::manual::{Step, steps};
use test_harness::packets::{Options, World, in_parallel};
use test_harness::repository;
use test_harness::wait::eventually;

/// Stands in for systemd, which starts the unit's command with the variables of its file.
const SYSTEMCTL: &str = r#"systemctl() (
    [ "$*" != "enable ovn-ic-db-publisher" ] || exit 0
    [ "$*" = "restart ovn-ic-db-publisher" ] || exit 1
    set -a
    . etc/default/ovn-ic-db-publisher
    eval "setsid $(sed -n 's/^ExecStart=//p' etc/systemd/system/ovn-ic-db-publisher.service) </dev/null >publisher.log 2>&1 &"
)"#;

fn guarded_and_tls_only(nodes: u8) -> Options {
    Options {
        nodes,
        variables: vec![("OVN_IC_DB_PLAINTEXT", "refuse".to_owned())],
        is_guarded: true,
        ..Options::default()
    }
}

/// Adds the host of a zone that has a pod, but no name, no gateway and no `ovn-ic`.
fn add_unconnected_zone(world: &World, number: u8) -> Result<()> {
    let zone = format!("az{number}");
    world.add_host(&zone, number)?;
    let start = r#"start_zone unnamed
        ovn-nbctl set NB_Global . name='""' -- clear NB_Global . options
        ovs-vsctl remove Open_vSwitch . external_ids ovn-is-interconn
        add_subnet "pod$NUMBER" "10.$((15 + NUMBER)).0.1/16" "10.$((15 + NUMBER)).0.2"
        mkdir -p etc/{default,ovn,systemd/system}"#;
    world.run(&zone, start).map(drop)
}

/// Returns a command that uses a directory of its host instead of the machine's `/etc`.
fn with_own_etc(host: &str, command: &str) -> String {
    command.replace("/etc/", &format!("/run/hosts/{host}/etc/"))
}

fn follow(world: &World, link: &str) -> Result<()> {
    for step in steps(link)? {
        let mut command = with_own_etc(&step.host, &step.command);
        if command.starts_with("systemctl ") {
            command = format!("{SYSTEMCTL}\n{command}");
        }
        world.type_in(&Step { command, ..step })?;
    }
    Ok(())
}

#[test]
#[ignore = "runs three zones with publishers: make soak"]
fn plain_zone_is_added_with_tls_the_guard_and_a_publisher() -> Result<()> {
    World::without_zones(&guarded_and_tls_only(1))?.with_logs(|world| {
        let forget_az3 = "ovn-ic-db guard remove az3
            cp -a $KEYS /var/backups/ic-pki; rm /var/backups/ic-pki/az3.* $KEYS/az3.*";
        world.run("db1", forget_az3)?;
        in_parallel(&[1, 2], |&number| {
            let zone = format!("az{number}");
            world.add_zone(number, &zone)?;
            world.run(&zone, "start_publisher")
        })?;
        add_unconnected_zone(world, 3)?;

        follow(world, "zones.md#create-the-zones-certificate")?;
        let unit = repository().join("packaging/gateway/ovn-ic-db-publisher.service");
        let unit = std::fs::read_to_string(unit)?;
        world.save("az3", "ovn-ic-db-publisher.service", &unit)?;
        world.run("az3", "cp /var/backups/ic-pki/{az3.key,az3.cert,cacert} .")?;
        follow(world, "zones.md#add-a-plain-ovn-or-incus-zone")?;
        follow(world, "zones.md#start-the-publishers-with-systemd")?;
        follow(world, "zones.md#check-the-new-zone")?;

        world.wait_all_reach()?;
        eventually(|| {
            let view = world.view("db1")?;
            let tunnels = &view["tunnels"];
            // Each of the three zones has a path to both others, and only its own publisher can test those.
            ensure!(tunnels["counts"]["up"] == 6, "{tunnels}");
            Ok(())
        })
    })
}

/// Types in az1 those commands of the advice of `status` that are for Kube-OVN, or else the others.
fn follow_advice(world: &World, nodes: &str, is_kube_ovn: bool) -> Result<()> {
    // A member names the others once they have joined.
    let status = eventually(|| {
        let status = world.run("db1", "ovn-ic-db status")?;
        ensure!(status.contains(nodes), "{status}");
        Ok(status)
    })?;
    for line in status.lines() {
        if let Some((_, command)) = line.split_once("$ ")
            && command.starts_with("kubectl ") == is_kube_ovn
        {
            let command = command.replace("NAME", "az1").replace("NODE", "az1-gw");
            world.run("az1", &with_own_etc("az1", &command))?;
        }
    }
    let is_registered = "ovn-ic-db zone show az1 | grep az1-gw";
    world.run_until_ok("db1", is_registered)?;
    let is_over = "not eval 'ovn-ic-db status | grep NAME'";
    world.run_until_ok("db1", is_over).map(drop)
}

#[test]
#[ignore = "runs a cluster and a zone: make soak"]
fn first_advice_connects_a_plain_zone_to_a_cluster_that_requires_tls() -> Result<()> {
    World::without_zones(&guarded_and_tls_only(3))?.with_logs(|world| {
        add_unconnected_zone(world, 1)?;
        world.run("az1", "cp $KEYS/{az1.key,az1.cert,cacert} etc/ovn")?;
        let nodes = "=ssl:198.51.100.101:6645,ssl:198.51.100.102:6645,ssl:198.51.100.103:6645 ";
        follow_advice(world, nodes, false)
    })
}

#[test]
#[ignore = "runs a server and a zone: make soak"]
fn first_advice_connects_kube_ovn_to_a_single_server() -> Result<()> {
    let options = Options {
        variables: vec![("TS_NUM", "1".to_owned())],
        ..Options::default()
    };
    World::without_zones(&options)?.with_logs(|world| {
        add_unconnected_zone(world, 1)?;
        let start = "remember KUBE_OVN=1.16; touch configmap private; start_pod";
        world.run("az1", start)?;
        follow_advice(world, "=ic-db-host=198.51.100.101 ", true)
    })
}
