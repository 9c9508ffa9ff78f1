//! `ctr`, the command line of containerd, with the containerd that Docker installs.

use std::path::PathBuf;

use anyhow::{Context, Result};

use super::docker::{docker, run};
use super::sandbox::{Sandbox, containerd_socket};

/// A containerd namespace of one test, with its image and containers. When it is dropped, all of them are removed.
#[derive(Debug)]
pub struct Containerd {
    socket: PathBuf,
    namespace: String,
    image: String,
}

impl Containerd {
    /// Creates the namespace with the image under test.
    ///
    /// # Errors
    /// If containerd does not run, or does not import the image.
    pub fn with_image(sandbox: &Sandbox) -> Result<Containerd> {
        let archive = sandbox.folder().join("image.tar");
        let archive = archive.to_str().context("UTF-8")?;
        docker(&["save", "--output", archive, &sandbox.images.ours])?;
        let containerd = Containerd {
            socket: containerd_socket()?,
            namespace: sandbox.name("ns"),
            image: format!("docker.io/library/{}", sandbox.images.ours),
        };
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

    fn remove_all(&self) -> Result<()> {
        for task in self.ctr(&["tasks", "list", "--quiet"])?.lines() {
            let _ = self.ctr(&["tasks", "delete", "--force", task]);
        }
        for container in self.ctr(&["containers", "list", "--quiet"])?.lines() {
            let _ = self.ctr(&["containers", "delete", container]);
        }
        for image in self.ctr(&["images", "list", "--quiet"])?.lines() {
            let _ = self.ctr(&["images", "delete", "--sync", image]);
        }
        self.ctr(&["namespaces", "remove", &self.namespace])
            .map(drop)
    }
}

impl Drop for Containerd {
    fn drop(&mut self) {
        // A drop cannot return an error.
        let _ = self.remove_all();
    }
}
