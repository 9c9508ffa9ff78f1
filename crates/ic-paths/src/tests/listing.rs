use ic_rows::listing::*;
use ic_rows::row::Row;
use ic_rows::testing::rows::{changes, chassis, id};
use serde_json::json;

use crate::listing::listing_with_issues;

fn read(remote: &str, rows: &str) -> RowsResult {
    Ok(DatabaseRows {
        remote: remote.to_owned(),
        rows: changes(rows),
    })
}

fn unreadable() -> RowsResult {
    Err("no reply".to_owned())
}

fn screen(listing: &Listing) -> String {
    anstream::adapter::strip_str(&ic_terminal::status_all(listing, None)).to_string()
}

#[test]
fn json_has_the_values_as_they_were_written() {
    let mut northbound = read("n", "switch ts\nrouter tr");
    let request = Row::PortRequest {
        name: "ts-az1".to_owned(),
        chassis: "gw9".to_owned(),
        networks: String::new(),
        router: None,
    };
    let rows = &mut northbound.as_mut().expect("rows").rows;
    rows.push((id("request"), Some(request)));
    let southbound = read(
        "s",
        "datapath ts 5\njoin az1 41 10.11.0.1/16 fd00::/64 10.2.0.1/16",
    );
    let route = |prefix: &str| {
        json!({
            "switch": "ts", "prefix": prefix, "next_hop": "169.254.100.41",
            "origin": "connected", "route_table": ""
        })
    };
    let expected = json!({
        "northbound": {"remote": "n", "error": null},
        "southbound": {"remote": "s", "error": null},
        "switches": [
            {"name": "tr", "kind": "router", "wanted": true, "tunnel_keys": [], "ports": 0, "routes": 0},
            {"name": "ts", "kind": "switch", "wanted": true, "tunnel_keys": [5], "ports": 1, "routes": 3}
        ],
        "zones": [{
            "name": "az1",
            "gateways": [{
                "name": chassis("az1-worker"), "hostname": "az1-worker",
                "tunnels": [{"type": "geneve", "ip": "192.168.71.41"}]
            }],
            "ports": [{
                "name": "ts-az1", "switch": "ts", "type": null, "gateway": chassis("az1-worker"),
                "chassis": "gw9", "tunnel_key": 1, "address": "0a:58:c1:a7:00:01 169.254.100.41/24"
            }],
            "routes": [route("10.2.0.1/16"), route("10.11.0.1/16"), route("fd00::/64")]
        }],
        "troubles": ["Transit router tr is missing from the southbound database"]
    });
    assert_eq!(
        json!(listing_with_issues(&northbound, &southbound)),
        expected
    );
}

#[test]
fn all_routes_of_many_zones_are_listed() {
    let zone = |zone: usize| {
        let subnets: String = (0..25).map(|n| format!(" 10.{zone}.{n}.0/24")).collect();
        format!("join az{zone} {zone}{subnets}\n")
    };
    let rows: String = (1..=120).map(zone).collect();
    let listing = listing_with_issues(&unreadable(), &read("s", &rows));
    let routes: Vec<usize> = listing.zones.iter().map(|zone| zone.routes.len()).collect();
    assert_eq!(routes, [25; 120]);
}

#[test]
fn troubles_are_the_issues_of_the_view() {
    let southbound = "
        datapath ts 7
        datapath ts2 7
        datapath ts2 8
        join az1 41 10.16.0.0/16 0.0.0.0/0
        join az2 42 10.16.128.0/17 0.0.0.0/0
        zone az3
        port az1 ts2 169.254.101.41 lost
        port az2 gone 169.254.102.42
        route az1 ts 10.9.0.0/16 169.254.103.41";
    let northbound = read("n", "switch ts\nswitch ts2\nswitch ts3");
    let troubles = listing_with_issues(&northbound, &read("s", southbound)).troubles;
    let expected = [
        "Subnets of az1 and az2 overlap",
        "az3 has no gateway",
        "Port ts2-az1 of az1 is bound to chassis-lost, which is not one of its gateways",
        "Routes of az1 point to 169.254.103.41 instead of the zone's own transit switch port",
        "ts and ts2 have the same tunnel key",
        "Transit switch ts3 is missing from the southbound database",
        "Transit switch gone is missing from the northbound database",
        "Transit switch ts2 has several tunnel keys",
    ];
    assert_eq!(troubles, expected);
}

#[test]
fn part_of_an_unreadable_database_is_empty() {
    let southbound = read(
        "s",
        "datapath ts 5\nzone az1\ngateway az1 gw1 192.168.71.41\nport az1 ts 169.254.100.41 gw1\n\
         route az1 ts 10.16.0.1/16 169.254.100.41",
    );
    let listing = listing_with_issues(&unreadable(), &southbound);
    let expected = "\
Interconnection  1 zone, 1 gateway, 1 port, 1 route
  NAME  KIND    TUNNEL KEY  PORTS  ROUTES
  ts    switch  5           1      1
  az1  1 gateway, 1 port, 1 route
    GATEWAY      HOST  TUNNELS
    chassis-gw1  gw1   geneve 192.168.71.41
    PORT    ON  GATEWAY      KEY  ADDRESS
    ts-az1  ts  chassis-gw1  1    0a:58:c1:a7:00:01 169.254.100.41/24
    ROUTE         OVER  NEXT HOP        ORIGIN
    10.16.0.1/16  ts    169.254.100.41  connected
  ! configured transit switches unknown: no reply
";
    assert_eq!(screen(&listing), expected);
    assert_eq!(
        listing.troubles,
        ["configured transit switches unknown: no reply"]
    );
    assert_eq!(listing.switches[0].wanted, None);

    let listing = listing_with_issues(&read("n", "switch ts"), &unreadable());
    let expected = "\
Interconnection
  NAME  KIND    PORTS  ROUTES
  ts    switch  0      0
  ! availability zones unknown: no reply
";
    assert_eq!(screen(&listing), expected);
    assert_eq!(listing.troubles, ["availability zones unknown: no reply"]);
}
