//! Tests of `ovn-ic-db backup`, `restore` and `compact`.

use std::fs;
use std::os::unix::net::UnixListener;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use serde_json::{Value, json};
use test_harness::cli::{fails, says};
use test_harness::client::Client;
use test_harness::node::Node;
use test_harness::ports::free_port;
use test_harness::relay::{Afterwards, Moment, Relay};
use test_harness::text::utf8;
use test_harness::wait::wait_until;

#[test]
fn restore_with_concurrent_writes_reports_actual_changes() -> Result<()> {
    let mut program = Node::started()?;
    program
        .cli()
        .wait("zone release", 0, "All zones are served")?;
    for number in 0..50 {
        program.add_switch(&format!("s{number}"))?;
    }
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    let (over, written) = (AtomicBool::new(false), AtomicUsize::new(0));
    let mut writer = program.client("nb")?;
    let said = std::thread::scope(|scope| -> Result<String> {
        let writing = scope.spawn(|| -> Result<Vec<Value>> {
            let mut added = Vec::new();
            // Each write can make one of the 20 attempts to restore fail.
            while !over.load(Ordering::Relaxed) && added.len() < 20 {
                let row = json!({"name": format!("w{}", added.len())});
                let insert = json!({"op": "insert", "table": "Transit_Switch", "row": row});
                let results = writer.transact("OVN_IC_Northbound", &[insert])?;
                added.push(results[0]["uuid"][1].clone());
                written.store(added.len(), Ordering::Relaxed);
                // Growing pauses spread the writes over a fast restore and over a slow one.
                let pause = 5 * added.len() as u64;
                std::thread::sleep(std::time::Duration::from_millis(pause));
            }
            Ok(added)
        });
        let begun = program.wait("some rows", |_| {
            Ok((written.load(Ordering::Relaxed) > 3).then_some(()))
        });
        let said = begun.and_then(|()| {
            program
                .cli()
                .expect("restore --only=nb copies", 0, "name=w0")
        });
        over.store(true, Ordering::Relaxed);
        let added = writing.join().expect("no panic")?;
        let said = said?;
        // Each row was either deleted and reported, or inserted after the restore.
        let left = program.list("nb", "Transit_Switch", "_uuid")?;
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
    let program = Node::started()?;
    program
        .cli()
        .wait("zone release", 0, "All zones are served")?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    program.add_switch("wrong")?;
    let server = ([127, 0, 0, 1], program.port("nb")?).into();
    let sb = format!("unix:{}", program.socket("sb").display());
    let (moment, again) = (Moment::InRequest, Afterwards::CutAgain);
    let relay = Relay::start(server, "ovn-ic-db restore", moment, again)?;
    let remote = relay.remote();
    let line = ["restore", "--only=nb", "--nb", &remote, "--sb", &sb];
    let said = fails(&[&line[..], &[directory]].concat())?;
    let words = "connection lost before the reply in 20 of 20 attempts: outcome unknown";
    ensure!(said.contains(words), "{said}");
    ensure!(program.switches()?.contains("wrong"), "{said}");
    // The transaction was applied, which the next attempt finds out.
    let relay = Relay::start(server, "ovn-ic-db restore", Moment::BeforeAnswer, again)?;
    let remote = relay.remote();
    let line = ["restore", "--only=nb", "--nb", &remote, "--sb", &sb];
    let said = program
        .cli()
        .expect(&format!("{} copies", line.join(" ")), 0, "")?;
    ensure!(said.contains("  name=wrong"), "{said}");
    ensure!(!program.switches()?.contains("wrong"), "{said}");
    Ok(())
}

#[test]
fn invalid_backup_changes_nothing() -> Result<()> {
    let program = Node::started()?;
    program.add_switch("one")?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    program.add_switch("two")?;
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
        (&damaged, "do not have the SHA-1"),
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
    let shown = program.switches()?;
    ensure!(shown.contains("two"), "{shown}");
    Ok(())
}

/// Returns the names of the files that `backup` has kept in the directory `saved`, in order.
fn kept_backups(node: &Node) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(node.path("saved"))? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.contains(".before-empty-"));
    names.sort();
    Ok(names)
}

#[test]
fn empty_database_does_not_destroy_a_backup() -> Result<()> {
    for (protects_zones, added) in [("true", None), ("true", Some("red")), ("false", None)] {
        let mut node = Node::new()?.set("OVN_IC_DB_PROTECT_ZONES", protects_zones);
        node.start()?;
        node.add_switch("blue")?;
        node.insert("sb", "Availability_Zone", &json!({"name": "az1"}))?;
        node.cli().expect("backup saved", 0, "")?;
        node.stop()?;
        for db in ["nb", "sb"] {
            fs::remove_file(node.file(db))?;
        }
        node.start()?;
        // The zones register again. One of them has a port on the lost switch, so the database does not count as filled.
        let port = json!({"logical_port": "blue-az2", "transit_switch": "blue", "tunnel_key": 1,
            "availability_zone": ["named-uuid", "z"]});
        let rows = [
            json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az2"}}),
            json!({"op": "insert", "table": "Port_Binding", "row": port}),
        ];
        node.transact("sb", &rows)?;
        if let Some(name) = added {
            node.add_switch(name)?;
        }
        let (cli, line) = (node.cli(), "backup --overwrite saved");
        cli.expect(line, 0, "the old backup is kept as")?;
        // The next night's backup has nothing more to keep.
        let said = cli.expect(line, 0, "")?;
        ensure!(!said.contains("warning"), "{said}");
        let kept = kept_backups(&node)?;
        ensure!(kept.len() == 2, "{kept:?}");
        for name in kept {
            cli.expect(&format!("restore saved/{name}"), 0, "")?;
        }
        ensure!(node.switches()?.contains("blue"));
        // The second zone stays with its port.
        assert_eq!(node.zones()?, "az1 az2");
    }
    Ok(())
}

#[test]
fn backup_names_the_way_to_end_a_lasting_hold() -> Result<()> {
    let mut node = Node::started()?;
    for name in ["blue", "green", "red"] {
        node.add_switch(name)?;
    }
    node.cli().expect("backup saved", 0, "")?;
    node.stop()?;
    node.lose_disk()?;
    node.cli().expect("restore --to db saved", 0, "")?;
    node.start()?;
    node.delete_switch("red")?;
    let (cli, line) = (node.cli(), "backup --overwrite saved");
    let said = cli.expect(line, 0, "`ovn-ic-db zone release`")?;
    ensure!(!said.contains("incomplete"), "{said}");
    cli.wait("zone release", 0, "All zones are served")?;
    node.delete_switch("green")?;
    let said = cli.expect(line, 0, "")?;
    ensure!(!said.contains("warning"), "{said}");
    assert_eq!(kept_backups(&node)?.len(), 2);
    Ok(())
}

#[test]
fn backup_of_a_database_with_data_keeps_no_old_file() -> Result<()> {
    let node = Node::started()?;
    node.cli().expect("zone release", 0, "")?;
    for name in ["blue", "red"] {
        node.add_switch(name)?;
    }
    node.cli().expect("backup saved", 0, "")?;
    node.delete_switch("red")?;
    node.cli().expect("backup --overwrite saved", 0, "")?;
    ensure!(kept_backups(&node)?.is_empty());
    Ok(())
}

#[test]
fn compact_reduces_the_file_size() -> Result<()> {
    let mut program = Node::started()?;
    for name in ["one", "two", "three"] {
        program.add_switch(name)?;
        program.delete_switch(name)?;
    }
    let run = program.path("run");
    let said = says(&["compact", "--run-dir", utf8(&run)?, "--only=nb"])?;
    let size = fs::metadata(program.database("nb")?)?.len();
    ensure!(said.contains(&format!(" to {size} bytes")), "{said}");
    program.stop()?;
    let said = fails(&["compact", "--run-dir", utf8(&run)?])?;
    ensure!(said.matches("ovn_ic_").count() == 2, "{said}");
    Ok(())
}

/// Only for remote servers does the command wait until the timeout.
#[test]
fn missing_local_server_fails_fast() -> Result<()> {
    let temporary = tempfile::tempdir_in(short_temp_dir())?;
    let (run, copies) = (temporary.path().join("run"), temporary.path().join("c"));
    fs::create_dir(&run)?;
    let (run, copies) = (utf8(&run)?, utf8(&copies)?);
    // A command that waited for this timeout would make the test hang.
    let said = fails(&["backup", "--timeout=3600", "--run-dir", run, copies])?;
    ensure!(said.contains("no server reachable"), "{said}");
    ensure!(said.contains("ovn_ic_nb_db.sock: No such file"), "{said}");
    // A stale socket.
    let stale = temporary.path().join("run/ovn_ic_nb_db.sock");
    drop(UnixListener::bind(&stale)?);
    // A child of another test can hold the socket until it executes its program.
    wait_until("a closed socket", || Client::unix(&stale).is_err());
    let said = fails(&["backup", "--timeout=3600", "--run-dir", run, copies])?;
    ensure!(
        said.contains("ovn_ic_nb_db.sock: Connection refused"),
        "{said}"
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
    let program = Node::started()?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
    says(&["backup", "--run-dir", run, directory])?;
    let [north, south] = ["nb", "sb"].map(|db| copies.join(format!("ovn_ic_{db}_db.db")));
    // The directory prevents that the temporary file is created.
    fs::create_dir(copies.join("ovn_ic_sb_db.db.tmp"))?;
    let said = fails(&["backup", "--run-dir", run, "--overwrite", directory])?;
    let words = format!("{} was written, but not the other file", north.display());
    ensure!(said.contains(&words), "{said}");
    let to = program.path("new");
    fs::create_dir_all(to.join("ovn_ic_sb_db.db.tmp"))?;
    let said = fails(&["restore", "--to", utf8(&to)?, directory])?;
    let words = format!("{}/ovn_ic_nb_db.db was written, but not", to.display());
    ensure!(said.contains(&words), "{said}");
    ensure!(said.contains("ovn_ic_sb_db.db.tmp"), "{said}");
    ensure!(
        to.join("ovn_ic_nb_db.db").exists() && south.exists(),
        "{said}"
    );
    Ok(())
}

#[test]
fn restore_warns_of_each_zone_that_it_adds_or_removes() -> Result<()> {
    const ZONES: &str = "Availability_Zone";
    let node = Node::started()?;
    let register = |names: [&str; 2]| {
        node.transact(
            "sb",
            &[json!({"op": "delete", "table": ZONES, "where": []})],
        )?;
        names
            .iter()
            .try_for_each(|name| node.insert("sb", ZONES, &json!({"name": name})))
    };
    register(["left", "stays"])?;
    node.cli().expect("backup copy", 0, "")?;
    register(["new", "stays"])?;
    for (flags, count) in [("--only nb", 0), ("--dry-run", 1), ("", 1), ("", 0)] {
        let said = node.cli().expect(&format!("restore {flags} copy"), 0, "")?;
        for change in ["adds zone left", "removes zone new"] {
            let warning = format!("warning: the restore {change}");
            assert_eq!(said.matches(&warning).count(), count, "{said}");
        }
        assert!(!said.contains("zone stays"), "{said}");
    }
    Ok(())
}
