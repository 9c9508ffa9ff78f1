use ic_rows::contents::SUMMARY_SUBNETS;
use ic_view::view::Zone;

use super::{analysis, changes, unindent};
use crate::analysis::Analysis;

fn describe(zone: &Zone) -> String {
    let gateways = zone.gateways.iter();
    let gateways = gateways.map(|g| format!("gateway {} {}", g.host, g.addresses.join(" ")));
    let ports = zone.ports.iter().map(|port| {
        let gateway = port.gateway.as_deref().unwrap_or("none");
        format!(
            "port {} {} on {gateway}",
            port.name,
            port.addresses.join(" ")
        )
    });
    let subnets = zone.subnets.iter();
    let subnets = subnets.map(|s| format!("subnet {} over {}", s.network, s.switches.join(" ")));
    let lines = gateways.chain(ports).chain(subnets);
    lines.fold(
        format!("{}, {} subnets\n", zone.name, zone.subnet_count),
        |text, line| text + "  " + &line + "\n",
    )
}

fn summaries(analysis: &mut Analysis) -> String {
    analysis.zones().iter().map(|zone| describe(zone)).collect()
}

#[test]
fn zones_have_their_rows_in_order() {
    let mut analysis = analysis(
        "route az10 ts1 10.16.0.254/16 169.254.101.41
        route az10 ts 10.16.0.1/16 169.254.100.41
        route az10 ts 10.2.0.0/24 169.254.100.41
        route az10 ts FD00:10::1/64 169.254.100.41
        port az10 ts2 169.254.102.41 w10
        port az10 ts10 169.254.110.41
        port az10 ts 169.254.100.41 elsewhere
        gateway az10 w10 192.168.71.12
        gateway az10 w9 192.168.71.11
        zone az10
        zone az2",
    );
    let expected = "
        az2, 0 subnets
        az10, 3 subnets
          gateway w9 192.168.71.11
          gateway w10 192.168.71.12
          port ts-az10 169.254.100.41 on chassis-elsewhere
          port ts2-az10 169.254.102.41 on w10
          port ts10-az10 169.254.110.41 on none
          subnet 10.2.0.0/24 over ts
          subnet 10.16.0.0/16 over ts ts1
          subnet fd00:10::/64 over ts";
    assert_eq!(summaries(&mut analysis), unindent(expected));
}

#[test]
fn summaries_follow_changes() {
    let mut analysis = analysis("join az1 41 10.16.0.1/16\njoin az2 42 10.17.0.1/16");
    let before = analysis.zones();
    analysis.apply(changes("-route az1 ts 10.16.0.1/16 169.254.100.41"));
    analysis.apply(changes("route az1 ts 10.18.0.1/16 169.254.100.41"));
    let after = analysis.zones();
    assert_eq!(after[0].subnets[0].network, "10.18.0.0/16");
    assert!(std::sync::Arc::ptr_eq(&before[1], &after[1]));

    analysis.apply(changes("-zone az1"));
    assert_eq!(analysis.zones().len(), 1);
    assert_eq!(analysis.zone("az1"), None);
}

#[test]
fn only_a_whole_zone_has_all_its_subnets() {
    let subnets = (0..100).map(|i| format!(" 10.{i}.0.1/16"));
    let mut analysis = analysis(&format!("join az1 41{}", subnets.collect::<String>()));
    let zones = analysis.zones();
    assert_eq!(
        (zones[0].subnets.len(), zones[0].subnet_count),
        (SUMMARY_SUBNETS, 100)
    );
    let whole = analysis.zone("az1").expect("a zone");
    assert_eq!((whole.subnets.len(), whole.subnet_count), (100, 100));
    assert_eq!(whole.subnets[99].network, "10.99.0.0/16");
}

#[test]
fn rows_belong_to_registered_zones() {
    let analysis = analysis("join az1 41 10.16.0.1/16\nport az2 ts 169.254.100.42");
    let zone_of = |line: &str| {
        let (row, _) = changes(line)[0];
        analysis.zone_of(row).map(|(_, name)| name.to_owned())
    };
    let az1 = Some("az1".to_owned());
    assert_eq!(zone_of("zone az1"), az1);
    assert_eq!(zone_of("route az1 ts 10.16.0.1/16 169.254.100.41"), az1);
    assert_eq!(zone_of("port az2 ts 169.254.100.42"), None);
}

#[test]
fn switches_have_their_subnets_as_networks() {
    let rows = "switch ts10 169.254.110.0/24\nswitch ts2 169.254.102.1/24,FE80::1/112\nrouter tr";
    let switches = analysis(rows).switches();
    let switches = switches
        .iter()
        .map(|s| format!("{} {} {}", s.kind, s.name, s.subnets.join(" ")));
    let expected = [
        "router tr ",
        "switch ts2 169.254.102.0/24 fe80::/112",
        "switch ts10 169.254.110.0/24",
    ];
    assert_eq!(switches.collect::<Vec<_>>(), expected);
}
