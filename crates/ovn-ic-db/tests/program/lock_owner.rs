//! Tests of what the guard allows the zone that owns the lock `ovn_ic_sb`.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::fixtures::zones::{SOUTHBOUND, client_from, ovn_ic_from, register};
use test_harness::node::Node;

/// The rows are as an `ovn-ic` after OVN 26.09 writes them.
#[test]
fn lock_owner_updates_only_the_router_port_without_a_chassis() -> Result<()> {
    let program = Node::started()?;
    register(&mut ovn_ic_from("127.0.0.2", &program)?, 2)?;
    register(&mut ovn_ic_from("127.0.0.3", &program)?, 3)?;
    let request = |name: &str, chassis: &str| json!({"op": "insert", "table": "Transit_Router_Port", "uuid-name": name, "row": {"name": name, "chassis": chassis}});
    let ports = json!(["set", [["named-uuid", "shared"], ["named-uuid", "bound"]]]);
    let router =
        json!({"op": "insert", "table": "Transit_Router", "row": {"name": "tr", "ports": ports}});
    program.transact(
        "nb",
        &[request("shared", ""), request("bound", "gw2"), router],
    )?;
    let find = json!({"op": "select", "table": "Availability_Zone", "where": [["name", "==", "az2"]], "columns": ["_uuid"]});
    let found = program.client("sb")?.transact(SOUTHBOUND, &[find])?;
    let binding = |name: &str, key: u32| {
        json!({"op": "insert", "table": "Port_Binding", "row": {
            "logical_port": name, "transit_switch": "tr", "type": "transit-router-port", "tunnel_key": key,
            "availability_zone": found[0]["rows"][0]["_uuid"], "address": format!("02:00:00:00:07:0{key}")
        }})
    };
    program.transact("sb", &[binding("shared", 1), binding("bound", 2)])?;
    for line in [
        "guard zone az2 --from 127.0.0.2",
        "guard zone az3 --from 127.0.0.3",
        "guard enforce",
    ] {
        program.cli().expect(line, 0, "")?;
    }

    let mut owner = client_from("127.0.0.3", program.port("sb")?)?;
    ensure!(owner.call("lock", json!(["ovn_ic_sb"]))?["locked"] == true);
    let mut set_mac = |name: &str| -> Result<Vec<Value>> {
        let update = json!({"op": "update", "table": "Port_Binding", "where": [["logical_port", "==", name]],
            "row": {"address": "02:00:00:00:07:09"}});
        owner.transact(SOUTHBOUND, &[update])
    };
    let results = set_mac("shared")?;
    ensure!(results == [json!({"count": 1})], "{results:?}");
    let results = set_mac("bound")?;
    ensure!(
        results
            .iter()
            .any(|result| result["error"] == "permission error"),
        "{results:?}"
    );
    Ok(())
}
