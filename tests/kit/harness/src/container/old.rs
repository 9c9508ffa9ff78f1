//! The container that ovn-ic-db replaces: Debian 12's `ovn-ctl` and `ovsdb-server`, with the same directories.

use std::fs;

use anyhow::{Context, Result};

use super::artifacts::base_image;
use super::docker::Container;
use super::node::Place;
use super::sandbox::Sandbox;

/// Returns the last options of `docker run` and the image, which together stand in for Kube-OVN's image. Also writes
/// them to the sandbox, for the manual's stand-in for `docker`.
fn image(sandbox: &Sandbox) -> Result<[String; 3]> {
    let script = sandbox.folder().join("old.sh");
    // Other containers may be running the script.
    if !script.exists() {
        fs::write(&script, include_str!("old.sh"))?;
    }
    let words = [
        format!("--volume={}:/start-ic-db.sh:ro", script.display()),
        // The default directory for databases of Debian's package differs from that of Kube-OVN's image.
        "--env=OVN_DBDIR=/etc/ovn".to_owned(),
        base_image("bookworm-ovn")?,
    ];
    fs::write(sandbox.folder().join("old-image"), words.join("\n"))?;
    Ok(words)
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
    let image = image(sandbox)?;
    let mut command: Vec<&str> = image.iter().map(String::as_str).collect();
    command.extend(["bash", "start-ic-db.sh"]);
    sandbox.run(name, &options, &command)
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
