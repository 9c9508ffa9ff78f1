//! The tunnels that a failover needs, in zones with two gateways under TLS and the enforcing guard. A real failover
//! confirms what the marked packets have shown.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use ic_view::view::{Reach, Severity, View};
use test_harness::packets::{Options, Ovn, World};
use test_harness::wait::eventually;

use crate::root::packets::tunnels::{Watched, check_no_past_alarm, guarded};

const KEY: &str = "gateway-cut-off-az2";
const ALL_ANSWER: &str = "The tunnels answer: 6 of 6 paths were tested.";

/// What the tunnels run over.
#[derive(Clone, Copy, PartialEq)]
enum Underlay {
    Geneve,
    Vxlan,
    Ipv6,
}

impl Underlay {
    /// Returns the step that drops the tunnel packets between some hosts, which are given by their numbers.
    fn firewall(self, from: &[u8], to: &[u8]) -> String {
        let (family, network, port) = match self {
            Underlay::Geneve => ("ip", "192.0.2.", 6081),
            Underlay::Vxlan => ("ip", "192.0.2.", 4789),
            Underlay::Ipv6 => ("ip6", "2001:db8::", 6081),
        };
        let [from, to] = [from, to].map(|hosts| {
            Vec::from_iter(hosts.iter().map(|it| format!("{network}{it}"))).join(", ")
        });
        format!("drop '{family} saddr {{ {from} }} {family} daddr {{ {to} }} udp dport {port}'")
    }

    fn set_up(self, world: &World) -> Result<()> {
        let step = match self {
            Underlay::Geneve => return Ok(()),
            Underlay::Vxlan => {
                world.run(
                    "db1",
                    "ovn-ic-nbctl --no-leader-only set IC_NB_Global . options:vxlan_mode=true",
                )?;
                "use_vxlan"
            }
            Underlay::Ipv6 => {
                r#"ovs-vsctl set Open_vSwitch . external_ids:ovn-encap-ip="\"2001:db8::$NUMBER\"""#
            }
        };
        let hosts = ["az1", "az1b", "az1w", "az2", "az2b", "az2w"];
        for host in hosts {
            world.run(host, step)?;
        }
        // Each gateway has tunnels to the two others of its zone, and to both far gateways.
        let mark = if self == Underlay::Vxlan {
            "type: vxlan"
        } else {
            "remote_ip=.2001"
        };
        for host in ["az1", "az1b", "az2", "az2b"] {
            world.run_until_ok(
                host,
                &format!("ovs-vsctl show | grep -c '{mark}' | grep -x 4"),
            )?;
        }
        Ok(())
    }
}

/// Calls `scenario` in a world whose gateways az1b and az2b are standbys, and have been found reachable.
fn with_standbys(
    nodes: u8,
    underlay: Underlay,
    scenario: impl FnOnce(&Watched) -> Result<()>,
) -> Result<()> {
    let options = Options {
        ovn: if underlay == Underlay::Vxlan {
            Ovn::Newer
        } else {
            Ovn::Installed
        },
        ..guarded(nodes)
    };
    World::start_production(&options)?.with_logs(|world| {
        let watched = Watched { world, nodes, zones: 2 };
        underlay.set_up(world)?;
        for zone in ["az1", "az2"] {
            world.run(zone, "demote_second_gateway")?;
        }
        world.wait_reaches("pod1", "10.17.0.2")?;
        let complaints = "grep -hE '\\|(tunnel|native_tnl|ofproto_dpif[a-z_]*)[^|]*\\|WARN' /run/hosts/az?b/ovs-vswitchd.log || true";
        let before = world.run("internet", complaints)?;
        world.run("internet", "for host in az{1,2}{,b}; do on $host start_publisher; done")?;
        watched.wait_sound(ALL_ANSWER)?;
        wait_state(&watched, "az1b-gw", Reach::Reachable, "2 of 2")?;
        wait_state(&watched, "az2b-gw", Reach::Reachable, "2 of 2")?;
        let after = world.run("internet", complaints)?;
        ensure!(after == before, "Open vSwitch has complained:\n{after}");
        scenario(&watched)
    })
}

/// Waits until each node says this of a gateway.
fn wait_state(watched: &Watched, gateway: &str, state: Reach, phrase: &str) -> Result<()> {
    watched.nodes().try_for_each(|node| {
        eventually(|| {
            let view: View = serde_json::from_value(watched.world.view(&node)?)?;
            let tunnels = view.tunnels.context("no gateway publishes")?;
            let all = Vec::from_iter(tunnels.other_gateways().map(|(_, it)| it));
            let found = all.iter().find(|it| it.gateway == gateway);
            ensure!(
                found.is_some_and(|it| it.state == state && it.note.to_string().contains(phrase)),
                "{node}: {gateway} is not {state:?} with {phrase:?}: {all:#?}"
            );
            Ok(())
        })
    })
}

/// Returns the keys of the findings of all kinds, at any node.
fn finding_keys(watched: &Watched) -> Result<BTreeSet<String>> {
    let mut keys = BTreeSet::new();
    for node in watched.nodes() {
        let view: View = serde_json::from_value(watched.world.view(&node)?)?;
        keys.extend(view.findings.iter().map(|it| it.key.clone()));
    }
    Ok(keys)
}

fn firewall_and_failovers(nodes: u8, underlay: Underlay) -> Result<()> {
    with_standbys(nodes, underlay, |watched| {
        let world = watched.world;
        world.run(
            "az2",
            "for switch in ts ts1 ts2; do ovn-nbctl lrp-set-gateway-chassis az2-$switch gw-az2b 30; done
            await_active az2b ts ts1 ts2",
        )?;
        eventually(|| world.check_connections("pod1", "10.17.0.2", "all"))?;
        wait_state(watched, "az2-gw", Reach::Reachable, "2 of 2")?;

        // The first gateway of az2 is the standby now. The failover meets the last firewall, so the order differs.
        let mut firewalls = [
            (underlay.firewall(&[2], &[1, 11]), "packets from it do not"),
            (underlay.firewall(&[1, 11], &[2]), "packets to it do not"),
        ];
        if nodes > 1 {
            firewalls.reverse();
        }
        for (firewall, direction) in firewalls {
            world.run("internet", "nft flush ruleset")?;
            watched.wait_sound(ALL_ANSWER)?;
            let before = finding_keys(watched)?;
            world.run("internet", &firewall)?;
            watched.wait_finding(KEY, Severity::Warning, &["az2-gw", direction])?;
            let after = finding_keys(watched)?;
            ensure!(after.difference(&before).eq([KEY]), "{after:?}");
        }
        wait_state(watched, "az1b-gw", Reach::Reachable, "1 of 2")?;
        world.run("db1", "ovn-ic-db status | grep 'cut off: az2-gw in az2'")?;
        world.run("db1", "ovn-ic-db zone show az2 | grep 'az2-gw  *cut off'")?;
        world.check_connections("pod1", "10.17.0.2", "all")?;
        check_no_past_alarm(world)?;

        world.run(
            "az2b",
            "stop publisher KILL; crash_gateway; await_active az2 ts ts1 ts2",
        )?;
        world.run_until_ok("db1", "ovn-ic-db doctor | grep path-down-az1-az2")?;
        world.check_connections("pod1", "10.17.0.2", "none")?;
        world.run("internet", "nft flush ruleset")?;
        eventually(|| world.check_connections("pod1", "10.17.0.2", "all"))?;
        watched.wait_sound(ALL_ANSWER)
    })
}

/// As with Kube-OVN, each gateway is active for another switch. The firewall admits only today's pairs.
#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn rotated_gateways_test_the_other_pairs() -> Result<()> {
    World::start_production(&guarded(1))?.with_logs(|world| {
        let watched = Watched {
            world,
            nodes: 1,
            zones: 2,
        };
        world.run(
            "internet",
            "for host in az{1,2}{,b}; do on $host start_publisher; done",
        )?;
        watched.wait_sound(ALL_ANSWER)?;
        for gateway in ["az1-gw", "az1b-gw", "az2-gw", "az2b-gw"] {
            wait_state(&watched, gateway, Reach::Reachable, "1 of 1")?;
        }
        for (from, to) in [(1, 12), (12, 1), (11, 2), (2, 11)] {
            world.run("internet", &Underlay::Geneve.firewall(&[from], &[to]))?;
        }
        watched.wait_finding(
            KEY,
            Severity::Warning,
            &["az2-gw", "az2b-gw", "to and from"],
        )?;
        world.check_connections("pod1", "10.17.0.2", "all")?;
        check_no_past_alarm(world)?;

        world.run("az2", "demote_second_gateway")?;
        world.run_until_ok("db1", "ovn-ic-db doctor | grep path-down-az1-az2")?;
        eventually(|| world.check_connections("pod1", "10.17.0.2", "some"))?;
        world.run("internet", "nft flush ruleset")?;
        watched.wait_sound(ALL_ANSWER)
    })
}

/// Gives a standby the kernel's tunnel device, as the kernel's datapath would. Its rows in Open vSwitch stay.
#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn firewall_of_the_host_counts() -> Result<()> {
    with_standbys(1, Underlay::Vxlan, |watched| {
        let world = watched.world;
        world.run(
            "az2b",
            "stop publisher; stop ovn-controller KILL; stop ovs-vswitchd KILL
            ovs-vsctl --no-wait set Bridge br-int datapath_type=system
            ip address flush br-phy; ip link set br-phy down; ip link set wan arp on; ip address add 192.0.2.12/24 dev wan
            ip link add vxlan_sys_4789 up type vxlan external dstport 4789
            nft 'table inet host { chain input { type filter hook input priority 0; udp dport 4789 counter drop; }; }'
            start_publisher",
        )?;
        watched.wait_finding(KEY, Severity::Warning, &["az2b-gw", "packets to it do not"])?;
        // The card has had the packets.
        world.run(
            "az2b",
            "nft list ruleset | grep 'packets [1-9]'; nft flush ruleset",
        )?;
        wait_state(watched, "az2b-gw", Reach::Reachable, "2 of 2")?;
        watched.wait_sound(ALL_ANSWER)
    })
}

#[test]
#[ignore = "waits for minutes of real time: make soak"]
fn finding_outlasts_all_publishers_and_servers() -> Result<()> {
    with_standbys(3, Underlay::Geneve, |watched| {
        let world = watched.world;
        world.run("internet", &Underlay::Geneve.firewall(&[1, 11], &[12]))?;
        watched.wait_finding(KEY, Severity::Warning, &["az2b-gw"])?;
        world.run(
            "internet",
            "for host in az{1,2}{,b}; do on $host bash -ec 'stop publisher'; done",
        )?;
        for step in ["stop database", "start_database", "await ovn-ic-db health"] {
            watched
                .nodes()
                .try_for_each(|node| world.run(&node, step).map(drop))?;
        }
        wait_state(watched, "az2b-gw", Reach::CutOff, "last measured")?;
        watched.wait_finding(KEY, Severity::Warning, &["az2b-gw", "last measured"])?;
        world.run(
            "internet",
            "nft flush ruleset; for host in az{1,2}{,b}; do on $host start_publisher; done",
        )?;
        watched.wait_sound(ALL_ANSWER)
    })
}

macro_rules! firewalls {
    ($($name:ident: $nodes:expr, $underlay:expr;)*) => {$(
        #[test]
        #[ignore = "waits for minutes of real time: make soak"]
        fn $name() -> Result<()> {
            firewall_and_failovers($nodes, $underlay)
        }
    )*};
}

firewalls! {
    geneve_on_one_node: 1, Underlay::Geneve;
    geneve_on_three_nodes: 3, Underlay::Geneve;
    vxlan_on_one_node: 1, Underlay::Vxlan;
    vxlan_on_three_nodes: 3, Underlay::Vxlan;
    ipv6_on_one_node: 1, Underlay::Ipv6;
    ipv6_on_three_nodes: 3, Underlay::Ipv6;
}
