//! Runs the manual's tasks on hosts with containers of the image. A test prepares the hosts, runs sections of the
//! manual, and checks the resulting data. The commands themselves are only in docs/user.

mod disasters;
mod everyday;
mod moves;
mod playbook;
pub mod services;
mod single_node;
mod tls;

use std::fs;

use anyhow::{Result, ensure};
use test_harness::manual::Site;
use test_harness::wait::eventually;

/// Prepares host A as the manual says. The command is the same for the others, so they get links to A's files.
pub fn prepared_hosts() -> Result<Site> {
    let site = Site::new()?;
    site.follow_on("A", "install.md#prepare-a-host")?;
    for file in fs::read_dir(site.place('A').path().join("sbin"))? {
        let file = file?;
        for place in site.places("BCD") {
            let link = place.path().join("sbin").join(file.file_name());
            fs::hard_link(file.path(), link)?;
        }
    }
    Ok(site)
}

fn add_switch(site: &Site, machine: char, name: &str) -> Result<()> {
    let line = format!("--may-exist ts-add {name}");
    site.container(machine).ctl("ovn-ic-nbctl", &line).map(drop)
}

/// Waits until the status of all nodes, as a machine's container prints it, has a line for which `is_wanted` is true.
fn wait_for_status_line(site: &Site, machine: char, is_wanted: fn(&str) -> bool) -> Result<()> {
    let hosts = site.hosts("ABC");
    let command = ["ovn-ic-db", "status", "--all", "--host", &hosts];
    eventually(|| {
        let status = site.container(machine).exec(&command)?;
        ensure!(status.lines().map(str::trim).any(is_wanted), "{status}");
        Ok(())
    })
}

fn three_nodes() -> Result<Site> {
    let site = prepared_hosts()?;
    site.follow("install.md#start-three-nodes")?;
    Ok(site)
}
