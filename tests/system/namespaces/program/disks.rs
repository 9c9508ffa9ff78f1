//! Tests with full and read-only disks.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::fixtures::full_disk::fails_and_recovers;
use test_harness::namespace::{Isolation, Namespace};
use test_harness::node::Node;
use test_harness::text::utf8;
use test_harness::wait::eventually;

/// Returns a namespace with a disk of 96 KiB at `place`. `setup` runs on that disk.
fn small_disk(place: &Path, setup: &str) -> Result<Namespace> {
    fs::create_dir_all(place)?;
    let place = place.display();
    let script =
        format!("mount -t tmpfs -o size=96k,mode=755 none '{place}'; cd '{place}'; {setup}");
    Namespace::create(&[Isolation::Mounts], &script)
}

/// Takes all free space with the file `other`.
const FILL: &str = "head -c 1M /dev/zero >other 2>/dev/null || true";

/// Gives a node a full disk at one of its directories.
fn full(program: Node, place: &str) -> Result<(Namespace, Node)> {
    let disk = small_disk(&program.path(place), FILL)?;
    let program = program.within(&disk.enter());
    Ok((disk, program))
}

/// Returns the names of the files in a directory, except for the file of [`FILL`].
fn names(disk: &Namespace, directory: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(disk.path(directory))?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<String> = names.collect::<Result<_>>()?;
    names.retain(|name| name != "other");
    Ok(names)
}

fn check_only_locks(disk: &Namespace, directory: &Path) -> Result<()> {
    let left = names(disk, directory)?;
    ensure!(
        left.iter().all(|name| name.ends_with(".~lock~")),
        "{left:?}"
    );
    Ok(())
}

fn fails_with(program: &mut Node, words: &[&str]) -> Result<()> {
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{status}: {said}");
    for word in words {
        ensure!(said.contains(word), "{word}: {said}");
    }
    Ok(())
}

#[test]
fn full_database_disk_fails_start() -> Result<()> {
    let (disk, mut program) = full(Node::new()?, "db")?;
    let advice = format!(
        "; free space in {} and start again",
        program.path("db").display()
    );
    fails_with(&mut program, &["No space left on device", &advice])?;
    check_only_locks(&disk, &program.path("db"))?;
    ensure!(program.run_files()?.is_empty());
    Ok(())
}

#[test]
fn full_run_directory_fails_start() -> Result<()> {
    let (disk, mut program) = full(Node::new()?, "run")?;
    let advice = format!(
        "; free space in {} and start again",
        program.path("run").display()
    );
    fails_with(&mut program, &["No space left on device", &advice])?;
    ensure!(names(&disk, &program.path("run"))?.is_empty());
    ensure!(names(&disk, &program.path("db"))?.is_empty());
    Ok(())
}

#[test]
fn read_only_directory_fails_start() -> Result<()> {
    let mut made = Node::started()?;
    made.stop()?;
    let before = [made.database("nb")?, made.database("sb")?].map(fs::read);
    for (directory, variable) in [
        ("db", "OVN_DBDIR"),
        ("run", "OVN_RUNDIR"),
        ("log", "OVN_LOGDIR"),
    ] {
        let path = made.path(directory).display().to_string();
        let mut program = Node::new()?;
        for (name, directory) in [
            ("OVN_DBDIR", "db"),
            ("OVN_RUNDIR", "run"),
            ("OVN_LOGDIR", "log"),
        ] {
            program = program.set(name, &made.path(directory).display().to_string());
        }
        let script = format!("mount --bind '{path}' '{path}'; mount -o remount,bind,ro '{path}'");
        let disk = Namespace::create(&[Isolation::Mounts], &script)?;
        let mut program = program.within(&disk.enter());
        fails_with(&mut program, &["Read-only file system", &path, variable])?;
        ensure!(made.run_files()?.is_empty());
    }
    for (db, before) in ["nb", "sb"].into_iter().zip(before) {
        ensure!(fs::read(made.database(db)?)? == before?, "{db}");
    }
    Ok(())
}

/// Starts a server, and saves a backup in its directory `kept`.
fn server_with_backup() -> Result<Node> {
    let server = Node::started()?;
    server.add_switch("one")?;
    server.cli().expect("backup kept", 0, "")?;
    Ok(server)
}

#[test]
fn failed_backup_keeps_old_backups() -> Result<()> {
    let server = server_with_backup()?;
    let copies = server.path("copies");
    let fails_on = |disk: &Namespace| {
        let line = format!("backup --overwrite {}", copies.display());
        let said =
            server
                .cli()
                .within(&disk.enter())
                .expect(&line, 1, "No space left on device")?;
        ensure!(said.contains("nothing was written"), "{said}");
        Ok(())
    };
    let without_backups = small_disk(&copies, FILL)?;
    fails_on(&without_backups)?;
    check_only_locks(&without_backups, &copies)?;

    let with_backups = small_disk(&copies, &format!("cp -a ../kept/. .; {FILL}"))?;
    fails_on(&with_backups)?;
    for name in ["ovn_ic_nb_db.db", "ovn_ic_sb_db.db"] {
        let after = fs::read(with_backups.path(copies.join(name)))?;
        ensure!(
            fs::read(server.path("kept").join(name))? == after,
            "{name} was changed"
        );
    }
    ensure!(server.switches()? == "one");
    Ok(())
}

#[test]
fn failed_restore_leaves_no_file() -> Result<()> {
    let server = server_with_backup()?;
    let to = server.path("new");
    let disk = small_disk(&to, FILL)?;
    let line = format!(
        "restore {} --to {}",
        server.path("kept").display(),
        to.display()
    );
    let said = Cli::new()
        .within(&disk.enter())
        .expect(&line, 1, "No space left on device")?;
    ensure!(said.contains(utf8(&to)?), "{said}");
    check_only_locks(&disk, &to)
}

#[test]
fn full_disk_fails_start_of_cluster_node() -> Result<()> {
    let (disk, mut program) = full(Node::new()?.single_member()?.set("TS_NAME", "one"), "db")?;
    let advice = format!(
        "free space in {} and start again",
        program.path("db").display()
    );
    fails_with(&mut program, &["No space left", &advice])?;
    // One database's failure ends the process, possibly while the other one still has its temporary file.
    let is_temporary = |name: &String| name.ends_with(".db.tmp");
    let mut left = names(&disk, &program.path("db"))?;
    left.retain(|name| !name.ends_with(".~lock~"));
    ensure!(left.iter().all(is_temporary), "{left:?}");
    fs::remove_file(disk.path(program.path("db/other")))?;
    program.start()?;
    program.wait("the switch", |program| {
        Ok(program
            .switches()
            .is_ok_and(|names| names == "one")
            .then_some(()))
    })?;
    program.wait("no temporary file", |program| {
        let left = names(&disk, &program.path("db"))?;
        Ok((!left.iter().any(is_temporary)).then_some(()))
    })
}

#[test]
fn full_disk_is_logged_once_until_it_recovers() -> Result<()> {
    // The view replaces its files at times of its own, which takes and frees space. The directories prevent these
    // writes, so that only the test decides when the disk is full.
    let setup = "head -c 40k /dev/zero >other; mkdir ovn_ic_zones.json.new ovn_ic_events.jsonl.new";
    let program = Node::new()?;
    let disk = small_disk(&program.path("db"), setup)?;
    let mut program = program.within(&disk.enter());
    program.start()?;
    fails_and_recovers(&mut program, "No space left on device", |program| {
        Ok(fs::remove_file(disk.path(program.path("db/other")))?)
    })
}

#[test]
fn automatic_backup_leaves_the_free_space_to_the_databases() -> Result<()> {
    let node = Node::new()?;
    let disk = small_disk(&node.path("db"), "head -c 32k /dev/zero >other")?;
    let mut node = node.within(&disk.enter());
    node.start()?;
    let skip_minute = || node.control("sb", &["ovn-ic-db/skip-time", "61000"]);
    eventually(|| {
        skip_minute()?;
        node.cli().expect("doctor --json", 3, "its disk has only")
    })?;
    node.add_switch("blue")?;
    ensure!(names(&disk, &node.path("db/ovn_ic_backups"))?.is_empty());
    fs::remove_file(disk.path(node.path("db/other")))?;
    eventually(|| {
        skip_minute()?;
        let backups = names(&disk, &node.path("db/ovn_ic_backups"))?;
        ensure!(
            backups.iter().any(|name| name.starts_with("000001-")),
            "{backups:?}"
        );
        Ok(())
    })
}
