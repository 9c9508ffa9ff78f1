//! Tests of `ovn-ic-db backup` and `restore` with `ovsdb-server`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cli::{Cli, fails, says};
use test_harness::client::Client;
use test_harness::node::{Node, OLD_SCHEMAS};
use test_harness::ports::free_port;
use test_harness::programs::{Program, tool};
use test_harness::server::{Options, Server, Source};
use test_harness::text::utf8;

const DATABASES: [(&str, &str); 2] = [("nb", "OVN_IC_Northbound"), ("sb", "OVN_IC_Southbound")];

/// Returns the operations that insert an availability zone with a gateway.
fn zone(name: &str) -> [Value; 3] {
    [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "az", "row": {"name": name}}),
        json!({"op": "insert", "table": "Encap", "uuid-name": "e", "row": {"type": "geneve", "ip": "10.0.0.1"}}),
        json!({"op": "insert", "table": "Gateway", "row": {
            "name": name, "availability_zone": ["named-uuid", "az"], "encaps": ["named-uuid", "e"],
            "external_ids": ["map", [["a b", "c\"d"]]]
        }}),
    ]
}

/// Returns all rows of some tables, without `_version`.
fn rows(client: &mut Client, database: &str, tables: &[&str]) -> Result<Value> {
    let mut all = Vec::new();
    for table in tables {
        let select = json!({"op": "select", "table": table, "where": []});
        let results = client.transact(database, &[select])?;
        let mut rows = results[0]["rows"].as_array().context("rows")?.clone();
        for row in &mut rows {
            row.as_object_mut().context("a row")?.remove("_version");
        }
        rows.sort_by_key(Value::to_string);
        all.push(Value::Array(rows));
    }
    Ok(Value::Array(all))
}

const SOUTH: [&str; 3] = ["Availability_Zone", "Encap", "Gateway"];

#[test]
fn backup_is_a_valid_standalone_file() -> Result<()> {
    let program = Node::started()?;
    program.ctl("nb", &["ts-add", "one"])?;
    let mut south = program.client("sb")?;
    south.transact("OVN_IC_Southbound", &zone("z"))?;
    let before = rows(&mut south, "OVN_IC_Southbound", &SOUTH)?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
    let said = says(&["backup", "--run-dir", run, directory])?;
    ensure!(
        said.contains("OVN_IC_Southbound: schema 2.7.0, 3 rows, "),
        "{said}"
    );
    ensure!(said.lines().count() == 2, "{said}");

    let refused = fails(&["backup", "--run-dir", run, directory])?;
    ensure!(refused.contains("exists already; --overwrite"), "{refused}");
    program.ctl("nb", &["ts-add", "two"])?;
    let said = says(&[
        "backup",
        "--run-dir",
        run,
        "--overwrite",
        "--only=nb",
        directory,
    ])?;
    ensure!(
        said.contains("Northbound") && said.lines().count() == 1,
        "{said}"
    );
    // The files of a running server are not replaced.
    let databases = program.path("db");
    let refused = fails(&["backup", "--run-dir", run, "--overwrite", utf8(&databases)?])?;
    ensure!(refused.contains("is locked by process"), "{refused}");

    for (db, name) in DATABASES {
        let file = copies.join(format!("ovn_ic_{db}_db.db"));
        ensure!(tool("ovsdb-tool", ["db-name", utf8(&file)?])?.trim() == name);
    }
    let file = Source::File(copies.join("ovn_ic_sb_db.db"));
    let ovsdb_server = Server::start(Program::OvsdbServer, &file, &Options::default())?;
    let read = rows(&mut ovsdb_server.client()?, "OVN_IC_Southbound", &SOUTH)?;
    ensure!(read == before, "{read}\n{before}");
    drop(ovsdb_server);

    let mut other = Node::new()?;
    let new = other.path("db");
    let said = says(&["restore", "--to", utf8(&new)?, directory])?;
    ensure!(said.contains("3 rows"), "{said}");
    let refused = fails(&["restore", "--to", utf8(&new)?, directory])?;
    ensure!(
        refused.contains("exists already; nothing was changed"),
        "{refused}"
    );
    other.start()?;
    let read = rows(&mut other.client("sb")?, "OVN_IC_Southbound", &SOUTH)?;
    ensure!(read == before, "{read}");
    let shown = other.ctl("nb", &["ts-list"])?;
    ensure!(shown.contains("one") && shown.contains("two"), "{shown}");
    Ok(())
}

/// Starts an `ovsdb-server` for each database, standalone or as a cluster of one member.
fn start_ovsdb_servers(directory: &Path, clustered: bool) -> Result<[Server; 2]> {
    let [nb, sb] = DATABASES.map(|(db, _)| {
        let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
        let source = if !clustered {
            Source::Schema(schema.into())
        } else {
            let file = directory.join(db);
            let address = format!("tcp:127.0.0.1:{}", free_port()?);
            tool(
                "ovsdb-tool",
                ["-voff", "create-cluster", utf8(&file)?, &schema, &address],
            )?;
            Source::File(file)
        };
        Server::start(Program::OvsdbServer, &source, &Options::default())
    });
    Ok([nb?, sb?])
}

#[test]
fn ovsdb_server_can_be_backed_up_and_restored() -> Result<()> {
    for clustered in [false, true] {
        let temporary = tempfile::tempdir()?;
        let [north, south] = start_ovsdb_servers(temporary.path(), clustered)?;
        let remote = |server: &Server| format!("unix:/nowhere,unix:{}", server.socket().display());
        let (nb, sb) = (remote(&north), remote(&south));
        let copies = temporary.path().join("copies");
        let directory = utf8(&copies)?;
        let mut client = south.client()?;
        client.transact("OVN_IC_Southbound", &zone("z"))?;
        let before = rows(&mut client, "OVN_IC_Southbound", &SOUTH)?;
        says(&["backup", "--nb", &nb, "--sb", &sb, directory])?;

        let change = [
            json!({"op": "delete", "table": "Gateway", "where": []}),
            json!({"op": "update", "table": "Availability_Zone", "where": [], "row": {"name": "other\u{9b}2J"}}),
        ];
        client.transact("OVN_IC_Southbound", &change)?;
        client.transact("OVN_IC_Southbound", &zone("new"))?;
        let changed = rows(&mut client, "OVN_IC_Southbound", &SOUTH)?;
        let shown = says(&["restore", "--dry-run", "--nb", &nb, "--sb", &sb, directory])?;
        for line in [
            "OVN_IC_Northbound: already identical to the backup",
            "OVN_IC_Southbound: 2 rows would be inserted, 3 deleted, 1 changed",
            r#"  name: "other\u{9b}2J" -> z"#,
            r#"external_ids={"a b"="c\"d"}"#,
        ] {
            ensure!(shown.contains(line), "{line}: {shown}");
        }
        ensure!(rows(&mut client, "OVN_IC_Southbound", &SOUTH)? == changed);
        let done = Cli::new().output("restore", &["--nb", &nb, "--sb", &sb, directory])?;
        let said = done.stdout + &done.stderr.replace("ovn-ic-db: ", "");
        ensure!(
            done.status == 0 && said == shown.replace("would be ", ""),
            "{said}"
        );
        let after = rows(&mut client, "OVN_IC_Southbound", &SOUTH)?;
        ensure!(after == before, "{after}");
    }
    Ok(())
}

#[test]
fn backup_with_data_in_unknown_tables_is_rejected() -> Result<()> {
    let program = Node::started()?;
    let router = json!({"op": "insert", "table": "Transit_Router", "row": {"name": "r"}});
    let mut client = program.client("nb")?;
    client.transact("OVN_IC_Northbound", &[router])?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    let temporary = tempfile::tempdir()?;
    let [north, south] = start_ovsdb_servers(temporary.path(), false)?;
    let remote = |server: &Server| format!("unix:{}", server.socket().display());
    let (nb, sb) = (remote(&north), remote(&south));
    let said = fails(&["restore", "--nb", &nb, "--sb", &sb, directory])?;
    ensure!(said.contains("1 rows of Transit_Router"), "{said}");
    ensure!(said.contains("nothing was changed"), "{said}");

    // The backup fits without that row. A backup of an older schema always fits.
    let delete = json!({"op": "delete", "table": "Transit_Router", "where": []});
    client.transact("OVN_IC_Northbound", &[delete])?;
    program.ctl("nb", &["ts-add", "one"])?;
    std::fs::remove_dir_all(&copies)?;
    says(&["backup", "--run-dir", run, directory])?;
    says(&["restore", "--nb", &nb, "--sb", &sb, directory])?;
    let old = temporary.path().join("old");
    says(&["backup", "--nb", &nb, "--sb", &sb, utf8(&old)?])?;
    let said = says(&["restore", "--run-dir", run, utf8(&old)?])?;
    ensure!(
        said.matches("already identical to the backup").count() == 2,
        "{said}"
    );
    Ok(())
}
