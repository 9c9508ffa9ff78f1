//! Names, directories and a network for the containers of a test. All are removed when the test ends, and those of a
//! killed test by the next one.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;

use super::docker::{Container, docker};
use super::image::{Images, images};
use super::node::Place;

/// The label of all containers, networks and volumes of tests. Its value is the process ID of the test.
pub(super) const LABEL: &str = "ovn-ic-db-test";

/// The containers of one test.
#[derive(Debug)]
pub struct Sandbox {
    /// The images.
    pub images: Images,
    prefix: String,
    dir: TempDir,
    network: Option<Network>,
    _guard: MutexGuard<'static, ()>,
}

#[derive(Debug)]
struct Network {
    name: String,
    /// The first three bytes of its addresses.
    subnet: String,
}

impl Sandbox {
    /// Creates a sandbox. Builds the image if needed, and removes the remains of killed tests.
    ///
    /// Only one sandbox exists at a time in a process, as some tests use fixed ports of the machine.
    ///
    /// # Errors
    /// If Docker does not run, or the image cannot be built.
    pub fn new() -> Result<Sandbox> {
        static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
        let guard = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
        let images = images()?;
        remove_of_processes(|process| !Path::new("/proc").join(process).exists());
        let dir = tempfile::Builder::new().prefix("container-").tempdir()?;
        Ok(Sandbox {
            images,
            prefix: format!("ovn-ic-db-test-{:08x}", fastrand::u32(..)),
            dir,
            network: None,
            _guard: guard,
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
        format!("{}-{name}", self.prefix)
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
        format!("{LABEL}={}", std::process::id())
    }

    /// Returns the address of a node in the test's network. The first call creates the network.
    ///
    /// # Errors
    /// If Docker cannot create the network.
    pub fn address(&mut self, number: usize) -> Result<String> {
        let network = match &self.network {
            Some(network) => network,
            None => self.network.insert(make_network(&self.prefix)?),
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
        docker(&[&fixed[..], options, command].concat())?;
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

impl Drop for Sandbox {
    fn drop(&mut self) {
        let own = std::process::id().to_string();
        remove_of_processes(|process| process == own);
    }
}

/// Removes the containers, networks and volumes of the processes for which `of` returns true.
fn remove_of_processes(of: impl Fn(&str) -> bool) {
    let filter = format!("label={LABEL}");
    let format = format!("{{{{.ID}}}} {{{{.Label \"{LABEL}\"}}}}");
    let by_name = format.replace("ID", "Name");
    for (list, remove) in [
        (
            &["ps", "--all", "--filter", &filter, "--format", &format][..],
            &["rm", "--force", "--volumes"][..],
        ),
        (
            &["network", "ls", "--filter", &filter, "--format", &format],
            &["network", "rm"],
        ),
        (
            &["volume", "ls", "--filter", &filter, "--format", &by_name],
            &["volume", "rm"],
        ),
    ] {
        let listed = docker(list).unwrap_or_default();
        for line in listed.lines() {
            if let Some((id, process)) = line.split_once(' ')
                && of(process)
            {
                // Another process may have removed it already.
                let _ = docker(&[remove, &[id]].concat());
            }
        }
    }
}

/// Creates a network with a free range of addresses.
fn make_network(prefix: &str) -> Result<Network> {
    let mut last = None;
    for _ in 0..20 {
        let subnet = format!("10.213.{}", fastrand::u8(1..255));
        let name = format!("{prefix}-net");
        let label = format!("{LABEL}={}", std::process::id());
        let range = format!("{subnet}.0/24");
        let made = docker(&[
            "network", "create", "--label", &label, "--subnet", &range, &name,
        ]);
        match made {
            Ok(_) => return Ok(Network { name, subnet }),
            Err(error) => last = Some(error),
        }
    }
    match last {
        Some(error) => Err(error.context("no free addresses")),
        None => bail!("no free addresses"),
    }
}

/// Returns the socket of the containerd that Docker installs.
///
/// # Errors
/// If neither of the two possible sockets exists.
pub fn containerd_socket() -> Result<PathBuf> {
    let paths = [
        "/run/containerd/containerd.sock",
        "/var/run/docker/containerd/containerd.sock",
    ];
    let found = paths.iter().map(PathBuf::from).find(|path| path.exists());
    ensure!(
        found.is_some(),
        "no containerd socket: none of {paths:?} exists"
    );
    found.context("containerd")
}
