//! Tests with full and read-only disks, at the server's start and for backups.

use std::fs;

use anyhow::{Result, ensure};

use test_harness::node::Node;

/// Mounts a small full disk at `$PLACE` and runs the program. Then copies the remaining files to `after`.
const FULL: &str = r#"
mount -t tmpfs -o "size=64k,$OPTIONS" none "$PLACE" || exit 99
cp -a kept/. "$PLACE/" || exit 98
head -c 1M /dev/zero >"$PLACE/other" 2>/dev/null
"$0" "$@"
status=$?
ls -A "$PLACE" >left
rm "$PLACE/other"
cp -a "$PLACE/." after/
exit $status
"#;

/// Mounts `$PLACE` read-only and runs the program.
const READ_ONLY: &str = r#"
mount --bind "$PLACE" "$PLACE" && mount -o remount,bind,ro "$PLACE" || exit 99
"$0" "$@"
"#;

/// Makes the program run with a full disk at `place`, which initially has the files of `kept`.
fn full(program: Node, place: &str) -> Result<Node> {
    for directory in ["kept", "after", place] {
        fs::create_dir_all(program.path(directory))?;
    }
    let path = program.path(place).display().to_string();
    program
        .set("PLACE", &path)
        .set("OPTIONS", "mode=755")
        .in_script(FULL)
}

/// Returns the sorted names of the files in a directory.
fn names(program: &Node, directory: &str) -> Result<Vec<String>> {
    let entries = fs::read_dir(program.path(directory))?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<String> = names.collect::<Result<_>>()?;
    names.sort();
    Ok(names)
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
    let mut program = full(Node::new()?, "db")?;
    let advice = format!(
        "; free space in {} and start again",
        program.path("db").display()
    );
    fails_with(&mut program, &["No space left on device", &advice])?;
    let left = names(&program, "after")?;
    ensure!(
        left.iter().all(|name| name.ends_with(".~lock~")),
        "{left:?}"
    );
    ensure!(program.run_files()?.is_empty());
    Ok(())
}

#[test]
fn full_run_directory_fails_start() -> Result<()> {
    let mut program = full(Node::new()?, "run")?;
    let advice = format!(
        "; free space in {} and start again",
        program.path("run").display()
    );
    fails_with(&mut program, &["No space left on device", &advice])?;
    ensure!(names(&program, "after")?.is_empty());
    ensure!(names(&program, "db")?.is_empty());
    Ok(())
}

#[test]
fn read_only_directory_fails_start() -> Result<()> {
    let mut made = Node::new()?;
    made.start()?;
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
        let mut program = program.set("PLACE", &path).in_script(READ_ONLY)?;
        fails_with(&mut program, &["Read-only file system", &path, variable])?;
        ensure!(made.run_files()?.is_empty());
    }
    for (db, before) in ["nb", "sb"].into_iter().zip(before) {
        ensure!(fs::read(made.database(db)?)? == before?, "{db}");
    }
    Ok(())
}

/// Starts a server. Also returns the directory of its sockets.
fn server() -> Result<(Node, String)> {
    let mut server = Node::new()?;
    server.start()?;
    server.ctl("nb", &["ts-add", "one"])?;
    let run = server.path("run").display().to_string();
    Ok((server, run))
}

#[test]
fn failed_backup_keeps_old_backups() -> Result<()> {
    let (server, run) = server()?;
    let run = format!("--run-dir={run}");
    let program = Node::new()?;
    let [kept, copies] = ["kept", "copies"].map(|name| program.path(name));
    let [into_kept, into_copies] = [&kept, &copies].map(|path| path.display().to_string());

    // Without existing backups.
    let arguments = ["backup", "--overwrite", &run, &into_copies];
    let mut program = full(program.arguments(&arguments), "copies")?;
    fails_with(
        &mut program,
        &["No space left on device", "nothing was written"],
    )?;
    let left = names(&program, "after")?;
    ensure!(
        left.iter().all(|name| name.ends_with(".~lock~")),
        "{left:?}"
    );

    // With existing backups.
    let mut other = Node::new()?.arguments(&["backup", &run, &into_kept]);
    let (status, said) = other.run_to_end()?;
    ensure!(status == 0, "{said}");
    fails_with(
        &mut program,
        &["No space left on device", "nothing was written"],
    )?;
    for db in ["nb", "sb"] {
        let name = format!("ovn_ic_{db}_db.db");
        let same = fs::read(kept.join(&name))? == fs::read(program.path("after").join(&name))?;
        ensure!(same, "{name} was changed");
    }
    ensure!(server.ctl("nb", &["show"])?.contains("one"));
    Ok(())
}

#[test]
fn failed_restore_leaves_no_file() -> Result<()> {
    let (_server, run) = server()?;
    let copies = tempfile::tempdir()?;
    let copies = copies.path().join("copies").display().to_string();
    let run = format!("--run-dir={run}");
    let (status, said) = Node::new()?
        .arguments(&["backup", &run, &copies])
        .run_to_end()?;
    ensure!(status == 0, "{said}");
    let program = Node::new()?;
    let to = program.path("db").display().to_string();
    let mut program = full(program.arguments(&["restore", &copies, "--to", &to]), "db")?;
    fails_with(&mut program, &["No space left on device", &to])?;
    let left = names(&program, "after")?;
    ensure!(
        left.iter().all(|name| name.ends_with(".~lock~")),
        "{left:?}"
    );
    Ok(())
}
