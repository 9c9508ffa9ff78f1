//! Tests of errors that prevent startup. A failed startup must not change the files.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use test_harness::node::{Node, clustered_database, old_database, old_schema};
use test_harness::server::create_database;

const SWITCH: &str = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"old"}}"#;

/// Checks that the start fails with an error that contains `words`, and that neither the file nor the run directory is
/// changed.
fn refuses(program: &mut Node, file: &Path, words: &[&str]) -> Result<()> {
    let before = fs::read(file)?;
    let (status, said) = program.run_to_end()?;
    assert_eq!(status, 1, "{said}");
    assert!(said.contains(&file.display().to_string()), "{said}");
    for word in words {
        assert!(said.contains(word), "{word}: {said}");
    }
    assert!(fs::read(file)? == before, "the file is touched");
    assert_eq!(program.run_files()?, Vec::<String>::new());
    // The file of the other database was not created either.
    for entry in fs::read_dir(program.path("db"))? {
        let name = entry?.file_name();
        let of_file = name.to_string_lossy().contains("ovn_ic_nb_db.db");
        assert!(of_file || name == ".ovn_ic_sb_db.db.~lock~", "{name:?}");
    }
    Ok(())
}

#[test]
fn first_start_beside_databases_with_other_names_prints_their_renaming() -> Result<()> {
    let mut program = Node::new()?;
    let usual = program.database("nb")?;
    let named = |name: &str| usual.with_file_name(name);
    old_database(&named("it's a.db"), "nb", SWITCH)?;
    clustered_database(&named("b.db"), "sb", "tcp:127.0.0.1:1")?;
    fs::copy(named("it's a.db"), named("a.db.backup1.0.0-1"))?;
    fs::write(named("text.db"), "no database")?;
    let refusal = |program: &mut Node| -> Result<String> {
        let (status, said) = program.run_to_end()?;
        assert_eq!(status, 1, "{said}");
        assert!(
            !said.contains("backup1") && !said.contains("text.db"),
            "{said}"
        );
        let mut commands = said.split('`').filter(|it| it.starts_with("mv "));
        Ok(commands.next_back().context(said.clone())?.to_owned())
    };
    let command = refusal(&mut program)?;
    assert!(
        command.contains("b.db ") && command.ends_with("ovn_ic_sb_db.db"),
        "{command}"
    );
    assert!(!usual.exists() && !program.file("sb").exists());

    fs::remove_file(named("b.db"))?;
    let command = refusal(&mut program)?;
    assert_eq!(program.cli().shell(&command)?.0, 0);
    program.start()?;
    assert!(program.switches()?.contains("old"));
    program.wait("its auxiliary file", |_| {
        Ok(named("ovn_ic_events.jsonl").exists().then_some(()))
    })?;
    program.stop()?;

    // The command overwrites nothing, and a node that has served ignores such a file.
    let served = fs::read(&usual)?;
    fs::copy(named("a.db.backup1.0.0-1"), named("it's a.db"))?;
    program.cli().shell(&command)?;
    assert!(fs::read(&usual)? == served);
    fs::remove_file(&usual)?;
    program.start()
}

#[test]
fn unusable_database_file_fails_start_with_advice() -> Result<()> {
    let mut program = Node::new()?;
    let file = program.database("nb")?;
    old_database(&file, "nb", SWITCH)?;
    let good = fs::read(&file)?;

    // Damages a byte before the last record.
    let mut damaged = good.clone();
    damaged[200] ^= 1;
    fs::write(&file, damaged)?;
    let check = format!("`ovn-ic-db check {}`", file.display());
    refuses(
        &mut program,
        &file,
        &["damaged at offset 0", &check, "rename the file"],
    )?;

    fs::write(&file, "")?;
    refuses(&mut program, &file, &["empty", "restore a backup"])?;

    fs::write(&file, "no database\n")?;
    refuses(&mut program, &file, &["not an OVSDB file", &check])?;

    fs::remove_file(&file)?;
    create_database(&file, &old_schema("sb"))?;
    refuses(
        &mut program,
        &file,
        &[
            "OVN_IC_Southbound, not OVN_IC_Northbound; replace it by the right file",
            "OVN_DBDIR",
        ],
    )?;

    // The original file still works.
    fs::write(&file, good)?;
    program.start()?;
    assert!(program.switches()?.contains("old"));
    Ok(())
}

#[test]
fn second_server_with_the_same_resources_fails_start() -> Result<()> {
    let mut first = Node::started()?;
    first.add_switch("kept")?;
    let in_directories = |db: &Node, run: &Node| -> Result<Node> {
        Ok(Node::new()?
            .set("OVN_DBDIR", &db.path("db").display().to_string())
            .set("OVN_RUNDIR", &run.path("run").display().to_string()))
    };
    let pid = first.pid().context("a process")?;

    // In the same run directory, the PID file prevents the start.
    let (status, said) = in_directories(&first, &first)?.run_to_end()?;
    assert_eq!(status, 1);
    assert!(
        said.contains(&format!(
            "already running as pid {pid}, aborting; stop that server first"
        )),
        "{said}"
    );

    // With the same database files, the lock prevents the start.
    let mut second = Node::new()?;
    second = second.set("OVN_DBDIR", &first.path("db").display().to_string());
    let (status, said) = second.run_to_end()?;
    assert_eq!(status, 1);
    assert!(
        said.contains(&format!(
            "is locked by process {pid}; stop that server first"
        )),
        "{said}"
    );
    assert_eq!(second.run_files()?, Vec::<String>::new());

    // With the same client port.
    let port = format!("--nb-port={}", first.port("nb")?);
    let mut second = Node::new()?.arguments(&["run", &port, "--sb-port=0"]);
    let (status, said) = second.run_to_end()?;
    assert_eq!(status, 1);
    assert!(said.contains("ptcp:") && said.contains("in use"), "{said}");
    for words in ["`ss -atnp sport = :", "OVN_IC_DB_NB_PORT or --nb-port"] {
        assert!(said.contains(words), "{said}");
    }
    assert_eq!(second.run_files()?, Vec::<String>::new());

    // With a Raft port that is in use.
    let taken = std::net::TcpListener::bind(("127.0.0.1", 0))?;
    let port = taken.local_addr()?.port().to_string();
    let mut second = Node::new()?
        .set("LOCAL_IP", "127.0.0.1")
        .set("NODE_IPS", "127.0.0.1")
        .set("OVN_IC_DB_SB_RAFT_PORT", &port);
    let nb = test_harness::ports::free_port()?.to_string();
    second = second.set("OVN_IC_DB_NB_RAFT_PORT", &nb);
    let (status, said) = second.run_to_end()?;
    assert_eq!(status, 1);
    for words in ["127.0.0.1", "in use", "OVN_IC_DB_SB_RAFT_PORT"] {
        assert!(said.contains(words), "{said}");
    }
    assert_eq!(second.run_files()?, Vec::<String>::new());

    // The first server is not affected.
    assert!(first.switches()?.contains("kept"));
    assert_eq!(first.run_files()?.len(), 6);
    first.stop()
}

#[test]
fn stale_run_files_are_replaced() -> Result<()> {
    let mut program = Node::started()?;
    program.signal(rustix::process::Signal::KILL)?;
    program.end()?;
    assert_eq!(program.run_files()?.len(), 6);
    program.start()?;
    program.stop()?;
    assert_eq!(program.run_files()?, Vec::<String>::new());
    Ok(())
}

#[test]
fn invalid_settings_exit_with_status_2() -> Result<()> {
    for (name, value, words) in [
        ("TS_NUM", "many", "TS_NUM=many: must be a number"),
        ("OVN_IC_DB_DURABLE", "maybe", "must be always or asked"),
        ("ENABLE_SSL", "2", "must be true or false"),
        ("OVN_IC_DB_PLAINTEXT", "refuse", "set ENABLE_SSL=true"),
        (
            "NODE_IPS",
            "10.0.0.1,10.0.0.2",
            "neither LOCAL_IP nor POD_IP",
        ),
        ("LOCAL_IP", "10.0.0.1", "needs NODE_IPS, too"),
        ("POD_IP", "10.0.0.1", "needs NODE_IPS, too"),
        ("LEADER_IP", "10.0.0.1", "needs LOCAL_IP and NODE_IPS, too"),
    ] {
        let mut program = Node::new()?.set(name, value);
        let (status, said) = program.run_to_end()?;
        assert_eq!(status, 2, "{said}");
        assert!(said.contains(words), "{said}");
        assert!(!program.path("db").exists() && !program.path("run").exists());
    }
    let nodes = "192.0.2.1,192.0.2.2,192.0.2.3";
    let mut program = Node::new()?
        .set("NODE_IPS", nodes)
        .set("LOCAL_IP", "192.0.2.1");
    let (status, said) = program.run_to_end()?;
    assert_eq!(status, 2, "{said}");
    assert!(
        said.contains("LOCAL_IP=192.0.2.1: is not an address of this machine"),
        "{said}"
    );
    assert!(!program.path("db").exists() && !program.path("run").exists());
    // 192.0.2.0/24 is reserved for documentation (RFC 5737), so no machine has such an address.
    let words = "=192.0.2.1: is not an address of this machine";
    for (name, value) in [
        ("OVN_IC_DB_LISTEN", "127.0.0.1,192.0.2.1"),
        ("OVN_IC_DB_HTTP", "192.0.2.1:6649"),
        ("POD_IP", "192.0.2.1"),
    ] {
        let mut program = Node::new()?.set(name, value);
        if name == "POD_IP" {
            program = program
                .unset("OVN_IC_DB_LISTEN")
                .set("LOCAL_IP", "127.0.0.1")
                .set("NODE_IPS", "127.0.0.1");
        }
        let (status, said) = program.run_to_end()?;
        assert_eq!(status, 2, "{said}");
        assert!(said.contains(&format!("{name}{words}")), "{said}");
        assert!(!program.path("db").exists() && !program.path("run").exists());
    }
    let (status, said) = Node::new()?.arguments(&["run", "--bogus"]).run_to_end()?;
    assert_eq!(status, 2);
    assert!(said.contains("--bogus"), "{said}");
    Ok(())
}

#[test]
fn impossible_directory_fails_start() -> Result<()> {
    // Not even root can create a directory in a file.
    let mut program = Node::new()?;
    let file = program.path("file");
    fs::write(&file, "")?;
    program = program.set("OVN_DBDIR", &file.join("db").display().to_string());
    let (status, said) = program.run_to_end()?;
    assert_eq!(status, 1);
    assert!(
        said.contains("OVN_DBDIR") && said.contains("file/db"),
        "{said}"
    );
    Ok(())
}

#[test]
fn unknown_variables_are_warnings() -> Result<()> {
    let mut program = Node::new()?
        .set("OVN_IC_DB_NB_PROT", "1")
        .set("OVN_IC_DB_CA_CERT", "/x");
    program.start()?;
    program.wait_for_output("OVN_IC_DB_NB_PROT")?;
    let said = program.wait_for_output("has no effect without ENABLE_SSL=true")?;
    let warned = |word: &str| {
        let mut lines = said.lines().filter(|line| line.contains("|WARN|"));
        lines.any(|line| line.contains(word))
    };
    assert!(
        warned("OVN_IC_DB_NB_PROT") && warned("has no effect without ENABLE_SSL=true"),
        "{said}"
    );
    Ok(())
}
