use std::sync::Arc;

use ic_schemas::{IcDatabase, SchemaPolicy};

use super::*;
use crate::row::Row as Input;
use crate::testing::databases::{execute, version};

const ZONE: &str =
    r#"{"op":"insert","table":"Availability_Zone","uuid-name":"z","row":{"name":"az1"}}"#;
const GATEWAY: &str = r#"{"op":"insert","table":"Encap","uuid-name":"e","row":{"type":"geneve","ip":"10.0.0.1","gateway_name":"c"}},
        {"op":"insert","table":"Gateway","row":{"name":"c","hostname":"node","availability_zone":["named-uuid","z"],"encaps":["named-uuid","e"]}}"#;
const PORT: &str = r#"{"op":"insert","table":"Port_Binding","row":{"logical_port":"ts-az1","transit_switch":"ts","availability_zone":["named-uuid","z"],
        "gateway":"c","address":"02:00 169.254.100.2/24","tunnel_key":3}}"#;
const ROUTE: &str = r#"{"op":"insert","table":"Route","row":{"transit_switch":"ts","availability_zone":["named-uuid","z"],
        "ip_prefix":"10.16.0.1/16","nexthop":"169.254.100.2","origin":"connected"}}"#;

/// Returns the rows that operations create, ordered by their text.
fn rows(database: IcDatabase, policy: SchemaPolicy, operations: &[&str]) -> Vec<Input> {
    let version = execute(
        &version(database, policy),
        &operations.join(",").replace('\n', " "),
    );
    let reader = RowReader::new(version.schema());
    let mut rows: Vec<Input> = version
        .tables()
        .flat_map(|(table, rows)| rows.rows().map(move |row| (table, Arc::clone(row))))
        .filter_map(|(table, row)| reader.read(table, &row))
        .collect();
    rows.sort_by_key(|row| format!("{row:?}"));
    rows
}

#[test]
fn southbound_rows_are_read_in_oldest_and_newest_schema() {
    let datapath = r#"{"op":"insert","table":"Datapath_Binding","row":{"transit_switch":"ts","tunnel_key":7}}"#;
    for policy in [SchemaPolicy::Unconverted, SchemaPolicy::Newest] {
        let operations = [ZONE, GATEWAY, PORT, ROUTE, datapath];
        let rows = rows(IcDatabase::Southbound, policy, &operations);
        let [
            Input::Datapath {
                switch,
                key: 7,
                is_router: false,
                owner: None,
            },
            Input::Gateway {
                zone: Some(zone),
                chassis,
                host,
                tunnels,
            },
            Input::Port {
                zone: port_zone,
                name,
                gateway,
                address,
                key: 3,
                ..
            },
            Input::Route {
                zone: route_zone,
                table,
                prefix,
                next_hop,
                ..
            },
            Input::Tunnel {
                kind, address: ip, ..
            },
            Input::Zone { name: zone_name },
        ] = &rows[..]
        else {
            panic!("{rows:#?}");
        };
        assert_eq!((&**switch, &**chassis, &**host), ("ts", "c", "node"));
        assert_eq!(
            (tunnels.len(), *port_zone, *route_zone),
            (1, Some(*zone), Some(*zone))
        );
        assert_eq!((&**name, gateway.as_deref()), ("ts-az1", Some("c")));
        assert_eq!(address, "02:00 169.254.100.2/24");
        assert_eq!(
            (&**table, &**prefix, &**next_hop),
            ("", "10.16.0.1/16", "169.254.100.2")
        );
        assert_eq!(
            (&**kind, &**ip, &**zone_name),
            ("geneve", "10.0.0.1", "az1")
        );
    }
}

#[test]
fn northbound_rows_are_read_in_oldest_and_newest_schema() {
    let switch = |name: &str, is_router, subnets: &str| Input::Switch {
        name: name.to_owned(),
        is_router,
        subnets: subnets.to_owned(),
        platform: Platform::Unknown,
        is_protected: false,
    };
    let old = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts","external_ids":["map",[["subnet","169.254.100.0/24"]]]}},
            {"op":"insert","table":"Transit_Switch","row":{"name":"ts1","other_config":["map",[["subnet","fe80::/112"]]]}}"#;
    let expected = [
        switch("ts", false, "169.254.100.0/24"),
        switch("ts1", false, "fe80::/112"),
    ];
    let database = IcDatabase::Northbound;
    assert_eq!(rows(database, SchemaPolicy::Unconverted, &[old]), expected);
    let router = r#"{"op":"insert","table":"Transit_Router","row":{"name":"tr"}}"#;
    let mut with_router = vec![switch("tr", true, "")];
    with_router.extend(expected);
    assert_eq!(
        rows(database, SchemaPolicy::Newest, &[old, router]),
        with_router
    );
}

#[test]
fn marks_of_incus_are_read() {
    let switch = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts","external_ids":["map",
            [["incus-managed","true"],["incus-subnet-ipv4","169.254.7.16/28"],["incus-subnet-ipv6","fd42::/64"]]]}}"#;
    let expected = Input::Switch {
        name: "ts".to_owned(),
        is_router: false,
        subnets: "169.254.7.16/28,fd42::/64".to_owned(),
        platform: Platform::Incus,
        is_protected: false,
    };
    assert_eq!(
        rows(IcDatabase::Northbound, SchemaPolicy::Newest, &[switch]),
        [expected]
    );
}

#[test]
fn requested_chassis_of_a_port_is_read() {
    let port = r#"{"op":"insert","table":"Transit_Router_Port","uuid-name":"p","row":{"name":"tr-p","chassis":"gw9","networks":"100.65.0.1/30","tr_uuid":["named-uuid","r"]}}"#;
    let router = r#"{"op":"insert","table":"Transit_Router","uuid-name":"r","row":{"name":"tr","ports":["named-uuid","p"]}}"#;
    let rows = rows(
        IcDatabase::Northbound,
        SchemaPolicy::Newest,
        &[port, router],
    );
    let is_expected = |row: &Input| {
        matches!(row, Input::PortRequest { name, chassis, networks, router: Some(_) }
            if [name, chassis, networks] == ["tr-p", "gw9", "100.65.0.1/30"])
    };
    assert!(rows.iter().any(is_expected), "{rows:?}");
}

#[test]
fn vxlan_mode_health_checks_and_address_sets_are_read() {
    let global = r#"{"op":"insert","table":"IC_NB_Global","row":{"options":["map",[["vxlan_mode","True"]]]}}"#;
    let found = rows(IcDatabase::Northbound, SchemaPolicy::Newest, &[global]);
    assert_eq!(found, [Input::VxlanMode(true)]);

    let check = r#"{"op":"insert","table":"Service_Monitor","row":{"ip":"10.3.0.2","port":80,"source_availability_zone":"a","target_availability_zone":"b"}}"#;
    let expected = Input::HealthCheck {
        source: "a".to_owned(),
        target: "b".to_owned(),
        backend: "10.3.0.2".to_owned(),
        port: 80,
    };
    let found = rows(IcDatabase::Southbound, SchemaPolicy::Newest, &[check]);
    assert_eq!(found, [expected]);

    let digest = |address: &str| {
        let zone = r#"{"op":"insert","table":"Availability_Zone","uuid-name":"z","row":{}}"#;
        let set = r#"{"op":"insert","table":"Address_Set","row":{"availability_zone":["named-uuid","z"],"addresses":"A"}}"#;
        let set = set.replace(r#""A""#, address);
        let found = rows(IcDatabase::Southbound, SchemaPolicy::Newest, &[zone, &set]);
        found.into_iter().find_map(|row| match row {
            Input::AddressSet { digest, .. } => Some(digest),
            _ => None,
        })
    };
    assert_eq!(digest(r#""10.1.0.2""#), digest(r#""10.1.0.2""#));
    assert_ne!(digest(r#""10.1.0.2""#), digest(r#""10.1.0.3""#));
}
