//! Tests that the program reaps orphaned processes if it is the first process of a container.

use std::fs;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use test_harness::namespace::{Isolation, Namespace};
use test_harness::node::Node;
use test_harness::programs::{Program, executable};
use test_harness::wait::wait_for;

/// Returns the PIDs and names of a process's children.
fn children(parent: u32) -> Result<Vec<(u32, String)>> {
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
        if rest.split(' ').nth(1).context("a parent")? == parent.to_string() {
            found.push((pid, name.to_owned()));
        }
    }
    Ok(found)
}

#[test]
fn orphaned_processes_are_reaped() -> Result<()> {
    let mut program = Node::new()?;
    let (ours, directory) = (executable(Program::OvnIcDb)?, program.path(""));
    // The server must replace the first process of the namespace, so `Node` cannot start it. A subshell takes over that
    // process's job of ending the namespace with the test.
    let setup = format!(
        r#"echo $pid; cd '{}'; exec >output 2>&1
        (read -r _ || while kill $$; do sleep 1; done) <&0 &
        exec env -i OVN_DBDIR=db OVN_RUNDIR=run OVN_LOGDIR=log '{}' run --listen=127.0.0.1 --nb-port=0 --sb-port=0"#,
        directory.display(),
        ours.display()
    );
    let container = Namespace::create(&[Isolation::Processes], &setup)?;
    program.wait_for_databases()?;
    // This is like a shell in `docker exec` that ends before its children.
    container.run(&["sh", "-c", "exec 2>&-; sleep 3600 & sleep 3600 &"], "")?;
    let orphans = || -> Result<Vec<u32>> {
        let all = children(container.pid())?.into_iter();
        Ok(all
            .filter_map(|(pid, name)| (name == "sleep").then_some(pid))
            .collect())
    };
    for pid in wait_for("two adopted orphans", || {
        Ok(Some(orphans()?).filter(|all| all.len() == 2))
    })? {
        kill_process(
            Pid::from_raw(pid.try_into()?).context("a process")?,
            Signal::KILL,
        )?;
    }
    wait_for("no zombies", || Ok(orphans()?.is_empty().then_some(())))?;
    program.switches().map(drop)
}
