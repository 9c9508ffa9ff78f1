//! Tests that the program reaps orphaned processes if it is the first process of a container.

use std::fs;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use test_harness::programs::require;
use test_harness::wait::wait_for;

use test_harness::node::Node;

/// Returns the PIDs, names and states of a process's children.
fn children(parent: u32) -> Result<Vec<(u32, String, char)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(pid) = name.to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        // The process may have ended in the meantime.
        let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else {
            continue;
        };
        let (name, rest) = stat.rsplit_once(") ").context("a name")?;
        let name = name.split_once('(').context("a name")?.1;
        let mut rest = rest.split(' ');
        let state = rest.next().and_then(|state| state.chars().next());
        if rest.next().context("a parent")? == parent.to_string() {
            found.push((pid, name.to_owned(), state.context("a state")?));
        }
    }
    Ok(found)
}

#[test]
fn orphaned_processes_are_reaped() -> Result<()> {
    // `in_script` starts another process, whose child is the first process of the container.
    let script = r#"exec unshare --pid --fork --kill-child "$0" "$@""#;
    let mut program = Node::new()?.in_script(script)?;
    program.start()?;
    let outer = program.pid().context("it runs")?;
    let first = first_of(outer)?;
    // This is like a shell in `docker exec` that ends before its children.
    let shell: Child = Command::new(require("nsenter", "util-linux")?)
        .args(["--target", &first.to_string(), "--pid"])
        .args(["sh", "-c", "sleep 2 & sleep 2 & exit 0"])
        .stdin(Stdio::null())
        .spawn()?;
    let ended = shell.wait_with_output()?;
    ensure!(ended.status.success(), "{ended:?}");
    wait_for("the orphans to be its own", || {
        let sleeping = children(first)?;
        let sleeping = sleeping
            .iter()
            .filter(|(_, name, state)| name == "sleep" && *state != 'Z');
        Ok((sleeping.count() == 2).then_some(()))
    })?;
    wait_for("their ends to be taken note of", || {
        Ok(children(first)?.is_empty().then_some(()))
    })?;
    program.ctl("nb", &["show"])?;
    Ok(())
}

/// Returns the last descendant of a process, which is the server.
fn first_of(outer: u32) -> Result<u32> {
    let mut pid = outer;
    loop {
        match children(pid)?.first() {
            None => return Ok(pid),
            Some((child, _, _)) => pid = *child,
        }
    }
}
