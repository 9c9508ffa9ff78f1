//! Three nodes with their own addresses, configured with the variables of Kube-OVN's guide. The variables differ
//! between its versions.

use anyhow::{Context, Result};

use super::docker::{Container, privileged};
use super::node::Place;
use super::sandbox::Sandbox;
use crate::world::interconnect::Side;

/// Returns a node's variables from its number and the addresses of all nodes.
pub type Variables = fn(usize, &[String]) -> Vec<String>;

/// Three nodes, started as in Kube-OVN's guide.
#[derive(Debug)]
pub struct Nodes {
    /// The sandbox of the containers.
    pub sandbox: Sandbox,
    /// The address of each node.
    pub addresses: Vec<String>,
    /// The directories of each node.
    pub places: Vec<Place>,
    /// The container of each node.
    pub containers: Vec<Container>,
    variables: Variables,
}

impl Nodes {
    /// Starts the nodes, and waits until all are members.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn new(variables: Variables) -> Result<Nodes> {
        let mut sandbox = Sandbox::new()?;
        let addresses = (0..3).map(|number| sandbox.address(number));
        let addresses: Vec<String> = addresses.collect::<Result<_>>()?;
        let places = (0..3).map(|number| sandbox.place(number));
        let places = places.collect::<Result<_>>()?;
        let mut nodes = Nodes {
            sandbox,
            addresses,
            places,
            containers: Vec::new(),
            variables,
        };
        for number in 0..3 {
            let image = nodes.sandbox.images.ours.clone();
            let container = nodes.start(number, &image, "first")?;
            nodes.containers.push(container);
        }
        nodes.wait_until_whole()?;
        Ok(nodes)
    }

    /// Starts a container for a node, with the node's directories.
    ///
    /// # Errors
    /// If the container does not start.
    pub fn start(&self, number: usize, image: &str, round: &str) -> Result<Container> {
        let volumes = self.places[number].volumes();
        let mut options = vec!["--network", self.sandbox.network()?];
        options.extend(["--ip", &self.addresses[number]]);
        options.extend(privileged()?);
        options.extend(volumes.iter().map(String::as_str));
        let variables = (self.variables)(number, &self.addresses);
        for variable in &variables {
            options.extend(["--env", variable]);
        }
        let name = format!("{round}-{number}");
        let command = [image, "bash", "start-ic-db.sh"];
        self.sandbox.run(&name, &options, &command)
    }

    /// Waits until all nodes are healthy and have three servers in their configuration.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_until_whole(&self) -> Result<()> {
        for (place, container) in self.places.iter().zip(&self.containers) {
            let joined = place
                .wait_for_members(3)
                .and_then(|()| place.wait_until_connected());
            joined.with_context(|| container.logs().unwrap_or_default())?;
            let probes = "ovn-ic-db health && bash /kube-ovn/ovn-ic-healthcheck.sh";
            container.wait_for(&["sh", "-c", probes])?;
        }
        Ok(())
    }

    /// Returns the value of `--db` for clients: the addresses of all nodes with commas.
    #[must_use]
    pub fn remotes(&self, side: Side) -> String {
        let port = match side {
            Side::Northbound => 6645,
            Side::Southbound => 6646,
        };
        let all = self.addresses.iter();
        let all: Vec<String> = all
            .map(|address| format!("tcp:[{address}]:{port}"))
            .collect();
        all.join(",")
    }
}
