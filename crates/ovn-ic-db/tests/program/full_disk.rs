//! Tests with disks that become full while the server is running, and then recover.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::{Value, json};

use test_harness::node::Node;

/// Mounts a small disk for the databases, with another file that can be deleted to free space.
const SMALL: &str = r#"
mount -t tmpfs -o size=96k none "$OVN_DBDIR" || exit 99
head -c 40k /dev/zero >"$OVN_DBDIR/other"
exec "$0" "$@"
"#;

/// Limits file sizes to 32 KiB. This is a soft limit, as root may lack the capability to raise a hard one.
const LIMITED: &str = r#"ulimit -S -f 64 && exec "$0" "$@""#;

const FAILED: &str = "write failed: ";
const WELL: &str = "the disk accepts writes again";

fn started(script: &str) -> Result<Node> {
    let program = Node::new()?;
    fs::create_dir_all(program.path("db"))?;
    let mut program = program.in_script(script)?;
    program.start()?;
    Ok(program)
}

/// Adds a switch with a large comment. Returns the error, or `None` if the transaction succeeded.
fn add(program: &Node, name: &str) -> Result<Option<Value>> {
    let operations = [
        json!("OVN_IC_Northbound"),
        json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}}),
        json!({"op": "comment", "comment": "x".repeat(5000)}),
    ];
    let results = program.client("nb")?.call("transact", json!(operations))?;
    let failure = results.as_array().and_then(|results| results.get(2));
    Ok(failure.cloned())
}

/// Adds switches until a transaction fails, and then some more. Returns the first error.
fn fill(program: &Node) -> Result<Value> {
    for number in 0..100 {
        if let Some(failure) = add(program, &format!("s{number}"))? {
            for _ in 0..3 {
                ensure!(add(program, "more")?.is_some());
            }
            return Ok(failure);
        }
    }
    anyhow::bail!("it takes all")
}

/// Counts the occurrences of `words` in the northbound log.
fn lines(program: &Node, words: &str) -> Result<usize> {
    let log = fs::read_to_string(program.path("log/ovsdb-server-ic-nb.log"))?;
    Ok(log.matches(words).count())
}

fn health(program: &Node) -> Result<(bool, String)> {
    let output = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"))
        .arg("health")
        .env("OVN_RUNDIR", program.path("run"))
        .output()?;
    let said = String::from_utf8(output.stdout)?;
    Ok((output.status.success(), said))
}

/// Checks that the failure and the recovery are each logged once. The recovery is detected without any client writing.
fn fails_and_recovers(
    program: &mut Node,
    answer: &str,
    mend: impl FnOnce(&Node) -> Result<()>,
) -> Result<()> {
    let failure = fill(program)?;
    ensure!(failure["error"] == "I/O error", "{failure}");
    ensure!(failure["io-error"] == answer, "{failure}");
    // Another thread writes the log files, so the line may be delayed.
    program.wait(FAILED, |program| {
        Ok((lines(program, FAILED)? > 0).then_some(()))
    })?;
    ensure!(lines(program, WELL)? == 0);
    ensure!(program.ctl("nb", &["show"])?.contains("s0"), "reads go on");
    let (well, said) = health(program)?;
    ensure!(!well && said.contains("cannot write its file"), "{said}");
    mend(program)?;
    program.wait(WELL, |program| {
        Ok((lines(program, WELL)? == 1).then_some(()))
    })?;
    let (well, said) = health(program)?;
    ensure!(well, "{said}");
    ensure!(add(program, "last")?.is_none());
    ensure!(lines(program, FAILED)? == 1 && lines(program, WELL)? == 1);
    let switches = program.ctl("nb", &["show"])?;
    ensure!(
        switches.contains("last") && !switches.contains("more"),
        "{switches}"
    );
    Ok(())
}

#[test]
fn full_disk_is_logged_once_until_it_recovers() -> Result<()> {
    let mut program = started(SMALL)?;
    fails_and_recovers(&mut program, "No space left on device", |program| {
        // The disk is only visible in the mount namespace of the process.
        let seen = PathBuf::from(format!("/proc/{}/root", program.pid().context("a pid")?));
        let other = program.path("db/other");
        fs::remove_file(seen.join(other.strip_prefix("/")?))?;
        Ok(())
    })
}

#[test]
fn file_size_limit_does_not_stop_the_server() -> Result<()> {
    let mut program = started(LIMITED)?;
    fails_and_recovers(&mut program, "File too large", |program| {
        let pid = fs::read_to_string(program.path("run/ovn_ic_nb_db.pid"))?;
        let unlimited = Rlimit {
            current: None,
            maximum: None,
        };
        prlimit(
            Pid::from_raw(pid.trim().parse()?),
            Resource::Fsize,
            unlimited,
        )?;
        Ok(())
    })
}
