//! Tests with files and directories of another user, as after a container's user was changed from root to another one.
//! The start fails with advice and changes nothing.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use test_harness::cli::says;
use test_harness::keys::{create_pki, with_tls};
use test_harness::node::Node;
use test_harness::text::utf8;

/// The user of the container image.
const NOBODY: u32 = 65534;

/// The path, owner, mode and contents of a file. The contents are `None` unless it is a regular file.
type Shape = (PathBuf, u32, u32, Option<Vec<u8>>);

/// Returns all files in the database and run directories.
fn shape(program: &Node) -> Result<Vec<Shape>> {
    let mut all = Vec::new();
    for directory in ["db", "run"] {
        for entry in fs::read_dir(program.path(directory))? {
            let path = entry?.path();
            let found = fs::symlink_metadata(&path)?;
            let contents = found.is_file().then(|| fs::read(&path)).transpose()?;
            all.push((path, found.uid(), found.mode(), contents));
        }
    }
    all.sort();
    Ok(all)
}

fn give(path: &Path) -> Result<()> {
    Ok(chown(path, Some(NOBODY), Some(NOBODY))?)
}

/// Changes the owner of a directory and its files to the image's user.
fn give_all(directory: &Path) -> Result<()> {
    give(directory)?;
    for entry in fs::read_dir(directory)? {
        give(&entry?.path())?;
    }
    Ok(())
}

/// Checks that the start fails with an error that contains `words`, and changes nothing.
fn refuses(program: &mut Node, words: &[&str]) -> Result<()> {
    let before = shape(program)?;
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{status}: {said}");
    for word in words {
        ensure!(said.contains(word), "{word}: {said}");
    }
    ensure!(shape(program)? == before, "something was changed: {said}");
    Ok(())
}

/// Returns a program of the image's user, with a database that root has created. Only the directories have the right
/// owner.
fn of_root() -> Result<Node> {
    let mut program = Node::started()?;
    program.add_switch("kept")?;
    program.stop()?;
    for directory in ["db", "run", "log"] {
        give(&program.path(directory))?;
    }
    program.with_user(NOBODY)
}

/// Returns a program of root that has not started yet, with empty directories of the image's user.
fn with_foreign_directories(directories: &[&str]) -> Result<Node> {
    let program = Node::new()?;
    for directory in directories {
        fs::create_dir_all(program.path(directory))?;
        give(&program.path(directory))?;
    }
    Ok(program)
}

#[test]
fn database_files_of_root_fail_start_with_advice() -> Result<()> {
    let mut program = of_root()?;
    let database = program.database("nb")?;
    let lock = program.path("db/.ovn_ic_nb_db.db.~lock~");
    let chown = format!("`chown -R 65534:65534 {}`", program.path("db").display());
    let words = [
        &lock.display().to_string(),
        "belongs to user 0 (root)",
        "this server runs as user 65534",
        &chown,
    ];
    refuses(&mut program, &words)?;

    // After the lock file is given to the user, the error is about the database.
    give(&lock)?;
    let words = [
        &database.display().to_string(),
        words[1],
        words[2],
        words[3],
    ];
    refuses(&mut program, &words)?;

    // A file with the right owner and the wrong mode.
    give_all(&program.path("db"))?;
    let mode = |mode| fs::set_permissions(&database, fs::Permissions::from_mode(mode));
    mode(0o200)?;
    let words = [
        "belongs to this user (65534), but its mode 0200 denies access",
        "`chmod u+rwX",
    ];
    refuses(&mut program, &words)?;

    // The server starts after following the advice.
    mode(0o600)?;
    program.start()?;
    ensure!(program.switches()?.contains("kept"));
    // The log file still belongs to root, which is only a warning.
    program.wait_for_output("the log file cannot be opened")?;
    program.stop()
}

#[test]
fn directory_that_cannot_be_synced_is_a_finding() -> Result<()> {
    const FINDING: &str = "cannot be synced";
    let mut program = of_root()?;
    let directory = program.path("db");
    give_all(&directory)?;
    program.start()?;
    // A directory is opened for reading to be synced, as after a compaction.
    fs::set_permissions(&directory, fs::Permissions::from_mode(0o300))?;
    program.control("nb", &["ovsdb-server/compact"])?;
    program.cli().wait_shown("doctor", FINDING)?;
    program.cli().wait("health", 0, "healthy")?;
    program.stop()?;

    fs::set_permissions(&directory, fs::Permissions::from_mode(0o700))?;
    program.start()?;
    let said = program.cli().wait("doctor", 0, "")?;
    ensure!(!said.contains(FINDING), "{said}");
    program.stop()
}

#[test]
fn run_files_of_root_fail_start_with_advice() -> Result<()> {
    let mut program = Node::started()?;
    program.add_switch("kept")?;
    program.signal(Signal::KILL)?;
    program.end()?;
    for directory in ["db", "log"] {
        give_all(&program.path(directory))?;
    }
    let run = program.path("run");
    give(&run)?;
    let mut program = program.with_user(NOBODY)?;
    let chown = format!("`chown -R 65534:65534 {}`", run.display());
    let of_root = "belongs to user 0 (root)";
    let pid = run.join("ovn_ic_nb_db.pid").display().to_string();
    refuses(&mut program, &[&pid, of_root, &chown])?;
    fs::remove_file(pid)?;
    let socket = format!("punix:{}: ", run.join("ovn_ic_nb_db.ctl").display());
    refuses(&mut program, &[&socket, of_root, &chown])?;
    give_all(&run)?;
    program.start()?;
    ensure!(program.switches()?.contains("kept"));
    program.stop()
}

#[test]
fn directories_of_another_user_fail_start_with_advice() -> Result<()> {
    let mut program = of_root()?;
    for (directory, variable) in [
        ("db", "OVN_DBDIR"),
        ("run", "OVN_RUNDIR"),
        ("log", "OVN_LOGDIR"),
    ] {
        let path = program.path(directory);
        chown(&path, Some(0), Some(0))?;
        // First without any access, then with read access only.
        for mode in [0o700, 0o755] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode))?;
            let path = path.display().to_string();
            let words = [
                &path,
                "Permission denied",
                "make it writable for this user",
                variable,
            ];
            refuses(&mut program, &words)?;
        }
        give(&path)?;
    }
    Ok(())
}

#[test]
fn unreadable_key_fails_start_with_advice() -> Result<()> {
    let keys = tempfile::tempdir()?;
    fs::set_permissions(keys.path(), fs::Permissions::from_mode(0o755))?;
    let directory = keys.path().join("pki");
    create_pki(&directory)?;
    let mut program = with_tls(Node::new()?, &directory).with_user(NOBODY)?;
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{said}");
    for words in [
        &format!(
            "{}: the private key cannot be read: Permission denied",
            directory.join("key").display()
        ),
        "readable for this user",
        "--private-key, --certificate and --ca-cert name the files",
    ] {
        ensure!(said.contains(words), "{words}: {said}");
    }
    ensure!(!program.path("db").exists() && !program.path("run").exists());
    Ok(())
}

/// Root creates files for the user of the server.
#[test]
fn new_files_get_the_owner_of_their_directory() -> Result<()> {
    let program = Node::started()?;
    let (run, copies) = (program.path("run"), program.path("copies"));
    let (run, directory) = (utf8(&run)?, utf8(&copies)?);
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
    says(&["restore", "--to", utf8(&to)?, directory])?;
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

#[test]
fn server_that_runs_as_root_leaves_no_file_to_root() -> Result<()> {
    let mut program = with_foreign_directories(&["db", "run"])?;
    // With the set-group-ID bit, new files do not have root's group.
    fs::set_permissions(program.path("db"), fs::Permissions::from_mode(0o2775))?;
    program.start()?;
    program.add_switch("kept")?;
    for name in ["run/ovn_ic_nb_db.sock", "run/ovn_ic_nb_db.pid"] {
        ensure!(fs::metadata(program.path(name))?.uid() == NOBODY, "{name}");
    }
    program.stop()?;
    for (path, owner, ..) in shape(&program)? {
        ensure!(owner == NOBODY, "{}", path.display());
    }
    Ok(())
}

/// The owner of a directory can rename root's files in it.
#[test]
fn files_of_root_that_have_contents_are_not_given_away() -> Result<()> {
    let mut program = with_foreign_directories(&["db", "run", "log", "copies"])?;
    let private = [
        "db/.ovn_ic_nb_db.db.~lock~",
        "copies/.ovn_ic_nb_db.db.~lock~",
        "log/ovsdb-server-ic-nb.log",
    ];
    for name in private.into_iter().chain(["run/ovn_ic_nb_db.pid.tmp"]) {
        fs::write(program.path(name), "private\n")?;
    }
    program.start()?;
    program.cli().expect("backup copies", 0, "")?;
    for name in private.into_iter().chain(["run/ovn_ic_nb_db.pid"]) {
        ensure!(fs::metadata(program.path(name))?.uid() == 0, "{name}");
        let new = name.replace("nb", "sb");
        ensure!(fs::metadata(program.path(&new))?.uid() == NOBODY, "{new}");
    }
    program.stop()
}

/// The owner of a directory can put a link in the place of a file. An empty file of root may be one that root runs.
#[test]
fn empty_files_behind_links_or_of_other_users_are_not_given_away() -> Result<()> {
    let mut program = with_foreign_directories(&["db", "log"])?;
    let kept = [
        ("behind-symbolic-link", 0),
        ("behind-hard-link", 0),
        ("db/.ovn_ic_nb_db.db.~lock~", 7),
    ]
    .map(|(name, owner)| (program.path(name), owner));
    for (path, owner) in &kept {
        fs::write(path, "")?;
        chown(path, Some(*owner), None)?;
    }
    symlink(&kept[0].0, program.path("log/ovsdb-server-ic-nb.log"))?;
    fs::hard_link(&kept[1].0, program.path("log/ovsdb-server-ic-sb.log"))?;
    program.start()?;
    program.stop()?;
    for (path, owner) in &kept {
        ensure!(fs::metadata(path)?.uid() == *owner, "{}", path.display());
    }
    let logged = |number: usize| fs::metadata(&kept[number].0).is_ok_and(|it| it.len() > 0);
    ensure!(logged(0) && logged(1), "the server has followed both links");
    Ok(())
}

#[test]
fn backup_succeeds_where_chown_is_refused() -> Result<()> {
    let program = Node::started()?;
    fs::create_dir(program.path("copies"))?;
    give(&program.path("copies"))?;
    let without_chown = ["setpriv", "--bounding-set=-chown", "--inh-caps=-chown"].map(Into::into);
    program
        .cli()
        .within(&without_chown)
        .expect("backup copies/today", 0, "")?;
    let copy = fs::metadata(program.path("copies/today/ovn_ic_nb_db.db"))?;
    ensure!(copy.uid() == 0 && copy.len() > 0);
    Ok(())
}
