//! Debian's `ovn-ctl` with `--ovn-user`, for ovn-ic-db and for `ovsdb-server`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::Result;
use test_harness::programs::Program;

use crate::namespaces::daemons::ovn_ctl::{Sandbox, compare};

/// Runs the servers and their files as another user. Only the monitor process keeps its user.
fn run_as_other_user(program: Program) -> Result<String> {
    let sandbox = Sandbox::new(program)?;
    fs::set_permissions(sandbox.path(""), fs::Permissions::from_mode(0o755))?;
    let user = "--ovn-user=nobody:nogroup";
    let mut output = sandbox.run(&[user, "start_ic_ovsdb"])?;
    output += &sandbox
        .run(&["status_ic_sb"])?
        .replace("OVN_IC_Southbound", "active");
    let status = sandbox.process_file("ovn_ic_sb_db", "status")?;
    for name in ["Uid:", "Gid:"] {
        let line = status.lines().find(|line| line.starts_with(name));
        output += &format!("{}\n", line.unwrap_or_default());
    }
    let sbctl = sandbox.ctl("ovn-ic-sbctl", "ovn_ic_sb_db")?;
    sbctl.run("create Availability_Zone name=az1")?;
    output += &sbctl.run("show")?;
    output += &sandbox.run(&[user, "stop_ic_ovsdb"])?;
    Ok(output)
}

#[test]
fn ovn_ctl_runs_servers_as_other_user() -> Result<()> {
    compare(run_as_other_user)
}
