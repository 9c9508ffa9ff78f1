//! Runs the manual's tutorials, and its tasks for zones and the guard, verbatim.

use anyhow::Result;
use test_harness::manual::{Step, example, steps};
use test_harness::packets::{Options, Ovn, World, in_parallel};

use super::shut_out;

/// Gives a zone the policies with which Kube-OVN sends all that leaves a subnet to a node.
const ADD_POLICIES: &str = r#"net=10.$((15 + NUMBER)).0
    ovn-nbctl lsp-add "net-pod$NUMBER" node -- lsp-set-addresses node "$(mac node) $net.254" \
        -- lr-policy-add router 31000 "ip4.dst == $net.0/16" allow \
        -- lr-policy-add router 29000 "ip4.src == $net.0/16" reroute "$net.254""#;

/// Follows a section that is written for one zone in another one.
fn follow_in(world: &World, link: &str, written: &str, zone: &str) -> Result<()> {
    steps(link)?.into_iter().try_for_each(|step| {
        world.type_in(&Step {
            host: step.host.replace(written, zone),
            command: step.command.replace(written, zone),
            ..step
        })
    })
}

fn reset(world: &World, zone: &str) -> Result<()> {
    follow_in(
        world,
        "kube-ovn.md#optional-reset-the-interconnection",
        "az2",
        zone,
    )?;
    // The model's controller must have finished before the next ConfigMap.
    world.run(zone, "await_round").map(drop)
}

fn routes_are_set_by_hand(world: &World) -> Result<()> {
    for zone in ["az1", "az2"] {
        world.run(zone, ADD_POLICIES)?;
    }
    world.follow("kube-ovn.md#optional-use-static-routes")?;
    // The manual says that a route needs its policy.
    world.run("az1", "ovn-nbctl lr-policy-del router 29400")?;
    world.wait_cut_off("pod1", "10.17.0.2")?;
    for zone in ["az1", "az2"] {
        reset(world, zone)?;
        world.run(
            zone,
            "ovn-nbctl lr-policy-del router -- lr-route-del router",
        )?;
    }
    Ok(())
}

fn third_cluster_has_the_default_subnet(world: &World) -> Result<()> {
    let mut pings = world.start_pings("pod2", "10.16.0.2")?;
    let join =
        r#"ovn-nbctl lrp-add router to-twin "$(mac twin)" 10.16.0.1/16; kubectl apply -f az3.yaml"#;
    world.run("az3", join)?;
    world.run_until_ok("db1", "ovn-ic-db guard | grep -F 198.51.100.3")?;
    pings.check_none_lost()?;
    let leave = "ovn-nbctl lrp-del to-twin; kubectl -n kube-system delete cm ovn-ic-config";
    world.run("az3", leave).map(drop)
}

/// Follows the tutorial, and then the tasks for zones, under this line of the model of Kube-OVN.
pub fn follow_kube_ovn_tutorial(line: &str, ovn: Ovn, nodes: u8) -> Result<()> {
    let options = Options {
        ovn,
        nodes,
        variables: vec![("TS_NUM", "1".to_owned())],
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        let config_map = example("kube-ovn.md", "yaml")?;
        in_parallel(&["az1", "az2", "az3"], |zone| {
            world.run(zone, &format!("start_kube_ovn {line}"))?;
            reset(world, zone)?;
            let text = config_map.replace("az1", zone);
            world.save(zone, &format!("{zone}.yaml"), &text)
        })?;
        world.follow("kube-ovn.md#connect-the-clusters")?;
        world.follow("kube-ovn.md#ping-between-pods")?;
        routes_are_set_by_hand(world)?;
        world.follow("kube-ovn.md#connect-the-clusters")?;
        world.follow("kube-ovn.md#enable-the-guard")?;
        third_cluster_has_the_default_subnet(world)?;

        world.follow("zones.md#add-a-kube-ovn-zone")?;
        world.follow("zones.md#check-the-new-zone")?;
        world.follow("zones.md#rename-a-zone")?;
        world.follow("zones.md#rename-with-kube-ovn")?;
        let mut pings = world.start_pings("pod1", "10.17.0.2")?;
        world.follow("zones.md#change-a-zones-server-addresses")?;
        pings.check_none_lost()
    })
}

#[test]
fn kube_ovn_tutorial_ends_with_pings_and_the_guard() -> Result<()> {
    follow_kube_ovn_tutorial("1.16", Ovn::Installed, 3)
}

#[test]
fn plain_zones_are_connected_guarded_renamed_and_removed() -> Result<()> {
    World::start(&Options::default())?.with_logs(|world| {
        world.run("db1", "ovn-ic-nbctl ts-del ts")?;
        for zone in ["az1", "az2", "az3"] {
            let leave =
                "await not ovn-nbctl get Logical_Switch ts name; ovn-nbctl lrp-del $HOST-ts";
            world.run(zone, leave)?;
        }
        let forget = "stop ovn-ic; ovn-nbctl clear NB_Global . options
            ovs-vsctl remove Open_vSwitch . external_ids ovn-is-interconn";
        world.run("az1", forget)?;
        world.follow("incus.md#connect-each-zone")?;
        world.follow("incus.md#with-plain-ovn-connect-the-routers")?;
        for zone in ["az2", "az3"] {
            world.run(zone, "join_switch ts 169.254.100.$NUMBER/24")?;
        }
        world.follow("incus.md#check")?;
        world.follow("incus.md#look-at-one-peering")?;
        world.run_until_ok("az1", "recompute; on pod1 ping -c 1 -W 1 10.17.0.2")?;
        world.run_until_ok("db1", "ovn-ic-db trace az1 az3")?;

        let mut pings = world.start_pings("pod1", "10.17.0.2")?;
        world.follow("guard.md#write-the-rules")?;
        world.follow("guard.md#allow-remote-administration")?;
        world.follow("guard.md#test-the-rules")?;
        world.follow("guard.md#enforce-the-rules")?;
        world.follow("guard.md#check")?;
        world.follow("zones.md#rename-a-zone")?;
        world.follow("zones.md#rename-with-incus-or-plain-ovn")?;
        world.run("az3", "stop ovn-ic")?;

        world.follow("zones.md#remove-a-zone")?;
        shut_out::replace_address_and_key(world)?;
        pings.check_none_lost()?;
        shut_out::remove_running_zone(world)
    })
}

#[test]
fn guarded_zone_gets_another_gateway_ipv6_and_another_subnet() -> Result<()> {
    const NAME_PORT: &str = r#"ovn-nbctl set Logical_Router_Port "to-pod$NUMBER" name="$HOST-web" \
        -- lsp-set-options "from-pod$NUMBER" router-port="$HOST-web""#;
    // The pod keeps its other addresses, and sends from the new one.
    let add_address = |world: &World, number: u8, address: &str, length: u8| {
        let router = format!("{}1", address.trim_end_matches('2'));
        let line = format!(
            r#"ovn-nbctl lsp-set-addresses pod{number} "$(ovn-nbctl lsp-get-addresses pod{number}) {address}"
            on pod{number} ip address add {address}/{length} dev eth0
            on pod{number} ip route replace default via {router}"#
        );
        world.run(&format!("az{number}"), &line)
    };
    World::start(&Options::default())?.with_logs(|world| {
        for zone in ["az1", "az2"] {
            world.run(zone, NAME_PORT)?;
        }
        world.wait_all_reach()?;
        world.follow("held-zones.md#ask-the-zones")?;
        world.follow("guard.md#write-the-rules")?;
        world.follow("guard.md#enforce-the-rules")?;

        world.add_host("az1b", 11)?;
        world.run("az1b", "start_chassis az1 false")?;
        world.follow("zones.md#replace-a-gateway")?;
        world.run_until_ok("db1", "not eval 'icsb list Gateway | grep -w gw-az1'")?;
        world.wait_all_reach()?;

        world.follow("zones.md#add-ipv6")?;
        add_address(world, 1, "fd00:16::2", 64)?;
        add_address(world, 2, "fd00:17::2", 64)?;
        world.wait_reaches("pod1", "fd00:17::2")?;

        world.follow("zones.md#renumber-a-subnet")?;
        add_address(world, 1, "10.26.0.2", 16)?;
        world.wait_reaches("pod2", "10.26.0.2")?;
        world.wait_cut_off("pod2", "10.16.0.2")
    })
}
