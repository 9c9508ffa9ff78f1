//! Tests of `ovn-ic-db backup`, `restore` and `compact`, with ovn-ic-db and `ovsdb-server`.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::ports::free_port;
use test_harness::programs::Program;
use test_harness::relay::{Afterwards, Moment, Relay};
use test_harness::server::{Options, Server, Source};

use test_harness::node::{Node, OLD_SCHEMAS};
use test_harness::programs::tool;

const DATABASES: [(&str, &str); 2] = [("nb", "OVN_IC_Northbound"), ("sb", "OVN_IC_Southbound")];

fn command<S: AsRef<std::ffi::OsStr>>(arguments: impl IntoIterator<Item = S>) -> Result<Output> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"));
    Ok(command.args(arguments).output()?)
}

/// Runs a command that must succeed. Returns its output.
fn says(arguments: &[&str]) -> Result<String> {
    let output = command(arguments)?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{arguments:?}: {errors}");
    ensure!(errors.is_empty(), "{arguments:?}: {errors}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a command that must fail. Returns its error message.
fn fails(arguments: &[&str]) -> Result<String> {
    let output = command(arguments)?;
    ensure!(output.status.code() == Some(1), "{arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stderr)?)
}

fn text(path: &Path) -> Result<&str> {
    path.to_str().context("UTF-8")
}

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
    let mut program = Node::new()?;
    program.start()?;
    program.ctl("nb", &["ts-add", "one"])?;
    let mut south = program.client("sb")?;
    south.transact("OVN_IC_Southbound", &zone("z"))?;
    let before = rows(&mut south, "OVN_IC_Southbound", &SOUTH)?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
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
    let refused = fails(&["backup", "--run-dir", run, "--overwrite", text(&databases)?])?;
    ensure!(refused.contains("is locked by process"), "{refused}");

    for (db, name) in DATABASES {
        let file = copies.join(format!("ovn_ic_{db}_db.db"));
        ensure!(tool("ovsdb-tool", ["db-name", text(&file)?])?.trim() == name);
    }
    let file = Source::File(copies.join("ovn_ic_sb_db.db"));
    let ovsdb_server = Server::start(Program::OvsdbServer, &file, &Options::default())?;
    let read = rows(&mut ovsdb_server.client()?, "OVN_IC_Southbound", &SOUTH)?;
    ensure!(read == before, "{read}\n{before}");
    drop(ovsdb_server);

    let mut other = Node::new()?;
    let new = other.path("db");
    let said = says(&["restore", "--to", text(&new)?, directory])?;
    ensure!(said.contains("3 rows"), "{said}");
    let refused = fails(&["restore", "--to", text(&new)?, directory])?;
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
        let source = match clustered {
            false => Source::Schema(schema.into()),
            true => {
                let file = directory.join(db);
                let address = format!("tcp:127.0.0.1:{}", free_port()?);
                tool(
                    "ovsdb-tool",
                    ["-voff", "create-cluster", text(&file)?, &schema, &address],
                )?;
                Source::File(file)
            }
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
        let directory = text(&copies)?;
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
        let done = says(&["restore", "--nb", &nb, "--sb", &sb, directory])?;
        ensure!(done == shown.replace("would be ", ""), "{done}");
        let after = rows(&mut client, "OVN_IC_Southbound", &SOUTH)?;
        ensure!(after == before, "{after}");
    }
    Ok(())
}

#[test]
fn restore_with_concurrent_writes_reports_actual_changes() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    for number in 0..50 {
        program.ctl("nb", &["ts-add", &format!("s{number}")])?;
    }
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    let (over, written) = (AtomicBool::new(false), AtomicUsize::new(0));
    let mut writer = program.client("nb")?;
    let said = std::thread::scope(|scope| -> Result<String> {
        let writing = scope.spawn(|| -> Result<Vec<Value>> {
            let mut added = Vec::new();
            while !over.load(Ordering::Relaxed) {
                let row = json!({"name": format!("w{}", added.len())});
                let insert = json!({"op": "insert", "table": "Transit_Switch", "row": row});
                let results = writer.transact("OVN_IC_Northbound", &[insert])?;
                added.push(results[0]["uuid"][1].clone());
                written.store(added.len(), Ordering::Relaxed);
                // With constant writes, every attempt to restore would fail. A slow one gets longer pauses.
                let pause = 5 * added.len() as u64;
                std::thread::sleep(std::time::Duration::from_millis(pause));
            }
            Ok(added)
        });
        let begun = program.wait("some rows", |_| {
            Ok((written.load(Ordering::Relaxed) > 3).then_some(()))
        });
        let said =
            begun.and_then(|()| says(&["restore", "--run-dir", run, "--only=nb", directory]));
        over.store(true, Ordering::Relaxed);
        let added = writing.join().expect("no panic")?;
        let said = said?;
        // Each row was either deleted and reported, or inserted after the restore.
        let mut client = program.client("nb")?;
        let left = rows(&mut client, "OVN_IC_Northbound", &["Transit_Switch"])?.to_string();
        for uuid in added {
            let uuid = uuid.as_str().context("a UUID")?;
            ensure!(said.contains(uuid) != left.contains(uuid), "{uuid}: {said}");
        }
        Ok(said)
    })?;
    ensure!(said.contains(" 0 rows inserted, "), "{said}");
    Ok(())
}

#[test]
fn repeatedly_lost_connection_is_reported() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    program.ctl("nb", &["ts-add", "wrong"])?;
    let server = ([127, 0, 0, 1], program.port("nb")?).into();
    let (moment, again) = (Moment::InRequest, Afterwards::CutAgain);
    let relay = Relay::start(server, "ovn-ic-db restore", moment, again)?;
    let remote = relay.remote();
    let line = ["restore", "--only=nb", "--nb", &remote, "--sb", &remote];
    let said = fails(&[&line[..], &[directory]].concat())?;
    let words = "connection lost before the reply in 20 of 20 attempts: outcome unknown";
    ensure!(said.contains(words), "{said}");
    ensure!(program.ctl("nb", &["ts-list"])?.contains("wrong"), "{said}");
    // The transaction was applied, which the next attempt finds out.
    let relay = Relay::start(server, "ovn-ic-db restore", Moment::BeforeAnswer, again)?;
    let remote = relay.remote();
    let line = ["restore", "--only=nb", "--nb", &remote, "--sb", &remote];
    let said = says(&[&line[..], &[directory]].concat())?;
    ensure!(said.contains("  name=wrong"), "{said}");
    ensure!(
        !program.ctl("nb", &["ts-list"])?.contains("wrong"),
        "{said}"
    );
    Ok(())
}

#[test]
fn invalid_backup_changes_nothing() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    program.ctl("nb", &["ts-add", "one"])?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    program.ctl("nb", &["ts-add", "two"])?;
    let south = copies.join("ovn_ic_sb_db.db");
    let good = fs::read(&south)?;
    let mut damaged = good.clone();
    let last = damaged.len() - 5;
    damaged[last] ^= 1;
    let north = fs::read(copies.join("ovn_ic_nb_db.db"))?;
    let second = |bytes: &[u8]| bytes.windows(6).rposition(|part| part == b"OVSDB ");
    let schema_alone = &good[..second(&good).context("a second record")?];
    for (bytes, words) in [
        (&good[..good.len() - 10], "truncated or damaged"),
        (&damaged, "truncated or damaged"),
        (schema_alone, "truncated after the schema"),
        (&good[..10], "fault"),
        (&north, "contains the database OVN_IC_Northbound, not"),
        (b"", "the file is empty"),
        (b"{}", "not an OVSDB file"),
    ] {
        fs::write(&south, bytes)?;
        let said = fails(&["restore", "--run-dir", run, directory])?;
        let words = if words == "fault" {
            "at offset 0"
        } else {
            words
        };
        ensure!(said.contains(words), "{words}: {said}");
        ensure!(said.contains("nothing was changed"), "{said}");
    }
    fs::remove_file(&south)?;
    let said = fails(&["restore", "--run-dir", run, directory])?;
    ensure!(said.contains("No such file"), "{said}");
    let hint = "--only nb restores the other database";
    ensure!(said.contains(hint), "{said}");
    let shown = program.ctl("nb", &["ts-list"])?;
    ensure!(shown.contains("two"), "{shown}");
    Ok(())
}

#[test]
fn backup_with_data_in_unknown_tables_is_rejected() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let router = json!({"op": "insert", "table": "Transit_Router", "row": {"name": "r"}});
    let mut client = program.client("nb")?;
    client.transact("OVN_IC_Northbound", &[router])?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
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
    says(&["backup", "--run-dir", run, "--overwrite", directory])?;
    says(&["restore", "--nb", &nb, "--sb", &sb, directory])?;
    let old = temporary.path().join("old");
    says(&["backup", "--nb", &nb, "--sb", &sb, text(&old)?])?;
    let said = says(&["restore", "--run-dir", run, text(&old)?])?;
    ensure!(
        said.matches("already identical to the backup").count() == 2,
        "{said}"
    );
    Ok(())
}

#[test]
fn compact_reduces_the_file_size() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    for name in ["one", "two", "three"] {
        program.ctl("nb", &["ts-add", name])?;
        program.ctl("nb", &["ts-del", name])?;
    }
    let run = program.path("run");
    let said = says(&["compact", "--run-dir", text(&run)?, "--only=nb"])?;
    let size = fs::metadata(program.database("nb")?)?.len();
    ensure!(said.contains(&format!(" to {size} bytes")), "{said}");
    program.stop()?;
    let said = fails(&["compact", "--run-dir", text(&run)?])?;
    ensure!(said.matches("ovn_ic_").count() == 2, "{said}");
    Ok(())
}

/// Only for remote servers does the command wait until the timeout.
#[test]
fn missing_local_server_fails_fast() -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let (run, copies) = (temporary.path().join("run"), temporary.path().join("c"));
    fs::create_dir(&run)?;
    let (run, copies) = (text(&run)?, text(&copies)?);
    let start = Instant::now();
    let said = fails(&["backup", "--run-dir", run, copies])?;
    ensure!(said.contains("no server reachable"), "{said}");
    ensure!(said.contains("ovn_ic_nb_db.sock: No such file"), "{said}");
    // A stale socket.
    drop(UnixListener::bind(
        temporary.path().join("run/ovn_ic_nb_db.sock"),
    )?);
    let said = fails(&["backup", "--run-dir", run, copies])?;
    ensure!(
        said.contains("ovn_ic_nb_db.sock: Connection refused"),
        "{said}"
    );
    ensure!(
        start.elapsed() < Duration::from_secs(20),
        "{:?}",
        start.elapsed()
    );
    let away = format!("tcp:127.0.0.1:{}", free_port()?);
    let line = ["--timeout=2", "--nb", &away, "--sb", &away, copies];
    let said = fails(&[&["backup"], &line[..]].concat())?;
    ensure!(said.contains("no leader found within 2 s"), "{said}");
    Ok(())
}

/// If the second file cannot be written, the error also names the first one.
#[test]
fn partial_backup_or_restore_is_reported() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    let [north, south] = ["nb", "sb"].map(|db| copies.join(format!("ovn_ic_{db}_db.db")));
    // The directory prevents that the temporary file is created.
    fs::create_dir(copies.join("ovn_ic_sb_db.db.tmp"))?;
    let said = fails(&["backup", "--run-dir", run, "--overwrite", directory])?;
    let words = format!("{} was written, but not the other file", north.display());
    ensure!(said.contains(&words), "{said}");
    let to = program.path("new");
    fs::create_dir_all(to.join("ovn_ic_sb_db.db.tmp"))?;
    let said = fails(&["restore", "--to", text(&to)?, directory])?;
    let words = format!("{}/ovn_ic_nb_db.db was written, but not", to.display());
    ensure!(said.contains(&words), "{said}");
    ensure!(said.contains("ovn_ic_sb_db.db.tmp"), "{said}");
    ensure!(
        to.join("ovn_ic_nb_db.db").exists() && south.exists(),
        "{said}"
    );
    Ok(())
}

/// Root creates files for the user of the server.
#[test]
fn new_files_get_the_owner_of_their_directory() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let mut program = Node::new()?;
    program.start()?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (text(&run)?, text(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    let owner = |path: &Path| -> Result<(u32, u32)> {
        let found = fs::symlink_metadata(path)?;
        Ok((found.uid(), found.gid()))
    };
    let own = owner(&copies)?;
    ensure!(owner(&copies.join("ovn_ic_nb_db.db"))? == own);
    let home = program.path("home");
    fs::create_dir(&home)?;
    chown(&home, Some(65534), Some(65533))?;
    let to = home.join("etc/ovn");
    says(&["restore", "--to", text(&to)?, directory])?;
    for name in ["", "ovn_ic_nb_db.db", ".ovn_ic_sb_db.db.~lock~"] {
        ensure!(owner(&to.join(name))? == (65534, 65533), "{name}");
    }
    // A replaced file keeps its owner.
    let file = copies.join("ovn_ic_nb_db.db");
    chown(&file, Some(7), Some(8))?;
    chown(&copies, Some(65534), Some(65533))?;
    says(&["backup", "--run-dir", run, "--overwrite", directory])?;
    ensure!(owner(&file)? == (7, 8));
    let south = owner(&copies.join("ovn_ic_sb_db.db"))?;
    ensure!(south == own, "{south:?}");
    Ok(())
}
