//! Tests of what `ovn-ic-db restore` says of ports from `tsp-add` and `trp-add`, which need their southbound bindings.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::node::Node;

use crate::restore_keys::{add_port, register};

const DATAPATH: i64 = 16_711_681;

/// Returns the ports that a restore says it leaves without a binding.
fn unbound(node: &Node, arguments: &str) -> Result<Vec<String>> {
    let said = node.cli().expect(&format!("restore {arguments}"), 0, "")?;
    let warnings = said.split("warning: the restore leaves ").skip(1);
    let ports = warnings.filter_map(|it| it.split(" without").next());
    Ok(ports.map(str::to_owned).collect())
}

/// Starts a server with the bound ports `p1` and `p2`. The backup `old` lacks both, and `new` has them.
fn server_with_ports() -> Result<Node> {
    let node = Node::started()?;
    node.add_switch("ts")?;
    node.insert("sb", "IC_SB_Global", &json!({}))?;
    node.cli().expect("backup old", 0, "")?;
    for port in ["p1", "p2"] {
        add_port(&node, "Transit_Switch", "ts", port)?;
    }
    register(&node, DATAPATH, &[("p1", 1), ("p2", 2)])?;
    node.cli().expect("backup new", 0, "")?;
    Ok(node)
}

fn lose(node: &mut Node, databases: &[&str]) -> Result<()> {
    node.stop()?;
    for db in databases {
        fs::remove_file(node.file(db))?;
    }
    node.start()
}

#[test]
fn ports_without_a_binding_are_announced() -> Result<()> {
    let both = ["ports p1 of transit switch ts, p2 of transit switch ts"];
    let mut node = server_with_ports()?;
    for sound in [
        "new",
        "--only nb new",
        "--only sb new",
        "old",
        "--only nb old",
        "--only sb old",
        "--to files new",
    ] {
        assert_eq!(
            unbound(&node, &format!("--dry-run {sound}"))?,
            [""; 0],
            "{sound}"
        );
    }
    assert_eq!(unbound(&node, "--only sb --to files old")?, [""; 0]);
    assert_eq!(unbound(&node, "--only nb --to files new")?, both);

    lose(&mut node, &["nb", "sb"])?;
    assert_eq!(unbound(&node, "--dry-run --only nb new")?, both);
    assert_eq!(unbound(&node, "new")?, [""; 0]);

    node.insert("nb", "Transit_Router", &json!({"name": "hub"}))?;
    add_port(&node, "Transit_Router", "hub", "p1")?;
    assert_eq!(
        unbound(&node, "--only sb new")?,
        ["port p1 of transit router hub"]
    );
    Ok(())
}

#[test]
fn binding_in_another_zone_than_the_chassis_does_not_count() -> Result<()> {
    let node = server_with_ports()?;
    let row = json!({"type": "geneve", "ip": "192.0.2.2", "gateway_name": "gw2"});
    let gateway = json!({"name": "gw2", "availability_zone": ["named-uuid", "z"], "encaps": ["named-uuid", "e"]});
    let rows = [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az2"}}),
        json!({"op": "insert", "table": "Encap", "uuid-name": "e", "row": row}),
        json!({"op": "insert", "table": "Gateway", "row": gateway}),
    ];
    node.transact("sb", &rows)?;
    node.cli().expect("backup before", 0, "")?;
    let moved = json!({"op": "update", "table": "Transit_Switch_Port", "where": [["name", "==", "p2"]],
        "row": {"chassis": "gw2"}});
    node.transact("nb", &[moved])?;
    assert_eq!(
        unbound(&node, "--only sb before")?,
        ["port p2 of transit switch ts"]
    );
    Ok(())
}

#[test]
fn other_database_that_does_not_answer_is_announced_if_it_matters() -> Result<()> {
    let node = server_with_ports()?;
    for (only, backup, matters) in [
        ("nb", "new", true),
        ("nb", "old", false),
        ("sb", "old", false),
    ] {
        let [nb, sb] = ["nb", "sb"].map(|db| {
            if db == only {
                node.socket(db)
            } else {
                node.path("none")
            }
        });
        let servers = format!("--nb unix:{} --sb unix:{}", nb.display(), sb.display());
        let line = format!("restore --dry-run {servers} --only {only} {backup}");
        let said = node.cli().expect(&line, 0, "")?;
        assert_eq!(said.contains("may leave ports"), matters, "{said}");
    }
    Ok(())
}

#[test]
fn only_nb_is_advised_unless_the_southbound_database_was_lost() -> Result<()> {
    let mut node = server_with_ports()?;
    let is_advised = |node: &Node| -> Result<bool> {
        let said = node
            .cli()
            .expect("restore --dry-run new", 0, "adds zone az1")?;
        Ok(said.contains("--only nb"))
    };
    let clear = |table| json!({"op": "delete", "table": table, "where": []});
    node.transact("sb", &["Port_Binding", "Availability_Zone"].map(clear))?;
    ensure!(is_advised(&node)?, "the zone was removed");
    lose(&mut node, &["nb"])?;
    ensure!(is_advised(&node)?, "only the northbound database was lost");
    lose(&mut node, &["nb", "sb"])?;
    ensure!(!is_advised(&node)?, "both were lost");
    node.insert("sb", "IC_SB_Global", &json!({}))?;
    node.insert("sb", "Availability_Zone", &json!({"name": "az2"}))?;
    ensure!(!is_advised(&node)?, "a held zone has registered");
    node.cli().wait("zone release", 0, "All zones are served")?;
    ensure!(is_advised(&node)?, "the zones have filled the new database");
    Ok(())
}

#[test]
fn loss_is_recognized_without_a_global_row() -> Result<()> {
    let mut node = Node::started()?;
    node.add_switch("ts")?;
    register(&node, DATAPATH, &[])?;
    node.insert("sb", "Availability_Zone", &json!({"name": "az2"}))?;
    node.cli().expect("backup copy", 0, "")?;
    let is_advised = |node: &Node| -> Result<bool> {
        let said = node
            .cli()
            .expect("restore --dry-run copy", 0, "adds zone az2")?;
        Ok(said.contains("--only nb"))
    };
    node.transact(
        "sb",
        &[json!({"op": "delete", "table": "Availability_Zone", "where": []})],
    )?;
    lose(&mut node, &["nb"])?;
    ensure!(is_advised(&node)?, "a datapath has outlived the zones");
    lose(&mut node, &["nb", "sb"])?;
    ensure!(!is_advised(&node)?, "both were lost");
    register(&node, DATAPATH, &[])?;
    ensure!(!is_advised(&node)?, "a held zone has registered");
    node.cli().wait("zone release", 0, "All zones are served")?;
    ensure!(is_advised(&node)?, "the zones have filled the new database");
    node.transact(
        "sb",
        &[json!({"op": "delete", "table": "Availability_Zone", "where": []})],
    )?;
    ensure!(is_advised(&node)?, "the only zone was removed");
    Ok(())
}

#[test]
fn ports_of_many_switches_do_not_crowd_out_other_warnings() -> Result<()> {
    let node = Node::started()?;
    node.cli().expect("backup old", 0, "")?;
    register(&node, DATAPATH, &[])?;
    for number in 0..25 {
        let name = format!("ts{number}");
        node.insert("nb", "Transit_Switch", &json!({"name": name}))?;
        add_port(&node, "Transit_Switch", &name, &format!("p{number}"))?;
    }
    let said = node
        .cli()
        .expect("restore --dry-run --only sb old", 0, "removes zone az1")?;
    ensure!(
        said.contains("and 5 more without a southbound binding"),
        "{said}"
    );
    Ok(())
}
