//! The directories of a deployment with `ovsdb-server` are used by ovn-ic-db, and then by `ovsdb-server` again.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::container::writers::{names, wait_for_names};
use test_harness::container::{Container, Place, Sandbox, old};
use test_harness::world::interconnect::Side;

/// Starts ovn-ic-db on a node's directories.
fn start_ovn_ic_db(
    sandbox: &Sandbox,
    name: &str,
    place: &Place,
    options: &[&str],
) -> Result<Container> {
    let volumes = place.volumes();
    let mut all: Vec<&str> = volumes.iter().map(String::as_str).collect();
    all.extend(options);
    let command = [&sandbox.images.ours, "bash", "start-ic-db.sh"];
    sandbox.run(name, &all, &command)
}

fn schema_version(container: &Container, side: Side) -> Result<String> {
    let file = format!("/etc/ovn/{}.db", side.file_stem());
    let command = match container.exec(&["ovsdb-tool", "db-is-clustered", &file]) {
        Ok(_) => return Ok("clustered".to_owned()),
        Err(_) => "db-version",
    };
    let version = container.exec(&["ovsdb-tool", command, &file])?;
    Ok(version.trim().to_owned())
}

/// Returns the name of the backup that a conversion made of a database with this schema version.
fn backup(place: &Place, side: Side, version: &str) -> Result<String> {
    let begin = format!("{}.db.backup{version}-", side.file_stem());
    let names = place.names("etc")?;
    let found = names.iter().find(|name| name.starts_with(&begin));
    found
        .cloned()
        .with_context(|| format!("{begin}*: {names:?}"))
}

#[test]
fn single_node_migrates_both_ways() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let place = sandbox.place(0)?;
    let before = old::start(&sandbox, "before", &place, None, &["--network=none"])?;
    old::wait_until_served(&before, &place)?;
    before.exec(&["ovn-ic-nbctl", "ts-add", "kept"])?;
    before.exec(&["ovn-ic-sbctl", "create", "Availability_Zone", "name=az1"])?;
    ensure!(schema_version(&before, Side::Southbound)? == "1.1.1");
    before.stop()?;
    let untouched = fs::read(place.file(Side::Southbound))?;

    let options = ["--network=none", "--env=OVN_IC_DB_SCHEMA=latest"];
    let node = start_ovn_ic_db(&sandbox, "ours", &place, &options)?;
    wait_for_names(&place, Side::Northbound, "Transit_Switch", |it| {
        it == ["kept", "ts"]
    })?;
    node.wait_for(&["ovn-ic-db", "health"])?;
    ensure!(names(&place, Side::Southbound, "Availability_Zone")? == ["az1"]);
    ensure!(schema_version(&node, Side::Southbound)? == "2.7.0");
    // The backup is identical to the file before the conversion.
    let first_backup = backup(&place, Side::Southbound, "1.1.1")?;
    let copied = fs::read(place.path().join("etc").join(&first_backup))?;
    ensure!(
        copied == untouched,
        "{first_backup} differs from the old file"
    );

    // The schema `latest` accepts two bindings with the same key if their switches differ. In the older schema the key
    // alone must be unique.
    let mut client = Client::unix(&place.socket(Side::Southbound))?;
    let binding = |name: &str, id: &str| {
        json!({"op": "insert", "table": "Datapath_Binding", "row": {
            "transit_switch": name, "tunnel_key": 7, "nb_ic_uuid": ["uuid", id]}})
    };
    let both = [
        binding("one", "00000000-0000-4000-8000-000000000001"),
        binding("two", "00000000-0000-4000-8000-000000000002"),
    ];
    let results = client.transact("OVN_IC_Southbound", &both)?;
    ensure!(results.len() == 2, "{results:?}");
    drop(client);
    node.stop()?;

    let after = old::start(&sandbox, "after", &place, None, &["--network=none"])?;
    old::wait_until_served(&after, &place)?;
    ensure!(schema_version(&after, Side::Southbound)? == "1.1.1");
    ensure!(names(&place, Side::Northbound, "Transit_Switch")? == ["kept", "ts"]);
    // The old tool converts all rows in one transaction and ignores its failure. This pair of rows therefore loses all
    // data, and docs/user/migrate-container.md warns of it.
    for table in ["Availability_Zone", "Datapath_Binding"] {
        let left = after.exec(&["ovn-ic-sbctl", "--bare", "list", table])?;
        ensure!(left.trim().is_empty(), "{table}: {left}");
    }
    // The lost rows are in the backup that `ovn-ctl` made before it converted the database back.
    let newer = backup(&place, Side::Southbound, "2.7.0")?;
    let text = fs::read_to_string(place.path().join("etc").join(&newer))?;
    ensure!(
        text.contains("\"one\"") && text.contains("\"two\""),
        "{newer}"
    );
    // The first backup is still unchanged.
    ensure!(fs::read(place.path().join("etc").join(&first_backup))? == untouched);
    after.stop()?;
    Ok(())
}
