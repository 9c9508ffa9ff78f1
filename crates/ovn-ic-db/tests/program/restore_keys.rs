//! Tests of the values that `ovn-ic-db restore` keeps: tunnel keys and counters.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::node::Node;
use test_harness::wait::eventually;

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
pub fn register(program: &Node, datapath: i64, ports: &[(&str, i64)]) -> Result<()> {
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

/// Adds a port to a switch or router, as `tsp-add` and `trp-add` do.
pub fn add_port(program: &Node, table: &str, parent: &str, name: &str) -> Result<()> {
    let port = json!({"op": "insert", "table": format!("{table}_Port"), "uuid-name": "p", "row": {"name": name}});
    let link = json!({"op": "mutate", "table": table, "where": [["name", "==", parent]],
        "mutations": [["ports", "insert", ["named-uuid", "p"]]]});
    program.transact("nb", &[port, link]).map(drop)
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

#[test]
fn live_key_is_not_kept_if_only_that_of_the_backup_fits_vxlan() -> Result<()> {
    for (tunnel, saved, live, expected) in [
        ("vxlan", (1024, 1), (16_711_681, 2048), ("1024", "1")),
        ("vxlan", (1024, 1), (4095, 2047), ("4095", "2047")),
        ("vxlan", (16_711_681, 1), (16_711_682, 2), ("16711682", "2")),
        (
            "geneve",
            (1024, 1),
            (16_711_681, 2048),
            ("16711681", "2048"),
        ),
    ] {
        let program = Node::started()?;
        register(&program, saved.0, &[("a", saved.1)])?;
        let zone = &program.rows("sb", "Availability_Zone")?[0]["_uuid"];
        let encap = json!({"op": "insert", "table": "Encap", "uuid-name": "e", "row": {"type": tunnel, "ip": "10.0.0.1"}});
        let gateway =
            json!({"name": "gw", "availability_zone": zone, "encaps": ["named-uuid", "e"]});
        program.transact("sb", &[encap, insert("Gateway", gateway)])?;
        program.cli().expect("backup copy", 0, "")?;
        program.transact("sb", &[clear("Gateway")])?;
        register(&program, live.0, &[("a", live.1)])?;
        let said = program.cli().expect("restore copy", 0, "")?;
        let datapath = program.list("sb", "Datapath_Binding", "tunnel_key")?;
        let port = program.list("sb", "Port_Binding", "tunnel_key")?;
        assert_eq!((&*datapath, &*port), expected, "{said}");
        let has_changed = datapath != live.0.to_string();
        assert_eq!(said.contains("too long for VXLAN"), has_changed, "{said}");
    }
    Ok(())
}

#[test]
fn no_southbound_counter_stays_above_the_northbound_one() -> Result<()> {
    let program = Node::started()?;
    let count = |[north, south, zone]: [i64; 3]| {
        let global = json!({"nb_ic_cfg": north, "sb_ic_cfg": north});
        program.transact(
            "nb",
            &[clear("IC_NB_Global"), insert("IC_NB_Global", global)],
        )?;
        let operations = [
            clear("IC_SB_Global"),
            clear("Availability_Zone"),
            insert("IC_SB_Global", json!({"nb_ic_cfg": south})),
            insert(
                "Availability_Zone",
                json!({"name": "az1", "nb_ic_cfg": zone}),
            ),
        ];
        program.transact("sb", &operations).map(drop)
    };
    count([20, 20, 20])?;
    program.cli().expect("backup copy", 0, "")?;
    for (live, flags, expected) in [
        ([0, 25, 9000], "", ["25,25", "25", "25"]),
        ([0, 0, 0], "", ["20,20", "20", "0"]),
        ([0, 25, 25], "--only=nb", ["25,25", "25", "25"]),
        ([3, 25, 25], "--only=sb", ["3,3", "3", "3"]),
    ] {
        count(live)?;
        // A restore of one database does not wait long for the other, so a stall leaves the counters as they are.
        eventually(|| {
            program
                .cli()
                .expect(&format!("restore copy {flags}"), 0, "")?;
            let found = [
                program.list("nb", "IC_NB_Global", "nb_ic_cfg,sb_ic_cfg")?,
                program.list("sb", "IC_SB_Global", "nb_ic_cfg")?,
                program.list("sb", "Availability_Zone", "nb_ic_cfg")?,
            ];
            ensure!(found == expected, "{live:?} {flags}: {found:?}");
            Ok(())
        })?;
    }
    Ok(())
}
