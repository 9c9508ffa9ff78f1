//! A stand-in for the kubelets of all hosts. It runs the server of each scheduled pod as a process in the host's network
//! namespace, with the pod's command, user, capabilities, directories, secret, variables, token and readiness probe. It needs
//! root. The tests in `container` run the images.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, bail};
use k8s_openapi::ByteString;
use rustix::process::Signal;
use serde_json::{Value, json};
use test_harness::cluster::network::Namespaces;
use test_harness::process::{Process, output_of};
use test_harness::programs::{Program, earlier_ovn_ic_db, executable};

use super::control_plane::{API_ADDRESS, ControlPlane, NAMESPACE, POLL_INTERVAL};

/// The image with the program of the earlier version.
pub const EARLIER_IMAGE: &str = "ovn-ic-db:earlier";
/// An image that no host has.
pub const MISSING_IMAGE: &str = "ovn-ic-db:mistyped";
/// The variables that move a container's directories, and the paths of these in the container.
const DIRECTORIES: [(&str, &str); 3] = [
    ("OVN_DBDIR", "/etc/ovn"),
    ("OVN_RUNDIR", "/var/run/ovn"),
    ("OVN_LOGDIR", "/var/log/ovn"),
];
/// The variables that move the files in `/var/run/tls`, and the names of these.
const KEY_FILES: [(&str, &str); 3] = [
    ("OVN_IC_DB_PRIVATE_KEY", "key"),
    ("OVN_IC_DB_CERTIFICATE", "cert"),
    ("OVN_IC_DB_CA_CERT", "cacert"),
];
/// The command of each of Kube-OVN's three containers.
const COMPONENT: &str = "/kube-ovn/start-ic-component.sh";

#[derive(Default)]
pub struct Kubelet {
    state: Mutex<State>,
    stopped: AtomicBool,
}

#[derive(Default)]
struct State {
    /// The servers by the names of their pods.
    servers: BTreeMap<String, PodServer>,
    /// For each server that was told to stop, the number of those that went on serving.
    left_serving: Vec<usize>,
}

struct PodServer {
    process: Process,
    /// Whether the process has been ready. A probe that fails later may just have met an election.
    has_served: bool,
    terminated: bool,
}

impl Kubelet {
    /// Runs the pods until [`Kubelet::stop`].
    pub fn run(&self, plane: &ControlPlane) {
        while !self.stopped.load(Ordering::Relaxed) {
            for pod in plane.pods().unwrap_or_default() {
                // A pod may be deleted at any time. The next round tries the others again.
                if let Err(error) = self.state().sync(plane, &Pod(&pod)) {
                    eprintln!("kubelet: {error:#}");
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Returns, for each server that was told to stop since the last call, the number of those that went on serving.
    pub fn take_left_serving(&self) -> Vec<usize> {
        std::mem::take(&mut self.state().left_serving)
    }

    /// Kills all servers. Their containers are then restarted, but not their pods.
    pub fn kill_containers(&self) {
        self.state().servers.clear();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn sync(&mut self, plane: &ControlPlane, pod: &Pod) -> Result<()> {
        if pod.host().is_none() {
            return Ok(());
        }
        let has_exited = |server: &mut PodServer| !matches!(server.process.exit_status(), Ok(None));
        self.servers.retain(|_, server| !has_exited(server));
        if pod.is_deleted() {
            return self.terminate(plane, pod);
        }
        let mut ready = false;
        if let Some(server) = self.servers.get_mut(pod.name()) {
            let probe = &pod.container()["readinessProbe"]["exec"]["command"];
            ready = pod.command(plane, probe)?.output()?.status.success();
            server.has_served |= ready;
        } else if pod.image() != MISSING_IMAGE {
            self.servers
                .insert(pod.name().to_owned(), pod.start(plane)?);
        }
        let phase = if self.servers.contains_key(pod.name()) {
            "Running"
        } else {
            "Pending"
        };
        if ready != pod.is_ready() || pod.0["status"]["phase"] != phase {
            let ready = json!({"type": "Ready", "status": if ready { "True" } else { "False" }});
            let status = json!({"status": {"phase": phase, "conditions": [ready]}});
            plane.request("PATCH", &format!("{}/status", pod.path()), &status)?;
        }
        Ok(())
    }

    /// Stops the server of a deleted pod, and removes the pod once the server has exited.
    fn terminate(&mut self, plane: &ControlPlane, pod: &Pod) -> Result<()> {
        let Some(server) = self.servers.get_mut(pod.name()) else {
            let options = json!({"gracePeriodSeconds": 0});
            return plane.request("DELETE", &pod.path(), &options).map(drop);
        };
        if !std::mem::replace(&mut server.terminated, true) {
            server.process.signal(Signal::TERM)?;
            let serves = |server: &&PodServer| server.has_served && !server.terminated;
            self.left_serving
                .push(self.servers.values().filter(serves).count());
        }
        Ok(())
    }
}

/// A pod as the API has it.
pub struct Pod<'a>(pub &'a Value);

impl Pod<'_> {
    pub fn name(&self) -> &str {
        self.0["metadata"]["name"].as_str().unwrap_or_default()
    }

    /// Returns the number of the host, or `None` until the pod is scheduled.
    pub fn host(&self) -> Option<usize> {
        let name = self.0["spec"]["nodeName"].as_str()?;
        name.strip_prefix("host")?.parse().ok()
    }

    pub fn image(&self) -> &str {
        self.container()["image"].as_str().unwrap_or_default()
    }

    pub fn is_ready(&self) -> bool {
        let mut conditions = self.0["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
    }

    pub fn is_deleted(&self) -> bool {
        !self.0["metadata"]["deletionTimestamp"].is_null()
    }

    /// Returns the directory of the service account.
    pub fn account(&self, plane: &ControlPlane) -> PathBuf {
        plane.path(self.name())
    }

    fn path(&self) -> String {
        format!("{NAMESPACE}/pods/{}", self.name())
    }

    fn container(&self) -> &Value {
        &self.0["spec"]["containers"][0]
    }

    fn start(&self, plane: &ControlPlane) -> Result<PodServer> {
        let name = self.0["spec"]["serviceAccountName"].as_str();
        let name = name.context("no service account")?;
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "name": self.name()});
        let path = format!("{NAMESPACE}/serviceaccounts/{name}/token");
        let reply = plane.request("POST", &path, &json!({"spec": {"boundObjectRef": pod}}))?;
        let token = reply["status"]["token"].as_str().context("no token")?;
        let account = self.account(plane);
        // The restart of a container does not repeat the init container.
        let init = &self.0["spec"]["initContainers"][0]["command"];
        if !account.exists() && init[0] == "chown" {
            let mut chown = Command::new("chown");
            for word in serde_json::from_value::<Vec<String>>(init.clone())?
                .into_iter()
                .skip(1)
            {
                chown.arg(if word.starts_with('/') {
                    self.directory(plane, &word)?
                } else {
                    word.into()
                });
            }
            output_of(&mut chown)?;
        }
        fs::create_dir_all(&account)?;
        fs::write(account.join("token"), token)?;
        fs::copy(plane.path("ca.crt"), account.join("ca.crt"))?;
        self.write_keys(plane)?;
        let command = self.command(plane, &self.container()["command"])?;
        Ok(PodServer {
            process: Process::spawn_logged(command, &plane.path(&format!("{}.log", self.name())))?,
            has_served: false,
            terminated: false,
        })
    }

    /// Returns the directory that the container has at `/var/run/tls`.
    fn keys(&self, plane: &ControlPlane) -> PathBuf {
        self.account(plane).join("tls")
    }

    /// Writes the files of the pod's optional secret. An item that the secret lacks is skipped.
    fn write_keys(&self, plane: &ControlPlane) -> Result<()> {
        let mut volumes = self.0["spec"]["volumes"].as_array().into_iter().flatten();
        let Some(volume) = volumes.find_map(|volume| volume.get("secret")) else {
            return Ok(());
        };
        let name = volume["secretName"].as_str().context("no secret")?;
        let secret = plane
            .get(&format!("{NAMESPACE}/secrets/{name}"))
            .unwrap_or_default();
        let whole = KEY_FILES.map(|(_, file)| json!({"key": file, "path": file}));
        fs::create_dir_all(self.keys(plane))?;
        for item in volume["items"].as_array().map_or(&whole[..], Vec::as_slice) {
            let [key, path] = ["key", "path"].map(|field| item[field].as_str().unwrap_or_default());
            if !secret["data"][key].is_null() {
                let bytes: ByteString = serde_json::from_value(secret["data"][key].clone())?;
                fs::write(self.keys(plane).join(path), bytes.0)?;
            }
        }
        Ok(())
    }

    /// Returns a command of the container.
    pub fn command(&self, plane: &ControlPlane, words: &Value) -> Result<Command> {
        let words: Vec<String> = serde_json::from_value(words.clone())?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let containers = self.0["spec"]["containers"].as_array().map_or(0, Vec::len);
        let variables =
            self.variables(&Namespaces::address(self.host().context("no host")?).to_string())?;
        let has_tls = variables.contains(&("ENABLE_SSL", "true".to_owned()));
        let arguments = match words.as_slice() {
            ["ovn-ic-db", arguments @ ..] => arguments,
            ["/kube-ovn/start-ic-db.sh"] => &["run"],
            // One server plays all three containers. The first one alone has no database.
            [COMPONENT] if containers == 3 && has_tls => &["run", "--plaintext=refuse"],
            _ => bail!("unknown command {words:?}"),
        };
        let program = match self.image() {
            EARLIER_IMAGE => earlier_ovn_ic_db()?,
            _ => executable(Program::OvnIcDb)?,
        };
        let mut command = self.at_host(plane)?;
        command
            .arg("setpriv")
            .args(self.privileges()?)
            .arg(program)
            .args(arguments);
        command.env("KUBERNETES_SERVICE_HOST", API_ADDRESS);
        command.env("KUBERNETES_SERVICE_PORT", "6443");
        command.env("OVN_IC_DB_SERVICE_ACCOUNT", self.account(plane));
        if has_tls {
            command.envs(KEY_FILES.map(|(name, file)| (name, self.keys(plane).join(file))));
        }
        command.envs(variables);
        Ok(command)
    }

    /// Returns a command with the pod's network and directories, to which a program is to be added.
    pub fn at_host(&self, plane: &ControlPlane) -> Result<Command> {
        let mut command = plane.at_host(self.host().context("no host")?);
        for (name, path) in DIRECTORIES {
            command.env(name, self.directory(plane, path)?);
        }
        Ok(command)
    }

    /// Returns the host's directory that the container has at `path`, and creates it.
    pub fn directory(&self, plane: &ControlPlane, path: &str) -> Result<PathBuf> {
        let find = |list: &Value, key: &str, value: &Value| {
            let found = list
                .as_array()
                .into_iter()
                .flatten()
                .find(|it| it[key] == *value);
            found
                .cloned()
                .with_context(|| format!("nothing is mounted at {path}"))
        };
        let mount = find(&self.container()["volumeMounts"], "mountPath", &json!(path))?;
        let volume = find(&self.0["spec"]["volumes"], "name", &mount["name"])?;
        let [outer, inner] = [&volume["hostPath"]["path"], &mount["subPath"]]
            .map(|it| it.as_str().unwrap_or_default());
        let directory = plane.path(&format!(
            "host{}{outer}/{inner}",
            self.host().context("no host")?
        ));
        fs::create_dir_all(&directory)?;
        Ok(directory)
    }

    /// Returns the options of `setpriv` for the container's security context.
    fn privileges(&self) -> Result<Vec<String>> {
        let security = &self.container()["securityContext"];
        let id = |name: &str| security[name].as_u64().unwrap_or_default();
        let mut options = vec![
            format!("--reuid={}", id("runAsUser")),
            format!("--regid={}", id("runAsGroup")),
            "--clear-groups".to_owned(),
        ];
        if security["capabilities"]["drop"][0] == "ALL" {
            let added: Vec<String> =
                serde_json::from_value(security["capabilities"]["add"].clone())?;
            options.push(format!(
                "--bounding-set=-all,+{}",
                added.join(",+").to_lowercase()
            ));
        }
        Ok(options)
    }

    fn variables(&self, address: &str) -> Result<Vec<(&str, String)>> {
        let mut variables: Vec<(&str, String)> = Vec::new();
        for variable in self.container()["env"].as_array().context("no variables")? {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("status.podIP" | "status.podIPs") => address,
                Some("metadata.name") => self.name(),
                Some("metadata.namespace") => "kube-system",
                Some(other) => bail!("unknown field {other}"),
                None => variable["value"].as_str().unwrap_or_default(),
            };
            let mut value = value.to_owned();
            for (name, earlier) in &variables {
                value = value.replace(&format!("$({name})"), earlier);
            }
            variables.push((variable["name"].as_str().context("no name")?, value));
        }
        Ok(variables)
    }
}
