//! `ctr`, the command line of containerd, with the containerd that Docker installs.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use super::docker::{docker, run};
use super::owner::is_abandoned;
use super::sandbox::Sandbox;

/// The sockets of a containerd that runs as a service, and of one that Docker has started.
const SOCKETS: [&str; 2] = [
    "/run/containerd/containerd.sock",
    "/var/run/docker/containerd/containerd.sock",
];

/// The directories in which containerd and runc leave an empty subdirectory for each namespace.
const STATE_DIRECTORIES: [&str; 5] = [
    "/run/containerd",
    "/var/lib/containerd",
    "/run/docker/containerd/daemon",
    "/var/lib/docker/containerd/daemon",
    "/sys/fs/cgroup",
];

/// A containerd namespace of one test, with its image and containers. When it is dropped, all of them are removed.
#[derive(Debug)]
pub struct Containerd {
    socket: PathBuf,
    namespace: String,
    image: String,
}

impl Containerd {
    /// Creates the namespace with the image under test, and removes the namespaces of killed tests.
    ///
    /// # Errors
    /// If containerd does not run, or does not import the image.
    pub fn with_image(sandbox: &Sandbox) -> Result<Containerd> {
        let archive = sandbox.folder().join("image.tar");
        let archive = archive.to_str().context("UTF-8")?;
        docker(&["save", "--output", archive, &sandbox.images.ours])?;
        let socket = SOCKETS.iter().map(PathBuf::from).find(|path| path.exists());
        let containerd = Containerd {
            socket: socket.with_context(|| format!("none of {SOCKETS:?} exists"))?,
            namespace: sandbox.name("ns"),
            image: format!("docker.io/library/{}", sandbox.images.ours),
        };
        let namespaces = containerd.ctr(&["namespaces", "list", "--quiet"])?;
        for namespace in namespaces.lines().filter(|name| is_abandoned(name)) {
            drop(Containerd {
                socket: containerd.socket.clone(),
                namespace: namespace.to_owned(),
                image: String::new(),
            });
        }
        containerd.ctr(&["images", "import", archive])?;
        Ok(containerd)
    }

    /// Returns the image's name in containerd.
    #[must_use]
    pub fn image(&self) -> &str {
        &self.image
    }

    /// Runs `ctr`, and returns its output.
    ///
    /// # Errors
    /// See [`run`].
    pub fn ctr(&self, arguments: &[&str]) -> Result<String> {
        let socket = self.socket.to_str().context("UTF-8")?;
        let fixed = ["--address", socket, "--namespace", &self.namespace];
        run("ctr", "containerd", &[&fixed[..], arguments].concat())
    }

    /// Removes the namespace with all that it contains.
    ///
    /// # Errors
    /// If something stays.
    pub fn remove_all(&self) -> Result<()> {
        for task in self.ctr(&["tasks", "list", "--quiet"])?.lines() {
            let _ = self.ctr(&["tasks", "delete", "--force", task]);
        }
        for container in self.ctr(&["containers", "list", "--quiet"])?.lines() {
            let _ = self.ctr(&["containers", "delete", container]);
        }
        for image in self.ctr(&["images", "list", "--quiet"])?.lines() {
            let _ = self.ctr(&["images", "delete", "--sync", image]);
        }
        self.ctr(&["namespaces", "remove", &self.namespace])?;
        for directory in STATE_DIRECTORIES {
            let entries = fs::read_dir(directory).into_iter().flatten().flatten();
            for parent in entries.map(|it| it.path()).chain([directory.into()]) {
                // Most of these do not exist.
                let _ = fs::remove_dir(parent.join(&self.namespace));
            }
        }
        Ok(())
    }
}

impl Drop for Containerd {
    fn drop(&mut self) {
        // A drop cannot return an error.
        let _ = self.remove_all();
    }
}
