use ic_view::view::FindingKind;

use super::{analysis, describe, unindent};

/// Both databases have the switch `ts`.
const SWITCH: &str = "switch ts\ndatapath ts 1\n";

/// Compares all that the issues of rows say with a text.
#[track_caller]
fn check(rows: &str, expected: &str) {
    let issues = analysis(&format!("{SWITCH}{rows}")).issues();
    let found: String = issues.iter().map(describe).collect();
    let expected = unindent(expected);
    assert!(found == expected, "found:\n{found}\nexpected:\n{expected}");
}

/// Compares the keys of the issues and what is wrong.
#[track_caller]
fn check_short(rows: &str, expected: &[&str]) {
    let issues = analysis(&format!("{SWITCH}{rows}")).issues();
    let found = issues
        .iter()
        .map(|issue| format!("{}: {}", issue.key, issue.what));
    assert_eq!(found.collect::<Vec<_>>(), expected);
}

#[test]
fn healthy_zones_have_no_issues() {
    check_short("", &[]);
    check_short("join az1 41 10.16.0.1/16\njoin az2 42 10.17.0.1/16", &[]);
}

#[test]
fn nested_subnets_are_a_critical_overlap() {
    let rows = "
        join az1 41 10.16.0.1/16 10.20.0.0/24
        join az4 44 10.16.128.1/17 10.24.0.0/24";
    let expected = "
        overlap-az1-az4 (critical): Subnets of az1 and az4 overlap
          Give az4 another subnet instead of 10.16.128.0/17. The routes conflict on transit switch ts.
          Traffic to 10.16.128.0/17 is sent to az4, even from az1’s own subnets.
          10.16.128.0/17 (from az4) lies within 10.16.0.0/16 (from az1), and the longer prefix wins.
          az4$ kubectl get subnet | grep -wF -e 10.16.128.0/17
          about az1 10.16.0.0/16, az4 10.16.128.0/17";
    check(rows, expected);
}

#[test]
fn subnet_contains_those_of_several_zones() {
    let rows = "
        join az1 41 10.1.0.0/16
        join az2 42 10.2.0.0/16
        join az3 43 10.3.0.0/16 10.4.0.0/16
        join hub 44 10.0.0.0/8 10.9.0.0/16";
    let expected = "
        overlap-10.0.0.0.8 (critical): Subnets of az1, az2 and 2 more zones overlap
          Give hub a smaller subnet instead of 10.0.0.0/8. The routes conflict on transit switch ts.
          Traffic to 10.1.0.0/16 is sent to az1, even from hub’s own subnets.
          10.1.0.0/16 (from az1) lies within 10.0.0.0/8 (from hub), and the longer prefix wins. 2 more zones have subnets in that range.
          hub$ kubectl get subnet | grep -wF -e 10.0.0.0/8
          about az1 10.1.0.0/16, az2 10.2.0.0/16, az3 10.3.0.0/16, az3 10.4.0.0/16, hub 10.0.0.0/8";
    check(rows, expected);
}

#[test]
fn two_zones_advertise_the_same_subnet() {
    let rows = "
        join az5 45 10.19.0.0/16
        join az8 48 10.46.0.1/16
        join az31 71 10.46.0.254/16";
    let expected = "
        overlap-az8-az31 (critical): az8 and az31 both advertise 10.46.0.0/16
          Give one of them another subnet. The routes conflict on transit switch ts.
          Other zones send half of the connections to az8 and half to az31.
          Both routes have the same prefix, so zones that learn both split traffic evenly between them (ECMP).
          az31$ kubectl get subnet | grep -wF -e 10.46.0.0/16
          about az8 10.46.0.0/16, az31 10.46.0.0/16";
    check(rows, expected);
}

#[test]
fn ipv6_subnets_overlap_in_any_spelling() {
    let rows = "join az1 41 fd00:10:16::1/112\njoin az2 42 FD00:0010:16:0::/64";
    check_short(rows, &["overlap-az1-az2: Subnets of az1 and az2 overlap"]);
}

#[test]
fn many_overlaps_of_the_same_zones_are_one_issue() {
    let rows = "
        join az1 41 10.1.0.0/16 10.2.0.0/16 10.3.0.0/16 10.4.0.0/16 10.5.0.0/16
        join az2 42 10.1.0.0/16 10.2.0.0/16 10.3.0.0/16 10.4.0.0/16 10.5.0.0/16";
    let what = "az1 and az2 both advertise 10.1.0.0/16, 10.2.0.0/16 and 3 more subnets";
    check_short(rows, &[&format!("overlap-az1-az2: {what}")]);
}

#[test]
fn a_subnet_of_1000_zones_is_one_issue() {
    let rows = (1..=1000).map(|i| format!("join az{i} {i} 10.16.0.1/16\n"));
    let mut analysis = analysis(&rows.collect::<String>());
    let issues = analysis.issues();
    let overlaps = issues
        .iter()
        .filter(|issue| issue.kind == FindingKind::SubnetOverlap);
    let texts: Vec<String> = overlaps
        .map(|issue| format!("{}: {}", issue.key, issue.what))
        .collect();
    assert_eq!(
        texts,
        ["overlap-10.16.0.0.16: az1, az2 and 998 more zones advertise 10.16.0.0/16"]
    );
}

#[test]
fn subnets_that_are_not_learned_together_do_not_overlap() {
    let rows = "
        join az1 41 0.0.0.0/0 ::/0 169.254.7.0/24 10.1.0.0/16 10.1.2.0/24
        join az2 42 0.0.0.0/0 ::/0 169.254.7.0/24 10.2.0.0/16
        switch ts1
        datapath ts1 2
        port az2 ts1 169.254.101.42 az2-worker vpc
        route az2 ts1 10.1.0.0/16 169.254.101.42
        route az2 ts 10.1.0.0/16 169.254.100.42 table";
    check_short(rows, &[]);
}

#[test]
fn zones_use_the_same_address() {
    let rows = "
        join az1 41 10.16.0.1/16
        join az4 44 10.17.0.1/16
        port az1 ts1 169.254.101.41 az1-worker
        port az4 ts1 169.254.101.41 az4-worker
        switch ts1
        datapath ts1 2";
    let expected = "
        address-az1-az4 (critical): az1 and az4 use the same address on ts1
          Make az4 rejoin with an address other than 169.254.101.41: in that zone, turn enable-ic off and then on again.
          Other zones can reach only one of them directly over ts1.
          Both have 169.254.101.41. Kube-OVN picks a free address when a zone joins, so two zones that join at the same time can pick the same address.
          az4$ kubectl -n kube-system edit cm ovn-ic-config  # enable-ic: \"false\"
          az4$ kubectl -n kube-system edit cm ovn-ic-config  # enable-ic: \"true\"
          about az1 ts1, az4 ts1";
    check(rows, expected);
}

#[test]
fn zones_lack_something() {
    let rows = "
        join az1 41 10.16.0.1/16
        zone az6
        port az6 ts 169.254.100.46
        route az6 ts 10.26.0.0/16 169.254.100.46
        zone az7
        zone az8
        gateway az8 w 192.168.71.48
        zone az9
        gateway az9 w9 192.168.71.49
        port az9 ts 169.254.100.49 w9";
    let expected = "
        no-gateway-az6 (critical): az6 has no gateway
          In the zone's ConfigMap ovn-ic-config, the gw-nodes setting must include a node that runs ovn-controller. If you change the setting, restart ovn-ic-controller.
          No zone can reach az6, although all zones learn its subnet.
          Its port on ts is not bound to a gateway, so there is no tunnel to it.
          az6$ kubectl -n kube-system edit cm ovn-ic-config  # gw-nodes
          az6$ kubectl -n kube-system rollout restart deploy/ovn-ic-controller
          about az6
        no-gateway-az7 (critical): az7 has no gateway
          With Kube-OVN: In the zone's ConfigMap ovn-ic-config, the gw-nodes setting must include a node that runs ovn-controller. If you change the setting, restart ovn-ic-controller. Otherwise: Check that the chassis hosting the zone's router port has ovn-is-interconn=true and runs ovn-controller.
          No zone can reach az7.
          The zone is registered, but has neither a gateway nor a port.
          az7$ kubectl -n kube-system edit cm ovn-ic-config  # gw-nodes
          az7$ kubectl -n kube-system rollout restart deploy/ovn-ic-controller
          az7$ ovs-vsctl set Open_vSwitch . external_ids:ovn-is-interconn=true
          az7$ systemctl start ovn-controller  # there, if it does not run
          about az7
        no-port-az8 (critical): az8 has no port on any transit switch
          With Kube-OVN: Check the zone's ovn-ic-controller log to see why no port is created. Otherwise: Connect one of the zone's routers to a transit switch. If the zone already has such a port, add no second one: another zone may use the same port name, which doctor --zone shows.
          No zone can reach it.
          No Port_Binding row belongs to it.
          az8$ kubectl -n kube-system logs --tail=20 deploy/ovn-ic-controller
          az8$ ovn-nbctl show $(ovn-nbctl --bare --columns=_uuid list Logical_Router) | grep 'networks.*\"169[.]254[.]100[.][^\"]*.24\"' || ovn-nbctl lrp-add $(ovn-nbctl --bare --columns=_uuid list Logical_Router) lrp-ts-az8 02:1c:b6:6e:84:e0 169.254.100.254/24 -- lrp-set-gateway-chassis lrp-ts-az8 4e4a9a9e-0000-4000-8000-000000000000
          az8$ ovn-nbctl lsp-add ts lsp-ts-az8 -- set Logical_Switch_Port lsp-ts-az8 type=router addresses=router options:router-port=\"$(ovn-nbctl get Logical_Router_Port \"$(ovn-nbctl show $(ovn-nbctl --bare --columns=_uuid list Logical_Router) | awk 'sub(/^ *port /, \"\") { p = $0; next } /networks.*\"169[.]254[.]100[.][^\"]*.24\"/ { print p }')\" name)\"
          about az8
        no-subnet-az9 (critical): az9 advertises no subnet
          Check whether auto-route is off or the subnets have disableInterConnection set, and after fixing that, remove them from ic-route-blacklist unless they overlap another zone's subnets.
          Other zones cannot learn routes to it. Static routes still work.
          The other zones do advertise routes.
          az9$ kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only get NB_Global . options
          az9$ kubectl -n kube-system scale deploy/ovn-ic-controller --replicas=0
          az9$ kubectl -n kube-system wait --for=delete pod -l app=ovn-ic-controller
          az9$ kubectl -n kube-system edit cm ovn-ic-config  # auto-route: \"true\"
          az9$ kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only set NB_Global . options:ic-route-blacklist=\"\\\"$(kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only --if-exists get NB_Global . options:ic-route-blacklist | xargs | tr , '\\n' | grep -vxF -e SUBNET | paste -sd,)\\\"\"
          az9$ kubectl -n kube-system scale deploy/ovn-ic-controller --replicas=1
          about az9";
    check(rows, expected);
}

#[test]
fn many_zones_that_lack_the_same_are_one_issue() {
    let rows: String = (1..=12).map(|i| format!("zone az{i}\n")).collect();
    check_short(
        &rows,
        &["no-gateway-several: az1, az2 and 10 more zones have no gateway"],
    );
}

#[test]
fn zones_without_routes_are_normal_if_none_has_any() {
    check_short("join az1 41\njoin az2 42", &[]);
}

#[test]
fn routes_lead_to_addresses_of_ports() {
    let rows = "
        join az1 41 10.16.0.1/16
        route az1 ts 10.17.0.1/16 169.254.100.42
        route az1 ts fd00::/64 fe80::ff:fe00:1
        route az1 ts fd01::/64 fe80::ff:fe00:2";
    let expected = "
        next-hop-az1 (critical): az1 has IPv6 subnets, but no IPv6 address on ts
          Assign an IPv6 address to each router port on that switch, all from the same network. Add that network to the switch's subnet only for Kube-OVN v1.12 or later, because older zones can then no longer join.
          No zone has a route to these subnets.
          These routes have a link-local next hop, so no ovn-ic learns them. The zone's own ovn-ic keeps deleting and reinserting them.
          $ ovn-ic-nbctl --no-leader-only set Transit_Switch ts 'external_ids:subnet=\"169.254.100.0/24,fd1c:4645:4e70::/64\"'  # only with Kube-OVN v1.12 or later in all zones
          az1$ kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only add Logical_Router_Port \"$(kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only --bare --columns=_uuid find Logical_Router_Port name=\"$(kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only get Logical_Switch_Port ts-az1 options:router-port)\")\" networks '\"fd1c:4645:4e70::fe/64\"'
          about az1";
    check(rows, expected);
}

#[test]
fn rows_belong_to_no_registered_zone() {
    let rows = "port az2 ts 169.254.100.46\nroute az2 ts 10.27.0.1/16 169.254.100.46";
    let expected = "
        unregistered-6ce58f89 (warning): 2 rows belong to a zone that is not registered
          Find the rows with these commands, and remove them.
          Other zones may still learn that zone's routes.
          No Availability_Zone row has the UUID 6ce58f89-cb65-9b87-1f4f-9c0baac41e80.
          $ ovn-ic-sbctl --no-leader-only --columns=_uuid find Port_Binding availability_zone=6ce58f89-cb65-9b87-1f4f-9c0baac41e80
          $ ovn-ic-sbctl --no-leader-only --columns=_uuid find Route availability_zone=6ce58f89-cb65-9b87-1f4f-9c0baac41e80
          about ";
    check(rows, expected);
}

#[test]
fn tunnel_keys_and_addresses_are_used_twice() {
    let rows = "
        join az1 41 10.16.0.1/16
        join az2 42 10.17.0.1/16
        gateway az2 w 192.168.71.41
        switch ts1
        datapath ts1 1";
    let expected = "
        tunnel-key-1 (critical): ts and ts1 have the same tunnel key
          Remove one of the datapaths. An ovn-ic then recreates it with a different key.
          Traffic on one datapath can arrive on the other.
          Their Datapath_Binding rows have the key 1.
          $ ovn-ic-sbctl --no-leader-only destroy Datapath_Binding f23d7764-10fc-76b9-5d72-9124bf5b9b39
          about ts, ts1
        tunnel-address-az1-az2 (critical): Gateways of az1 and az2 have the same tunnel address
          Give the nodes different addresses, or change ovn-encap-ip on one of them.
          Traffic to one gateway can arrive at the other.
          They share 192.168.71.41.
          az1$ kubectl -n kube-system exec \"$(kubectl -n kube-system get pod -l 'app in (ovs,ovs-dpdk)' --field-selector spec.nodeName=az1-worker -o name)\" -c openvswitch -- ovs-vsctl get Open_vSwitch . external_ids:ovn-encap-ip
          az2$ kubectl -n kube-system exec \"$(kubectl -n kube-system get pod -l 'app in (ovs,ovs-dpdk)' --field-selector spec.nodeName=w -o name)\" -c openvswitch -- ovs-vsctl get Open_vSwitch . external_ids:ovn-encap-ip
          about az1, az2";
    check(rows, expected);
}

#[test]
fn one_database_lacks_a_switch() {
    let rows = "
        join az1 41 10.16.0.1/16
        switch ts3
        datapath ts4 4
        port az1 ts5 169.254.105.41
        router tr1";
    let expected = "
        switch-ts3 (critical): Transit switch ts3 is missing from the southbound database
          Check that at least one zone's ovn-ic is connected. Any connected ovn-ic can create the missing datapath.
          No zone can use the switch.
          The switch has no Datapath_Binding row.
          $ ovn-ic-db zone list
          about ts3
        router-tr1 (critical): Transit router tr1 is missing from the southbound database
          Check that an ovn-ic is connected, and check each zone's OVN version. Older versions do not support transit routers, and remove them.
          No zone can use the router.
          The router has no Datapath_Binding row.
          about tr1
        switch-ts4 (warning): Transit switch ts4 is missing from the northbound database
          Check that at least one zone's ovn-ic is connected. Any connected ovn-ic can remove the leftover datapath.
          The switch still has a Datapath_Binding row.
          $ ovn-ic-db zone list
          about ts4
        switch-ts5 (warning): Transit switch ts5 is missing from the northbound database
          Recreate the switch, or remove its leftover ports.
          Zones no longer use the switch.
          The switch still has 1 Port_Binding row.
          $ ovn-ic-nbctl --no-leader-only -- --may-exist ts-add ts5 -- set Transit_Switch ts5 external_ids:subnet=169.254.105.0/24 external_ids:vendor=kube-ovn
          $ ovn-ic-sbctl --no-leader-only --columns=_uuid find Port_Binding transit_switch=ts5
          about ts5";
    check(rows, expected);
    check_short("switch ts3\nrouter tr1", &[]);
    check_short(
        "join az1 41 10.16.0.1/16\nrouter tr1\ndatapath router 2",
        &[],
    );
}

#[test]
fn zones_without_kube_ovn_get_commands_of_ovn() {
    let rows = "
        join az1 41 10.16.0.1/16
        zone b
        plain-port b ts 169.254.100.41
        route b ts 10.16.1.0/24 169.254.100.41";
    let expected = "
        overlap-az1-b (critical): Subnets of az1 and b overlap
          Give b another subnet instead of 10.16.1.0/24. The routes conflict on transit switch ts.
          Traffic to 10.16.1.0/24 is sent to b, even from az1’s own subnets.
          10.16.1.0/24 (from b) lies within 10.16.0.0/16 (from az1), and the longer prefix wins.
          b$ ovn-nbctl --columns=name,networks list Logical_Router_Port
          about az1 10.16.0.0/16, b 10.16.1.0/24
        no-gateway-b (critical): b has no gateway
          Check that the chassis hosting the zone's router port has ovn-is-interconn=true and runs ovn-controller.
          No zone can reach b, although all zones learn its subnet.
          Its port on ts is not bound to a gateway, so there is no tunnel to it.
          b$ ovs-vsctl set Open_vSwitch . external_ids:ovn-is-interconn=true
          b$ systemctl start ovn-controller  # there, if it does not run
          about b
        address-az1-b (critical): az1 and b use the same address on ts
          Give the router port of b an address other than 169.254.100.41.
          Other zones can reach only one of them directly over ts.
          Both have 169.254.100.41.
          b$ ovn-nbctl set Logical_Router_Port \"$(ovn-nbctl --bare --columns=_uuid find Logical_Router_Port name=\"$(ovn-nbctl get Logical_Switch_Port lsp-ts-b options:router-port)\")\" networks=169.254.100.254/24
          about az1 ts, b ts";
    check(rows, expected);
}

#[test]
fn names_of_users_are_neither_commands_nor_addresses() {
    let rows = "
        join az1 41 10.16.0.1/16
        zone z$(reboot)
        gateway z$(reboot) w 192.168.71.42
        plain-port z$(reboot) ts 169.254.100.41 w";
    let issues = analysis(&format!("{SWITCH}{rows}")).issues();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
    assert!(issues[0].key.chars().all(is_plain), "{}", issues[0].key);
    let mut commands = issues[0].commands.iter().map(|command| &command.line);
    assert!(commands.any(|line| line.contains(" 'lsp-ts-z$(reboot)' ")));
}

#[test]
fn many_issues_of_a_kind_are_counted() {
    let pair = |i: usize| {
        let (a, b) = (2 * i, 2 * i + 1);
        format!("join az{a} {a} 10.{i}.0.1/16\njoin az{b} {b} 10.{i}.0.1/24\n")
    };
    let rows: String = (0..120).map(pair).collect();
    let issues = analysis(&format!("{SWITCH}{rows}")).issues();
    assert_eq!(issues.len(), 101);
    let last = &issues[100];
    let expected =
        "more-overlap-az200-az201: 20 more like this: Subnets of az200 and az201 overlap";
    assert_eq!(format!("{}: {}", last.key, last.what), expected);
}

#[test]
fn routes_without_router_are_an_issue_beside_newer_ones() {
    let mut analysis = analysis("");
    let mut old_zones = |rows: &str, is_newer| {
        let mut rows = super::changes(rows);
        for (_, row) in &mut rows {
            if let Some(ic_rows::row::Row::Route { names_router, .. }) = row {
                *names_router = Some(is_newer);
            }
        }
        analysis.apply(rows);
        let issues = analysis.issues();
        let zones = issues
            .iter()
            .filter_map(|issue| issue.key.strip_prefix("old-routes-"));
        zones.collect::<String>()
    };
    assert_eq!(old_zones("join az1 41 10.16.0.1/16", false), "");
    assert_eq!(old_zones("join az2 42 10.17.0.1/16", true), "az1");
    assert_eq!(old_zones("join az1 41 10.16.0.1/16", true), "");
}
