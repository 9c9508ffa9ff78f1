//! The pods of the manifest, run by Docker as Kubernetes would run them, with a mock API server.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Container as Described, EnvVar, SecurityContext};
use test_harness::container::docker::docker;
use test_harness::container::{Container, Place, Sandbox};
use test_harness::http::get;
use test_harness::kubernetes::{ApiServer, Manifest};
use test_harness::wait::{Wait, wait_for};

/// Directory of the service account in a pod.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The three pods of the manifest.
struct Deployment {
    sandbox: Sandbox,
    manifest: Manifest,
    addresses: Vec<String>,
    api: ApiServer,
}

fn pod(number: usize) -> String {
    format!("ovn-ic-server-5d9c-{number}")
}

/// Returns the options of `docker run` for a container's security context.
pub fn security(described: &Described) -> Result<Vec<String>> {
    let security: &SecurityContext = described.security_context.as_ref().context("none")?;
    let mut options = vec![format!("--user={}", security.run_as_user.context("user")?)];
    if security.read_only_root_filesystem == Some(true) {
        options.push("--read-only".to_owned());
    }
    if security.allow_privilege_escalation == Some(false) {
        options.push("--security-opt=no-new-privileges".to_owned());
    }
    let capabilities = security.capabilities.clone().unwrap_or_default();
    let dropped = capabilities.drop.unwrap_or_default();
    options.extend(dropped.iter().map(|name| format!("--cap-drop={name}")));
    let added = capabilities.add.unwrap_or_default();
    options.extend(added.iter().map(|name| format!("--cap-add={name}")));
    Ok(options)
}

pub fn command(words: &Option<Vec<String>>) -> Result<Vec<&str>> {
    let words = words.as_ref().context("no command")?;
    Ok(words.iter().map(String::as_str).collect())
}

pub fn strs(words: &[String]) -> Vec<&str> {
    words.iter().map(String::as_str).collect()
}

impl Deployment {
    fn new() -> Result<Deployment> {
        let mut sandbox = Sandbox::new()?;
        let addresses = (0..3).map(|number| sandbox.address(number));
        let addresses = addresses.collect::<Result<_>>()?;
        let gateway: IpAddr = sandbox.gateway()?.parse()?;
        let api = ApiServer::start_at(gateway, &sandbox.folder().join("account"))?;
        for number in 0..3 {
            api.add_pod(&pod(number));
        }
        Ok(Deployment {
            manifest: Manifest::read()?,
            sandbox,
            addresses,
            api,
        })
    }

    /// Returns a variable with the value that Kubernetes sets. `NODE_IPS` has the value that an operator would enter.
    fn variable(&self, number: usize, variable: &EnvVar) -> Result<String> {
        let field = variable.value_from.as_ref();
        let field = field.and_then(|source| source.field_ref.as_ref());
        let value = match field.map(|field| field.field_path.as_str()) {
            Some("status.podIP" | "status.podIPs") => self.addresses[number].clone(),
            Some("metadata.name") => pod(number),
            Some("metadata.namespace") => "kube-system".to_owned(),
            Some(other) => anyhow::bail!("{other}"),
            None if variable.name == "NODE_IPS" => self.addresses.join(","),
            None => {
                let value = variable.value.clone().unwrap_or_default();
                value.replace("$(POD_IP)", &self.addresses[number])
            }
        };
        Ok(format!("--env={}={value}", variable.name))
    }

    /// Runs the init container to its end, then starts the server's container.
    fn start(&self, number: usize, place: &Place, image: &str) -> Result<Container> {
        let volumes = place.volumes();
        let preparation = self.manifest.preparation()?;
        let options = security(preparation)?;
        let line = [
            &["run", "--rm", "--network=none"][..],
            &strs(&options),
            &strs(&volumes),
            &["--entrypoint=", image],
            &command(&preparation.command)?,
        ];
        docker(&line.concat())?;

        let server = self.manifest.server()?;
        let mut options = security(server)?;
        for variable in server.env.as_deref().unwrap_or_default() {
            options.push(self.variable(number, variable)?);
        }
        for (name, value) in self.api.variables(&pod(number)) {
            if name.starts_with("KUBERNETES_") {
                options.push(format!("--env={name}={value}"));
            }
        }
        let account = self.sandbox.folder().join("account");
        options.push(format!("--volume={}:{ACCOUNT}:ro", account.display()));
        options.extend(volumes);
        options.push(format!("--ip={}", self.addresses[number]));
        options.push(format!("--network={}", self.sandbox.network()?));
        let line = [&[image][..], &command(&server.command)?].concat();
        self.sandbox.run(&pod(number), &strs(&options), &line)
    }

    /// Starts three pods, and waits until their probes succeed.
    fn start_all(&self, image: &str) -> Result<Vec<Container>> {
        let mut pods = Vec::new();
        for number in 0..3 {
            let place = self.sandbox.place(number)?;
            pods.push(self.start(number, &place, image)?);
        }
        let server = self.manifest.server()?;
        for pod in &pods {
            for probe in [&server.readiness_probe, &server.liveness_probe] {
                let exec = probe.as_ref().and_then(|probe| probe.exec.as_ref());
                pod.wait_for(&command(&exec.context("no command")?.command)?)?;
            }
        }
        Ok(pods)
    }
}

#[test]
fn pods_with_the_minimal_image_become_ready() -> Result<()> {
    let deployment = Deployment::new()?;
    deployment
        .start_all(&deployment.sandbox.images.minimal)
        .map(drop)
}

#[test]
fn pod_labels_name_leaders() -> Result<()> {
    let deployment = Deployment::new()?;
    let pods = deployment.start_all(&deployment.sandbox.images.ours)?;
    for address in &deployment.addresses {
        let metrics = get((address.parse::<IpAddr>()?, 6649).into(), "/metrics")?;
        ensure!(metrics.status == 200, "{metrics:?}");
    }
    // Kube-OVN's plugin for `kubectl` also finds a pod by its label and runs the tool in it.
    for (side, tool) in [(0, "ovn-ic-nbctl"), (1, "ovn-ic-sbctl")] {
        // The tool refuses a follower, and the label follows an election with a delay.
        Wait::new("one label, on the leader").until_ok(|| {
            let labels = [0, 1, 2].map(|number| deployment.api.leads(&pod(number))[side]);
            let followers = labels.iter().filter(|label| **label == Some(false));
            ensure!(followers.count() == 2, "{labels:?}");
            let leader = labels.iter().position(|label| *label == Some(true));
            let leader = &pods[leader.context("no pod has the label")?];
            leader.exec(&[tool, "--timeout=30", "show"])?;
            leader.exec(&[tool, "--timeout=30", "init"])
        })?;
    }
    wait_for("three transit switches", || {
        let switches = pods[0].ctl("ovn-ic-nbctl", "ts-list")?;
        Ok((switches.lines().count() == 3).then_some(()))
    })?;
    for (number, container) in pods.iter().enumerate() {
        container.stop()?;
        // The signal must reach the server. On a busy machine, that may give up waiting for the API server, and says so.
        let (after, log) = (deployment.api.leads(&pod(number)), container.logs()?);
        let has_given_up = log.contains("pod labels not reset before exit: timeout");
        ensure!(
            after == [Some(false); 2] || has_given_up,
            "{after:?}: {log}"
        );
    }
    let complaints = deployment.api.complaints();
    ensure!(complaints.is_empty(), "{complaints:?}");
    Ok(())
}
