//! `docker/compose.yaml` with the names, addresses and directories of a test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::docker::{Container, docker};
use super::host_network::HostNetwork;
use super::sandbox::Sandbox;
use crate::process::output_of;
use crate::programs::require;
use crate::wait::DEADLINE;

/// One profile of the file. The sandbox removes its containers, networks and volumes.
#[derive(Debug)]
pub struct Composed {
    project: String,
    profile: String,
    /// An additional Compose file, with the sandbox's label and the stand-in for the host's network.
    overrides: PathBuf,
    environment: Vec<(String, String)>,
}

impl Composed {
    /// Prepares the profile `one`. `dirs` is the parent of the mounted directories on the host.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn one(sandbox: &Sandbox, network: &HostNetwork, dirs: &Path) -> Result<Self> {
        let one =
            json!({"restart": "no", "labels": [sandbox.label()], "network_mode": network.mode()});
        Self::new(sandbox, "one", dirs, &json!({"one": one}))
    }

    /// Prepares the profile `three`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn three(sandbox: &Sandbox) -> Result<Self> {
        let node = json!({"restart": "no", "labels": [sandbox.label()]});
        let services = json!({"node1": node, "node2": node, "node3": node});
        Self::new(sandbox, "three", sandbox.folder(), &services)
    }

    fn new(sandbox: &Sandbox, profile: &str, dirs: &Path, services: &Value) -> Result<Self> {
        // Compose 1 creates the network and the volumes for either profile. It replaces a network's whole definition.
        let labels = [sandbox.label()];
        let network = json!({"labels": labels, "ipam": {"config": [{"subnet": "${SUBNET}.0/24"}]}});
        let mut contents = json!({"services": services, "networks": {"nodes": network}});
        for node in ["node1", "node2", "node3"] {
            contents["volumes"][node] = json!({"labels": labels});
        }
        // The tests of the two profiles run side by side, so their addresses must not overlap.
        let range = if profile == "one" { 1..128 } else { 128..255 };
        let overrides = sandbox.folder().join("overrides.yaml");
        fs::write(&overrides, format!("{contents:#}"))?;
        let environment = [
            ("COMPOSE_HTTP_TIMEOUT", DEADLINE.as_secs().to_string()),
            ("IMAGE", sandbox.images.ours.clone()),
            ("FOLDERS", dirs.display().to_string()),
            ("SUBNET", format!("10.214.{}", fastrand::u8(range))),
        ];
        Ok(Self {
            project: sandbox.name(profile),
            profile: profile.to_owned(),
            overrides,
            environment: environment
                .map(|(name, value)| (name.to_owned(), value))
                .to_vec(),
        })
    }

    /// Runs `docker-compose`, and returns its output.
    ///
    /// # Errors
    /// If the program is missing or fails. The error contains its output.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let file = crate::repository().join("docker/compose.yaml");
        let mut command = Command::new(require("docker-compose", "docker-compose")?);
        command
            .args(["--project-name", &self.project, "--profile", &self.profile])
            .args(["--file".as_ref(), file.as_os_str()])
            .args(["--file".as_ref(), self.overrides.as_os_str()])
            .args(arguments)
            .envs(self.environment.iter().cloned());
        output_of(&mut command)
    }

    /// Starts all services of the profile.
    ///
    /// # Errors
    /// See [`Composed::run`].
    pub fn up(&self) -> Result<()> {
        self.run(&["up", "--detach", "--no-build"]).map(drop)
    }

    /// Returns the container of a service.
    ///
    /// # Errors
    /// If there is none.
    pub fn container(&self, service: &str) -> Result<Container> {
        let filter = |key, value| format!("--filter=label=com.docker.compose.{key}={value}");
        let project = filter("project", self.project.as_str());
        let id = docker(&["ps", "-aq", &project, &filter("service", service)])?;
        ensure!(!id.trim().is_empty(), "{service} has no container");
        Ok(Container {
            name: id.trim().to_owned(),
        })
    }

    /// Returns the first three bytes of the addresses.
    #[must_use]
    pub fn subnet(&self) -> &str {
        let found = self.environment.iter().find(|(name, _)| name == "SUBNET");
        found.map_or("", |(_, value)| value)
    }
}
