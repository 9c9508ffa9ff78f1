//! Names, directories and a network for the containers of a test. All are removed when the test ends, and those of a
//! killed test by the next one.

use std::path::Path;

use anyhow::{Context, Result};
use tempfile::TempDir;

use super::artifacts::{Images, images};
use super::docker::{Container, docker};
use super::node::Place;
use super::owner::Owner;
use crate::wait::wait_for;

/// The containers of one test.
#[derive(Debug)]
pub struct Sandbox {
    /// The images.
    pub images: Images,
    /// Declared before the directory, so that the containers stop writing before it is removed.
    owner: Owner,
    dir: TempDir,
    network: Option<Network>,
}

#[derive(Debug)]
struct Network {
    name: String,
    /// The first three bytes of its addresses.
    subnet: String,
}

impl Sandbox {
    /// Creates a sandbox. Builds the image if needed.
    ///
    /// # Errors
    /// If Docker does not run, or the image cannot be built.
    pub fn new() -> Result<Sandbox> {
        let images = images()?;
        let dir = tempfile::Builder::new().prefix("container-").tempdir()?;
        Ok(Sandbox {
            images,
            owner: Owner::new(),
            dir,
            network: None,
        })
    }

    /// Returns the test's directory on the host.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.dir.path()
    }

    /// Returns a unique name.
    #[must_use]
    pub fn name(&self, name: &str) -> String {
        self.owner.name(name)
    }

    /// Creates the directories of node `number`, from 0, on the host.
    ///
    /// # Errors
    /// If the directories cannot be created.
    pub fn place(&self, number: usize) -> Result<Place> {
        self.place_named(&number.to_string())
    }

    /// Creates the directories of a node on the host, in a subdirectory with this name.
    ///
    /// # Errors
    /// If the directories cannot be created.
    pub fn place_named(&self, name: &str) -> Result<Place> {
        Place::make(self.dir.path().join(name))
    }

    /// Returns the label by which the containers are found and removed.
    #[must_use]
    pub fn label(&self) -> String {
        self.owner.label()
    }

    /// Returns the address of a node in the test's network. The first call creates the network.
    ///
    /// # Errors
    /// If Docker cannot create the network.
    pub fn address(&mut self, number: usize) -> Result<String> {
        let network = match &self.network {
            Some(network) => network,
            None => self.network.insert(make_network(&self.owner)?),
        };
        Ok(format!("{}.{}", network.subnet, number + 11))
    }

    /// Returns the host's address in the network. [`Sandbox::address`] creates the network.
    ///
    /// # Errors
    /// If there is no network yet.
    pub fn gateway(&self) -> Result<String> {
        let network = self.network.as_ref().context("no network yet")?;
        Ok(format!("{}.1", network.subnet))
    }

    /// Returns the network's name. [`Sandbox::address`] creates the network.
    ///
    /// # Errors
    /// If there is no network yet.
    pub fn network(&self) -> Result<&str> {
        let network = self.network.as_ref().context("no network yet")?;
        Ok(&network.name)
    }

    /// Runs `docker run --detach` with these options. `command` starts with the image.
    ///
    /// # Errors
    /// If the container does not start.
    pub fn run(&self, name: &str, options: &[&str], command: &[&str]) -> Result<Container> {
        let name = self.name(name);
        let label = self.label();
        let fixed = ["run", "--detach", "--name", &name, "--label", &label];
        // Each health check starts a process. A test that needs them overrides the interval.
        docker(&[&fixed[..], &["--health-interval=1h"], options, command].concat())?;
        Ok(Container { name })
    }

    /// Disconnects a container from the network.
    ///
    /// # Errors
    /// If the container is not connected.
    pub fn cut_off(&self, container: &Container) -> Result<()> {
        docker(&["network", "disconnect", self.network()?, &container.name]).map(drop)
    }

    /// Connects a container again after [`Sandbox::cut_off`].
    ///
    /// # Errors
    /// If the address is in use.
    pub fn bring_back(&self, container: &Container, address: &str) -> Result<()> {
        let network = self.network()?;
        docker(&[
            "network",
            "connect",
            "--ip",
            address,
            network,
            &container.name,
        ])
        .map(drop)
    }
}

/// Creates a network with a free range of addresses.
fn make_network(owner: &Owner) -> Result<Network> {
    wait_for("a free range of addresses", || {
        let subnet = format!("10.213.{}", fastrand::u8(1..255));
        let (name, label) = (owner.name("net"), owner.label());
        let range = format!("--subnet={subnet}.0/24");
        match docker(&["network", "create", "--label", &label, &range, &name]) {
            Ok(_) => Ok(Some(Network { name, subnet })),
            Err(error) if error.to_string().contains("overlap") => Ok(None),
            Err(error) => Err(error),
        }
    })
}
