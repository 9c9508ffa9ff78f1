//! The container that ovn-ic-db replaces: Debian 12's `ovn-ctl` and `ovsdb-server`, with the same directories.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};

use super::docker::Container;
use super::node::Place;
use super::sandbox::Sandbox;
use crate::process::output_of;
use crate::repository;

/// Returns the image that stands in for Kube-OVN's. Also writes its name to the sandbox, for the manual's stand-in for
/// `docker`.
fn image(sandbox: &Sandbox) -> Result<String> {
    let script = repository().join("tests/kit/setup/make-old-image.sh");
    let name = output_of(&mut Command::new(script))?.trim().to_owned();
    fs::write(sandbox.folder().join("old-image"), &name)?;
    Ok(name)
}

/// Starts a node with `ovsdb-server`. `cluster` has its number and the addresses of all nodes, or is `None` for a
/// standalone node. `further` are options of `docker run`, such as the network.
///
/// # Errors
/// If the container does not start.
pub fn start(
    sandbox: &Sandbox,
    name: &str,
    place: &Place,
    cluster: Option<(usize, &[String])>,
    further: &[&str],
) -> Result<Container> {
    let volumes = place.volumes();
    let mut options: Vec<&str> = volumes.iter().map(String::as_str).collect();
    options.extend(further);
    let variables = cluster.map_or_else(Vec::new, |(number, all)| variables(number, all));
    options.extend(variables.iter().flat_map(|one| ["--env", one]));
    sandbox.run(
        name,
        &options,
        &[&image(sandbox)?, "bash", "start-ic-db.sh"],
    )
}

/// Returns the variables that Kube-OVN's guide sets. The script in Kube-OVN's image derives the options of `ovn-ctl`
/// from them.
#[must_use]
pub fn variables(number: usize, addresses: &[String]) -> Vec<String> {
    let mut variables = vec![
        format!("LOCAL_IP={}", addresses[number]),
        format!("NODE_IPS={}", addresses.join(",")),
    ];
    if number > 0 {
        variables.push(format!("LEADER_IP={}", addresses[0]));
    }
    variables
}

/// Waits until a node serves both databases, and `ovn-ctl` has finished converting and initializing them.
///
/// # Errors
/// If that takes too long.
pub fn wait_until_served(container: &Container, place: &Place) -> Result<()> {
    let connected = place.wait_until_connected();
    connected.with_context(|| container.logs().unwrap_or_default())?;
    let line = "test -e /dev/shm/started && ovn-ic-nbctl --no-leader-only show && ovn-ic-sbctl --no-leader-only show";
    container.wait_for(&["sh", "-c", line]).map(drop)
}
