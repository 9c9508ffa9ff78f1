//! The commands that findings print for the nodes must work with the tools of the image, which are those of OVN 25.03.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use test_harness::programs::{require, tool};
use test_harness::repository;
use test_harness::world::standalone::Standalone;
use test_harness::world::{Interconnect, Side, newer_ovn};

const TOOLS: [&str; 3] = ["ovn-ic-nbctl ", "ovn-ic-sbctl ", "ovsdb-client "];

/// Adds the commands with one of [`TOOLS`] that the recorded outputs below a directory show without a host.
fn collect(directory: &Path, commands: &mut BTreeSet<String>) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, commands)?;
        } else if path.extension().is_some_and(|it| it == "txt") {
            let text = String::from_utf8_lossy(&fs::read(path)?).into_owned();
            let lines = text.lines().filter_map(|it| Some(it.split_once(" $ ")?.1));
            let lines = lines.filter(|line| TOOLS.iter().any(|it| line.contains(it)));
            commands.extend(lines.map(str::to_owned));
        }
    }
    Ok(())
}

#[test]
fn tools_of_the_image_know_each_command() -> Result<()> {
    let mut commands = BTreeSet::new();
    collect(&repository().join("crates"), &mut commands)?;
    let server = Standalone::start()?;
    let socket = server.socket(Side::Northbound);
    let folders = [
        newer_ovn::path("ovn-ic-nbctl")?,
        require("ovsdb-client", "openvswitch-common")?,
        require("xargs", "findutils")?,
    ];
    let path = std::env::join_paths(folders.iter().filter_map(|it| it.parent()))?;
    for line in &commands {
        let output = Command::new(require("bash", "bash")?)
            .args(["-o", "pipefail", "-c", line])
            .env("PATH", &path)
            .env("OVN_RUNDIR", socket.parent().context("no directory")?)
            .output()?;
        // The rows that a command names are those of another test.
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success() || errors.contains("no row"),
            "{line}\n{errors}"
        );
    }
    let remote = format!("unix:{}", socket.display());
    let routers = tool("ovsdb-client", ["dump", &remote, "Transit_Router", "name"])?;
    ensure!(routers.lines().any(|it| it.trim() == "tr"), "{routers}");
    Ok(())
}
