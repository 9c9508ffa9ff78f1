//! Tests of `OVN_IC_DB_SCHEMA`, and of the default schema.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::Cluster;
use test_harness::fixtures::schemas::{served_schemas, zone_operations};
use test_harness::node::{Node, old_database};
use test_harness::text::unwrapped;

use crate::cluster_commands::{LONG_TIMER, start_three};

const SETTING: &str = "OVN_IC_DB_SCHEMA";
const LATEST: [&str; 2] = ["1.4.0", "2.7.0"];
const OF_25_03: [&str; 2] = ["1.2.0", "1.3.0"];
/// The checksums of the two southbound schemas of the latest version.
const LATEST_CKSUM: &str = "4014616205 10519";
const COMPATIBLE_CKSUM: &str = "14941316 10505";

fn wait_for_schemas(program: &mut Node, expected: [&str; 2]) -> Result<()> {
    program.wait(&format!("schemas {expected:?}"), |program| {
        let schemas = served_schemas(program).ok();
        Ok(schemas.filter(|schemas| *schemas == expected).map(drop))
    })
}

fn southbound_cksum(program: &Node) -> Result<Value> {
    let mut client = program.client("sb")?;
    Ok(client.call("get_schema", json!(["OVN_IC_Southbound"]))?["cksum"].take())
}

fn wait_for_cksum(program: &mut Node, expected: &str) -> Result<()> {
    program.wait(&format!("the checksum {expected}"), |program| {
        Ok(southbound_cksum(program)
            .ok()
            .filter(|it| it == expected)
            .map(drop))
    })
}

/// Waits until `doctor` prints these words. Returns all that it prints, in one line.
fn wait_for_doctor(program: &Node, words: &str) -> Result<String> {
    Ok(unwrapped(&program.cli().wait_shown("doctor", words)?))
}

fn backups(program: &Node) -> Result<Vec<String>> {
    let entries = fs::read_dir(program.path("db"))?;
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    Ok(names.filter(|name| name.contains(".backup")).collect())
}

#[test]
fn new_databases_have_the_selected_schemas() -> Result<()> {
    for (release, schemas) in [
        ("23.09", ["1.0.0", "1.1.1"]),
        ("\"v25.03.1\"\r", OF_25_03),
        ("26.03", ["1.3.0", "2.4.0"]),
        ("26.09", ["1.4.0", "2.7.0"]),
    ] {
        let mut program = Node::new()?.set(SETTING, release);
        program.start()?;
        assert_eq!(served_schemas(&program)?, schemas);
    }
    let (status, said) = Node::new()?.set(SETTING, "25.06").run_to_end()?;
    ensure!(
        status == 2 && said.contains("25.09, 26.03, 26.09, latest, compatible"),
        "{status}: {said}"
    );
    Ok(())
}

#[test]
fn conversion_downwards_may_lose_only_counters() -> Result<()> {
    let mut program = Node::started()?;
    program.insert("nb", "Transit_Router", &json!({"name": "tr"}))?;
    let row = json!({"name": "az1", "nb_ic_cfg": 7});
    program.insert("sb", "Availability_Zone", &row)?;
    program.stop()?;

    // The southbound has room for its rows, but must not lose the counters alone.
    program = program.set(SETTING, "23.03");
    program.start()?;
    assert_eq!(served_schemas(&program)?, LATEST);
    assert_eq!(backups(&program)?, [""; 0]);
    let shown = wait_for_doctor(&program, "The northbound cannot be converted")?;
    ensure!(
        shown.contains("it would lose 1 rows of Transit_Router"),
        "{shown}"
    );
    ensure!(shown.contains("would keep the counters"), "{shown}");
    let delete = json!({"op": "delete", "table": "Transit_Router", "where": []});
    program
        .client("nb")?
        .transact("OVN_IC_Northbound", &[delete])?;
    program.stop()?;

    program.start()?;
    assert_eq!(served_schemas(&program)?, ["1.0.0", "1.1.1"]);
    ensure!(program.zones()?.contains("az1"));
    let backups = backups(&program)?;
    ensure!(
        backups.len() == 2 && backups.contains(&"ovn_ic_sb_db.db.backup2.7.0-14941316".to_owned()),
        "{backups:?}"
    );
    program.stop()?;

    program = program.set(SETTING, "latest");
    program = program.set("OVN_IC_DB_SCHEMA_UPGRADE", "false");
    program.start()?;
    assert_eq!(served_schemas(&program)?, ["1.0.0", "1.1.1"]);
    Ok(())
}

#[test]
fn new_cluster_keeps_the_counters_in_both_databases_or_neither() -> Result<()> {
    let mut program = Node::started()?;
    program.insert("nb", "Transit_Router", &json!({"name": "tr"}))?;
    program.stop()?;

    program = program.set(SETTING, "23.03");
    program = program.single_member()?;
    program.start()?;
    wait_for_doctor(&program, "would keep the counters")?;
    assert_eq!(served_schemas(&program)?, LATEST);
    Ok(())
}

#[test]
fn failed_conversion_upwards_is_a_finding() -> Result<()> {
    let mut program = Node::new()?;
    old_database(&program.database("sb")?, "sb", &zone_operations("stt"))?;
    program.start()?;
    program.skip_conversion_delay()?;
    let shown = wait_for_doctor(&program, "The southbound cannot be converted")?;
    ensure!(shown.contains("use STT to Geneve"), "{shown}");
    Ok(())
}

#[test]
fn default_replaces_older_schemas_and_latest() -> Result<()> {
    for mut program in [Node::new()?, Node::new()?.single_member()?] {
        old_database(&program.database("sb")?, "sb", &zone_operations("geneve"))?;
        for (setting, cksum) in [
            (None, COMPATIBLE_CKSUM),
            (Some("latest"), LATEST_CKSUM),
            (None, COMPATIBLE_CKSUM),
        ] {
            program = match setting {
                Some(name) => program.set(SETTING, name),
                None => program.unset(SETTING),
            };
            program.start()?;
            program.skip_conversion_delay()?;
            wait_for_cksum(&mut program, cksum)?;
            ensure!(program.zones()? == "zone");
            program.stop()?;
        }
    }
    Ok(())
}

#[test]
fn replica_of_one_database_keeps_both_schemas_until_the_next_start() -> Result<()> {
    const KEPT: &str = "as a backup server on";
    const TOO_LATE: &str = "too late to prevent a conversion";
    let connect_as_replica =
        |program: &Node| program.client("sb")?.call("get_server_id", json!([]));
    let mut program = Node::new()?.set(SETTING, "25.03");
    program.start()?;
    program.add_switch("blue")?;
    program.stop()?;

    program = program.unset(SETTING);
    program.start()?;
    // It leaves at once, like a backup whose host reboots.
    connect_as_replica(&program)?;
    program.skip_conversion_delay()?;
    program.wait_for_log("nb", KEPT)?;
    assert_eq!(served_schemas(&program)?, OF_25_03);
    assert_eq!(backups(&program)?, [""; 0]);
    program.stop()?;

    program.start()?;
    program.add_switch("green")?;
    program.skip_conversion_delay()?;
    wait_for_schemas(&mut program, LATEST)?;
    let copies = backups(&program)?;
    for name in ["nb_db.db.backup1.2.0-", "sb_db.db.backup1.3.0-"] {
        ensure!(copies.iter().any(|it| it.contains(name)), "{copies:?}");
    }
    connect_as_replica(&program)?;
    program.wait_for_output(TOO_LATE)?;
    program.kill9();

    program.start()?;
    assert_eq!(served_schemas(&program)?, LATEST);
    assert_eq!(program.switches()?, "blue green");
    Ok(())
}

/// Starts a server with the schema `latest`, and gives two datapaths the same tunnel key.
fn with_shared_key(program: Node) -> Result<Node> {
    let mut program = program.set(SETTING, "latest");
    program.start()?;
    program.cli().wait("health", 0, "")?;
    for (name, digit) in [("a", 1), ("b", 2)] {
        let uuid = format!("00000000-0000-4000-8000-00000000000{digit}");
        let row = json!({"transit_switch": name, "tunnel_key": 7, "nb_ic_uuid": ["uuid", uuid]});
        program.insert("sb", "Datapath_Binding", &row)?;
    }
    Ok(program.unset(SETTING))
}

#[test]
fn latest_with_a_shared_key_stays_without_a_finding() -> Result<()> {
    for program in [Node::new()?, Node::new()?.single_member()?] {
        let mut program = with_shared_key(program)?;
        program.stop()?;
        program.start()?;
        program.skip_conversion_delay()?;
        program.wait_for_output("keeps schema 2.7.0")?;
        program.cli().wait("health", 0, "")?;
        for command in ["doctor --format json", "status --format json"] {
            let (_, shown) = program.cli().run(command)?;
            ensure!(!shown.contains("cannot be converted from"), "{shown}");
        }
        assert_eq!(southbound_cksum(&program)?, LATEST_CKSUM);
        assert_eq!(backups(&program)?, [""; 0]);
    }
    Ok(())
}

#[test]
fn shared_key_blocks_a_selected_schema_but_no_restore() -> Result<()> {
    let mut program = with_shared_key(Node::new()?)?;
    program.cli().expect("backup copy", 0, "")?;
    program.stop()?;

    program = program.set(SETTING, "incus");
    program.start()?;
    let shown = wait_for_doctor(&program, "(compatible)")?;
    ensure!(shown.contains("tunnel_key"), "{shown}");
    let delete = json!({"op": "delete", "table": "Datapath_Binding", "where": [["transit_switch", "==", "b"]]});
    program.transact("sb", &[delete])?;
    program.stop()?;

    program.start()?;
    assert_eq!(southbound_cksum(&program)?, COMPATIBLE_CKSUM);
    let change = "transit switch b: tunnel key has changed";
    program.cli().expect("restore copy", 0, change).map(drop)
}

#[test]
fn duplicate_route_is_no_reason_to_keep_an_old_schema() -> Result<()> {
    let mut program = Node::new()?.set(SETTING, "22.03");
    program.start()?;
    let zone = json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az1"}});
    let route = json!({"op": "insert", "table": "Route", "row": {"availability_zone": ["named-uuid", "z"],
        "transit_switch": "ts", "ip_prefix": "10.9.0.0/24", "nexthop": "169.254.100.1", "origin": "static"}});
    program.transact("sb", &[zone, route.clone(), route])?;
    program.stop()?;

    program = program.unset(SETTING);
    program.start()?;
    program.skip_conversion_delay()?;
    let shown = wait_for_doctor(&program, "The southbound cannot be converted")?;
    ensure!(
        shown.contains("10.9.0.0/24") && shown.contains("remove one next hop"),
        "{shown}"
    );
    ensure!(!shown.contains("SCHEMA_UPGRADE"), "{shown}");
    Ok(())
}

#[test]
fn cluster_is_converted_once_all_members_have_the_setting() -> Result<()> {
    let mut cluster = start_three(LONG_TIMER)?;
    let restart = |cluster: &mut Cluster, node: usize| -> Result<()> {
        let program = cluster.node_mut(node);
        program.set_variable(SETTING, "25.03");
        program.stop()?;
        program.start()?;
        cluster
            .wait(node, "cluster members", 0, "Quorum: 3 of 3 members.")
            .map(drop)
    };
    restart(&mut cluster, 0)?;
    restart(&mut cluster, 1)?;
    cluster.wait(0, "cluster transfer-leader @0", 0, "@0")?;
    // The finding takes far longer than a leader needs to begin a conversion.
    wait_for_doctor(cluster.node(0), "Schema settings differ")?;
    assert_eq!(served_schemas(cluster.node(0))?, LATEST);

    restart(&mut cluster, 2)?;
    let mut copies = 0;
    for node in 0..3 {
        wait_for_schemas(cluster.node_mut(node), OF_25_03)?;
    }
    for node in 0..3 {
        copies += backups(cluster.node(node))?.len();
    }
    ensure!(copies >= 2, "{copies} backups");
    Ok(())
}

#[test]
fn upgrade_does_not_undo_a_conversion_that_overtakes_it() -> Result<()> {
    let mut program = Node::new()?.single_member()?.set(SETTING, "25.03");
    program.intercept_syncs()?;
    program.start()?;
    wait_for_schemas(&mut program, OF_25_03)?;
    program.stop()?;

    program = program.unset(SETTING);
    program.hold_syncs_of("nb_db.db.backup", Node::start)?;
    let mut client = program.client("nb")?;
    let mut schema = client.call("get_schema", json!(["OVN_IC_Northbound"]))?;
    schema["version"] = json!("9.0.0");
    schema["tables"]["Transit_Switch"]["columns"]["note"] = json!({"type": "string"});
    client.call("set_db_change_aware", json!([true]))?;
    client.call("convert", json!(["OVN_IC_Northbound", schema]))?;
    program.insert(
        "nb",
        "Transit_Switch",
        &json!({"name": "blue", "note": "kept"}),
    )?;
    program.release_syncs()?;
    let said = program.wait_for_output("a client's conversion came first")?;
    ensure!(!said.contains("cannot be converted"), "{said}");
    wait_for_schemas(&mut program, ["9.0.0", LATEST[1]])?;
    let switches = program.list("nb", "Transit_Switch", "name,note")?;
    ensure!(switches.contains("blue,kept"), "{switches}");
    Ok(())
}
