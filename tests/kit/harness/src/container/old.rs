//! The container that ovn-ic-db replaces: Debian 12's `ovn-ctl` and `ovsdb-server`, with the same directories.

use anyhow::{Context, Result};

use super::artifacts::base_image;
use super::docker::Container;
use super::node::Place;
use super::sandbox::Sandbox;

/// Starts both servers, and stops them when the container is stopped. `$@` are the options of `ovn-ctl`.
const SCRIPT: &str = "
ctl=/usr/share/ovn/scripts/ovn-ctl
trap '$ctl stop_ic_ovsdb; exit 0' TERM
$ctl --db-ic-nb-create-insecure-remote=yes --db-ic-sb-create-insecure-remote=yes \"$@\" start_ic_ovsdb
touch /dev/shm/started
sleep infinity &
wait
";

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
    // The default directory for databases of Debian's package differs from that of Kube-OVN's image.
    options.extend(["--env", "OVN_DBDIR=/etc/ovn"]);
    options.extend(further);
    let mut arguments = Vec::new();
    let variables = cluster.map_or_else(Vec::new, |(number, all)| variables(number, all));
    options.extend(variables.iter().flat_map(|one| ["--env", one]));
    if let Some((number, addresses)) = cluster {
        let all = |port: u16| {
            let all = addresses
                .iter()
                .map(|address| format!("tcp:[{address}]:{port}"));
            all.collect::<Vec<_>>().join(",")
        };
        arguments.push(format!("--ovn-ic-nb-db={}", all(6647)));
        arguments.push(format!("--ovn-ic-sb-db={}", all(6648)));
        for side in ["nb", "sb"] {
            let local = &addresses[number];
            arguments.push(format!("--db-ic-{side}-addr=[::]"));
            arguments.push(format!("--db-ic-{side}-cluster-local-addr={local}"));
            if number > 0 {
                let first = &addresses[0];
                arguments.push(format!("--db-ic-{side}-cluster-remote-addr={first}"));
            }
        }
    }
    let image = base_image("bookworm-ovn")?;
    let mut command = vec![image.as_str(), "bash", "-c", SCRIPT, "old"];
    command.extend(arguments.iter().map(String::as_str));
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
