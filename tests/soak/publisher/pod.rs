//! The container of `ovn-ic-db-publisher.yaml`, run by Docker as Kubernetes would run it.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, PodSpec, Volume};
use test_harness::container::{Container, Sandbox};
use test_harness::kubernetes::publisher_pod;
use test_harness::manual::example;
use test_harness::wait::eventually;

use super::{Gateway, check_rights, with_gateway};
use crate::docker::container::kubernetes::{command, security, strs};

/// The files of the manual's Secret, and their names in the directory of `pki`.
const KEYS: [(&str, &str); 3] = [
    ("key", "az1.key"),
    ("cert", "az1.cert"),
    ("cacert", "cacert"),
];

struct Node<'a> {
    gateway: &'a Gateway<'a>,
    sandbox: Sandbox,
    pod: PodSpec,
}

impl Node<'_> {
    /// Returns the machine's directory for a volume, and fills it. The host's `/run` is the shared directory.
    fn source(&self, volume: &Volume, has_secret: bool) -> Result<String> {
        let shared = self.gateway.shared;
        if let Some(host) = &volume.host_path {
            let below = host.path.strip_prefix("/run/").context("not in /run")?;
            return Ok(shared.join(below).display().to_string());
        }
        let directory = self.sandbox.folder().join(&volume.name);
        fs::create_dir_all(&directory)?;
        if let Some(secret) = volume.secret.as_ref().filter(|_| has_secret) {
            let mode = secret.default_mode.context("no mode")?.try_into()?;
            for (name, file) in KEYS {
                fs::copy(shared.join("pki").join(file), directory.join(name))?;
                fs::set_permissions(directory.join(name), Permissions::from_mode(mode))?;
            }
        }
        Ok(directory.display().to_string())
    }

    /// Starts the container in a zone with the tutorial's ConfigMap.
    fn start(&self, name: &str, has_secret: bool) -> Result<Container> {
        let described = &self.pod.containers[0];
        let mut options = security(described)?;
        ensure!(self.pod.host_network == Some(true));
        let host = &self.gateway.host.container().name;
        options.push(format!("--network=container:{host}"));
        for mount in described.volume_mounts.iter().flatten() {
            let mut volumes = self.pod.volumes.iter().flatten();
            let volume = volumes.find(|it| it.name == mount.name);
            let source = self.source(volume.context("no volume")?, has_secret)?;
            ensure!(mount.read_only == Some(true), "{mount:?}");
            options.push(format!("--volume={source}:{}:ro", mount.mount_path));
        }
        let map: ConfigMap = serde_saphyr::from_str(&example("kube-ovn.md", "yaml")?)?;
        let mut line = described.command.clone().context("no command")?;
        for variable in described.env.iter().flatten() {
            let source = variable.value_from.as_ref().context("no source")?;
            let value = match (&source.config_map_key_ref, &source.secret_key_ref) {
                (Some(wanted), _) if map.metadata.name.as_ref() == Some(&wanted.name) => {
                    let value = map.data.as_ref().and_then(|it| it.get(&wanted.key));
                    value.context("no such key")?
                }
                (_, Some(_)) if has_secret => "true",
                (_, Some(wanted)) if wanted.optional == Some(true) => continue,
                _ => bail!("{source:?}"),
            };
            options.push(format!("--env={}={value}", variable.name));
            for word in &mut line {
                *word = word.replace(&format!("$({})", variable.name), value);
            }
        }
        options.push("--entrypoint=".to_owned());
        line.insert(0, self.sandbox.images.ours.clone());
        self.sandbox.run(name, &strs(&options), &strs(&line))
    }

    fn probe(&self, container: &Container) -> Result<String> {
        let probe = self.pod.containers[0].liveness_probe.as_ref();
        let exec = probe.and_then(|it| it.exec.as_ref()).context("no probe")?;
        container.exec(&command(&exec.command)?)
    }

    fn wait_until_published(&self, container: &Container) -> Result<()> {
        let published = self.gateway.wait_until_published();
        published.with_context(|| container.logs().unwrap_or_default())?;
        self.probe(container).map(drop)
    }
}

#[test]
#[ignore = "runs two zones under systemd: make soak"]
fn container_publishes_and_outlasts_open_vswitch() -> Result<()> {
    with_gateway("/srv/shared/openvswitch", |gateway| {
        let node = Node {
            gateway,
            sandbox: Sandbox::new()?,
            pod: publisher_pod()?,
        };
        let container = node.start("plain", false)?;
        node.wait_until_published(&container)?;
        check_rights(&container.exec(&["cat", "/proc/1/status"])?)?;
        let mounts = container.inspect("range .Mounts}}{{.RW}} {{end")?;
        ensure!(!mounts.contains("true"), "{mounts}");
        // The manual sends users here who have no shell on the gateway.
        let ping = r#"ovn-ic-db ping --host "$HOSTS""#;
        eventually(|| container.exec(&["sh", "-c", ping]))?;

        gateway.stop_switch()?;
        node.probe(&container)?;
        gateway.start_switch()?;
        node.wait_until_published(&container)?;

        // The kubelet replaces a container whose probe fails.
        gateway.stop_switch()?;
        gateway.host.run("rm -r /srv/shared/openvswitch")?;
        gateway.start_switch()?;
        ensure!(node.probe(&container).is_err());
        container.stop()?;
        let container = node.start("replaced", false)?;
        node.wait_until_published(&container)?;

        gateway.require_certificate()?;
        container.stop()?;
        node.wait_until_published(&node.start("tls", true)?)
    })
}
