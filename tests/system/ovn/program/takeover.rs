//! Tests with existing files of older and newer schemas.

use std::fs;

use anyhow::Result;
use serde_json::{Value, json};
use test_harness::fixtures::schemas::{served_schemas, zone_operations};
use test_harness::node::{Node, OLD_SCHEMAS, debian_database};
use test_harness::programs::{Program, tool};
use test_harness::server::{Options, Server, Source};
use test_harness::text::utf8;

const SWITCH: &str = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"old","external_ids":["map",[["a","b"]]]}}"#;

/// Returns the version and the checksum of a file's schema.
fn schema_of(file: &str) -> Result<(String, String)> {
    let version = tool("ovsdb-tool", ["db-version", file])?;
    let cksum = tool("ovsdb-tool", ["db-cksum", file])?;
    Ok((version.trim().to_owned(), cksum.trim().to_owned()))
}

#[test]
fn old_schemas_are_converted_after_a_backup() -> Result<()> {
    let mut program = Node::new()?.set("OVN_IC_DB_SCHEMA", "compatible");
    let (nb, sb) = (program.database("nb")?, program.database("sb")?);
    debian_database(&nb, "nb", SWITCH)?;
    debian_database(&sb, "sb", &zone_operations("geneve"))?;
    let before = [(&nb, fs::read(&nb)?), (&sb, fs::read(&sb)?)];
    let copies: Vec<String> = [&nb, &sb]
        .map(|file| {
            let file = utf8(file)?;
            let (version, cksum) = schema_of(file)?;
            let first = cksum.split(' ').next().unwrap_or_default();
            Ok(format!("{file}.backup{version}-{first}"))
        })
        .into_iter()
        .collect::<Result<_>>()?;
    program.start()?;
    assert!(program.ctl("nb", &["show"])?.contains("Transit_Switch old"));
    let shown = program.ctl("sb", &["show"])?;
    for part in [
        "availability-zone zone",
        "gateway gw",
        "type: geneve",
        "ip: 10.0.0.1",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
    // The old schema lacks this table.
    let insert = json!({"op": "insert", "table": "Transit_Router", "row": {"name": "tr"}});
    program
        .client("nb")?
        .transact("OVN_IC_Northbound", &[insert])?;
    for ((file, old), copy) in before.iter().zip(&copies) {
        assert!(&fs::read(copy)? == old, "{copy} differs");
        assert!(&fs::read(file)? != old);
        assert!(
            program.startup_output()?.contains(copy),
            "{}",
            program.said()
        );
    }
    program.stop()?;
    for (db, file) in [("nb", &nb), ("sb", &sb)] {
        let newest = format!(
            "{}/../../schemas/ovn-ic-{db}.ovsschema",
            env!("CARGO_MANIFEST_DIR")
        );
        let version = tool("ovsdb-tool", ["schema-version", &newest])?;
        assert_eq!(schema_of(utf8(file)?)?.0, version.trim());
    }
    // The second start does not convert again.
    program.start()?;
    assert!(
        !program.startup_output()?.contains("converted"),
        "{}",
        program.said()
    );
    assert!(program.ctl("nb", &["show"])?.contains("Transit_Switch old"));
    // The file with the hosts of zones appears a moment after the start.
    let files = fs::read_dir(program.path("db"))?.flatten();
    assert_eq!(
        files
            .filter(|file| file.file_name().to_string_lossy().contains("_db.db"))
            .count(),
        2 * 3,
        "file, lock, copy"
    );
    Ok(())
}

#[test]
fn inconvertible_database_is_served_unchanged() -> Result<()> {
    let mut program = Node::new()?;
    let sb = program.database("sb")?;
    debian_database(&sb, "sb", &zone_operations("stt"))?;
    let before = fs::read(&sb)?;
    program.start()?;
    program.skip_conversion_delay()?;
    let said = program.wait_for_output("cannot be converted")?;
    assert!(said.contains("|ERR|"), "{said}");
    assert!(said.contains("stt"), "{said}");
    let version = tool("ovsdb-tool", ["db-version", utf8(&sb)?])?;
    assert!(fs::read(&sb)? == before, "the file is touched");
    assert!(program.ctl("sb", &["show"])?.contains("type: stt"));
    let schema = program
        .client("sb")?
        .call("get_schema", json!(["OVN_IC_Southbound"]))?;
    assert_eq!(schema["version"], Value::from(version.trim()));
    // Clients can write to the database.
    program.ctl("sb", &["create", "Availability_Zone", "name=second"])?;
    program.stop()?;
    assert_eq!(schema_of(utf8(&sb)?)?.0, version.trim());
    let mut names = Vec::new();
    for entry in fs::read_dir(program.path("db"))? {
        names.push(entry?.file_name().into_string().unwrap_or_default());
    }
    assert!(
        !names.iter().any(|name| name.contains(".backup")),
        "{names:?}"
    );
    // After the offending value is changed, the next start converts the database.
    let delete = r#"["OVN_IC_Southbound",{"op":"update","table":"Encap","where":[],"row":{"type":"vxlan"}}]"#;
    tool("ovsdb-tool", ["transact", utf8(&sb)?, delete])?;
    program.start()?;
    program.skip_conversion_delay()?;
    program.wait_for_output("; the old data was saved as")?;
    assert!(program.ctl("sb", &["show"])?.contains("zone second"));
    Ok(())
}

#[test]
fn newer_schema_is_served_unchanged() -> Result<()> {
    let mut program = Node::new()?;
    let nb = program.database("nb")?;
    let old = fs::read_to_string(format!("{OLD_SCHEMAS}/ovn-ic-nb.ovsschema"))?;
    let mut schema: Value = serde_json::from_str(&old)?;
    schema["version"] = json!("99.0.0");
    schema["tables"]["Future"] = json!({"columns": {"name": {"type": "string"}}, "isRoot": true});
    let newer = program.path("newer.ovsschema");
    fs::write(&newer, schema.to_string())?;
    tool("ovsdb-tool", ["create", utf8(&nb)?, utf8(&newer)?])?;
    program.start()?;
    let insert =
        json!(["OVN_IC_Northbound", {"op": "insert", "table": "Future", "row": {"name": "x"}}]);
    let reply = program.client("nb")?.call("transact", insert)?;
    assert!(reply[0]["uuid"].is_array(), "{reply}");
    assert!(
        program.startup_output()?.contains("schema 99.0.0"),
        "{}",
        program.said()
    );
    program.stop()?;
    assert_eq!(schema_of(utf8(&nb)?)?.0, "99.0.0");
    Ok(())
}

#[test]
fn ovsdb_server_can_use_our_files() -> Result<()> {
    let mut program = Node::started()?;
    program.ctl("nb", &["ts-add", "ours"])?;
    program.stop()?;
    let nb = program.database("nb")?;
    let source = Source::File(nb);
    let mut server = Server::start(Program::OvsdbServer, &source, &Options::default())?;
    let database = format!("--db=unix:{}", server.socket().display());
    assert!(tool("ovn-ic-nbctl", [&database, "show"])?.contains("ours"));
    tool("ovn-ic-nbctl", [&database, "ts-add", "theirs"])?;
    assert!(server.terminate()?.success() || server.ended()?.is_none());
    program.start()?;
    let shown = program.ctl("nb", &["show"])?;
    assert!(
        shown.contains("ours") && shown.contains("theirs"),
        "{shown}"
    );
    Ok(())
}

#[test]
fn schema_upgrade_can_be_disabled() -> Result<()> {
    for (program, is_member) in [(Node::new()?, false), (Node::new()?.single_member()?, true)] {
        let mut program = program.set("OVN_IC_DB_SCHEMA_UPGRADE", "false");
        debian_database(&program.database("nb")?, "nb", SWITCH)?;
        program.start()?;
        let held = ["1.0.0", "1.1.0"].map(str::to_owned);
        program.wait("both databases", |program| {
            Ok(served_schemas(program)
                .ok()
                .filter(|schemas| *schemas == held))
        })?;
        let route = json!({"op": "insert", "table": "Route", "row": {
            "transit_switch": "ts", "availability_zone": ["named-uuid", "az"],
            "ip_prefix": "10.0.0.0/24", "nexthop": "169.254.100.1", "origin": "static"}});
        let zone = json!({"op": "insert", "table": "Availability_Zone",
            "row": {"name": "az1"}, "uuid-name": "az"});
        let mut client = program.client("sb")?;
        let results = client.transact("OVN_IC_Southbound", &[zone, route.clone(), route])?;
        assert!(!json!(results).to_string().contains("error"), "{results:?}");
        client.transact(
            "OVN_IC_Southbound",
            &[json!({"op": "delete", "table": "Route", "where": []})],
        )?;
        // A leader checks the schema every second, and converts it after three checks.
        if !is_member {
            program.stop()?;
            program.start()?;
        } else {
            std::thread::sleep(std::time::Duration::from_secs(5));
        }
        assert_eq!(served_schemas(&program)?, held);
        program.stop()?;

        program = program.unset("OVN_IC_DB_SCHEMA_UPGRADE");
        program.start()?;
        program.skip_conversion_delay()?;
        program.wait("the newest schemas", |program| {
            let schemas = served_schemas(program).ok();
            Ok(schemas.filter(|schemas| schemas.iter().zip(&held).all(|(new, old)| new != old)))
        })?;
        program.stop()?;
    }
    Ok(())
}
