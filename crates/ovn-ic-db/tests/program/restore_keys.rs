//! Tests of the values that `ovn-ic-db restore` keeps: tunnel keys and counters.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::node::Node;

const NB: &str = "OVN_IC_Northbound";
const SB: &str = "OVN_IC_Southbound";

fn insert(table: &str, row: Value) -> Value {
    let mut operation = json!({"op": "insert", "table": table});
    operation["row"] = row;
    operation
}

fn clear(table: &str) -> Value {
    json!({"op": "delete", "table": table, "where": []})
}

/// Replaces the zone, the datapath and the ports by new rows, as after a zone has registered again.
fn register(program: &Node, datapath: i64, ports: &[(&str, i64)]) -> Result<()> {
    let mut operations = ["Port_Binding", "Datapath_Binding", "Availability_Zone"]
        .map(clear)
        .to_vec();
    operations.push(json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az1"}}));
    operations.push(insert(
        "Datapath_Binding",
        json!({"transit_switch": "ts", "tunnel_key": datapath}),
    ));
    operations.extend(ports.iter().map(|(name, key)| {
        let zone = ["named-uuid", "z"];
        let row = json!({"logical_port": name, "transit_switch": "ts", "availability_zone": zone, "tunnel_key": key});
        insert("Port_Binding", row)
    }));
    program.transact("sb", &operations).map(drop)
}

#[test]
fn live_tunnel_keys_are_kept_with_each_schema() -> Result<()> {
    for upgrade in ["true", "false"] {
        let mut program = Node::new()?.set("OVN_IC_DB_SCHEMA_UPGRADE", upgrade);
        program.start()?;
        program.insert("sb", "IC_SB_Global", &json!({}))?;
        register(&program, 16_711_681, &[("a", 1), ("b", 2), ("gone", 3)])?;
        program.cli().expect("backup copy", 0, "")?;
        register(&program, 16_711_682, &[("a", 3), ("b", 1), ("new", 2)])?;
        for (words, verb) in [
            ("restore --dry-run copy", "would change"),
            ("restore copy", "has changed"),
        ] {
            let said = program.cli().expect(words, 0, "")?;
            let change = format!("port gone: tunnel key {verb} from 3 to 4");
            for words in [
                &change,
                "port new: not in the backup",
                "ovn-controller recompute",
            ] {
                ensure!(said.contains(words), "{words}: {said}");
            }
        }
        assert_eq!(
            program.list("sb", "Port_Binding", "logical_port,tunnel_key")?,
            "a,3 b,1 gone,4"
        );
        assert_eq!(
            program.list("sb", "Datapath_Binding", "tunnel_key")?,
            "16711682"
        );
        let said = program.cli().expect("restore copy", 0, "")?;
        ensure!(
            said.matches("already identical").count() == 2 && !said.contains("recompute"),
            "{said}"
        );
    }
    Ok(())
}

#[test]
fn live_counters_are_kept() -> Result<()> {
    let program = Node::started()?;
    let count = |value: i64, zones: &[(&str, i64)]| {
        let global = insert(
            "IC_NB_Global",
            json!({"nb_ic_cfg": value, "sb_ic_cfg": value - 1}),
        );
        program.transact("nb", &[clear("IC_NB_Global"), global])?;
        let global = insert("IC_SB_Global", json!({"nb_ic_cfg": value - 1}));
        let mut operations = vec![clear("IC_SB_Global"), clear("Availability_Zone"), global];
        let zone = |(name, value): &(&str, i64)| {
            insert(
                "Availability_Zone",
                json!({"name": name, "nb_ic_cfg": value}),
            )
        };
        operations.extend(zones.iter().map(zone));
        program.transact("sb", &operations).map(drop)
    };
    count(20, &[("az1", 20), ("az2", 19)])?;
    program.cli().expect("backup copy", 0, "")?;
    count(7, &[("az1", 7)])?;
    program.cli().expect("restore copy", 0, "")?;
    let select = |table, columns: &[&str]| json!({"op": "select", "table": table, "where": [], "columns": columns});
    let north = program
        .client("nb")?
        .transact(NB, &[select("IC_NB_Global", &["nb_ic_cfg", "sb_ic_cfg"])])?;
    assert_eq!(north[0]["rows"], json!([{"nb_ic_cfg": 7, "sb_ic_cfg": 6}]));
    let selects = [
        select("IC_SB_Global", &["nb_ic_cfg"]),
        select("Availability_Zone", &["name", "nb_ic_cfg"]),
    ];
    let south = program.client("sb")?.transact(SB, &selects)?;
    assert_eq!(south[0]["rows"], json!([{"nb_ic_cfg": 6}]));
    for zone in [
        json!({"name": "az1", "nb_ic_cfg": 7}),
        json!({"name": "az2", "nb_ic_cfg": 6}),
    ] {
        ensure!(
            south[1]["rows"]
                .as_array()
                .is_some_and(|rows| rows.contains(&zone)),
            "{}",
            south[1]
        );
    }
    Ok(())
}
