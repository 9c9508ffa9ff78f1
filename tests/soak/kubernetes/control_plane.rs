//! A real etcd, API server, controller manager and scheduler. They run in the network namespace of a router, and each
//! host has a namespace of its own.

use std::ffi::OsString;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_harness::cluster::network::Namespaces;
use test_harness::process::{self, Process, output_of};
use test_harness::programs::require;
use test_harness::wait::{DEADLINE, Wait};

/// The router's address at which pods reach the API server.
pub const API_ADDRESS: &str = "10.77.1.254";
/// The path of the namespace that the chart is installed in.
pub const NAMESPACE: &str = "/api/v1/namespaces/kube-system";
/// Time after which a wait fails. A rollout takes minutes on a busy machine.
const ROLLOUT_DEADLINE: Duration = Duration::from_secs(300);
/// Pause between two requests of a wait, which would otherwise take the CPU from the control plane.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The programs, and conda-forge's packages of them.
const PROGRAMS: [(&str, &str); 6] = [
    ("etcd", "etcd"),
    ("helm", "kubernetes-helm"),
    ("kube-apiserver", "kubernetes-server"),
    ("kube-controller-manager", "kubernetes-server"),
    ("kube-scheduler", "kubernetes-server"),
    ("kubectl", "kubernetes-client"),
];

/// The command lines of the control plane, with files in its directory. The proxy is for this process, which is outside
/// of the namespace.
const SERVERS: [&str; 3] = [
    "etcd --data-dir=etcd",
    "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.77.1.254 --cert-dir=certificates \
     --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv --authorization-mode=RBAC \
     --service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=https://kubernetes.default.svc \
     --service-account-key-file=tokens.pub --service-account-signing-key-file=tokens.key \
     --disable-admission-plugins=TaintNodesByCondition --allow-privileged=true",
    "kubectl proxy --unix-socket=api.sock",
];
/// These exit if the API server is not ready soon enough.
const CONTROLLERS: [&str; 2] = [
    "kube-controller-manager --kubeconfig=kubeconfig --secure-port=0 --leader-elect=false \
     --controllers=daemonset,deployment,replicaset,garbagecollector",
    "kube-scheduler --kubeconfig=kubeconfig --secure-port=0 --leader-elect=false",
];

pub struct ControlPlane {
    processes: Vec<Process>,
    network: Namespaces,
    dir: TempDir,
}

impl ControlPlane {
    /// Starts the programs, and registers the hosts as masters of Kube-OVN.
    pub fn start(hosts: usize) -> Result<ControlPlane> {
        for (program, package) in PROGRAMS {
            require(program, package).map_err(|_| {
                anyhow!("{program} is not in PATH: install {package} from conda-forge")
            })?;
        }
        let mut plane = ControlPlane {
            processes: Vec::new(),
            network: Namespaces::make(hosts)?,
            dir: tempfile::Builder::new().prefix("kubernetes-").tempdir()?,
        };
        write_credentials(plane.dir.path())?;
        SERVERS.iter().try_for_each(|line| plane.spawn(line))?;
        let is_ready = || plane.get("/readyz").is_ok() && plane.get(NAMESPACE).is_ok();
        wait_until("the API server", || Ok(is_ready())).with_context(|| plane.logs(""))?;
        CONTROLLERS.iter().try_for_each(|line| plane.spawn(line))?;
        for host in 0..hosts {
            plane.request("POST", "/api/v1/nodes", &node(host))?;
        }
        Ok(plane)
    }

    fn spawn(&mut self, line: &str) -> Result<()> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let log = self.path(&format!("{}.log", words[0]));
        let mut command = self.command(self.network.at_router());
        command.args(words);
        self.processes.push(Process::spawn_logged(command, &log)?);
        Ok(())
    }

    /// Returns a command to which a program is to be added. It sees none of the user's own Kubernetes settings.
    fn command(&self, enter: Vec<OsString>) -> Command {
        let mut command = process::command(&enter, "env");
        command.current_dir(self.dir.path()).env_clear();
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("HOME", self.dir.path());
        command.env("KUBECONFIG", self.path("kubeconfig"));
        command
    }

    /// Returns a command that runs at a host, to which a program is to be added.
    pub fn at_host(&self, host: usize) -> Command {
        self.command(self.network.at_node(host))
    }

    /// Runs a program at the router, and returns its output.
    pub fn run(&self, line: &[&str]) -> Result<String> {
        output_of(self.command(self.network.at_router()).args(line))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.request("GET", path, &Value::Null)
    }

    /// Sends a request as the administrator. Returns null for a reply that is not JSON.
    pub fn request(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let kind = match method {
            "PATCH" => "application/merge-patch+json",
            _ => "application/json",
        };
        let body = match body {
            Value::Null => String::new(),
            body => body.to_string(),
        };
        let mut stream = UnixStream::connect(self.path("api.sock"))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        let length = body.len();
        let head = format!("Host: localhost\r\nContent-Type: {kind}\r\nContent-Length: {length}");
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n{head}\r\n\r\n{body}").as_bytes())?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        ensure!(reply.starts_with("HTTP/1.0 2"), "{method} {path}: {reply}");
        let (_, body) = reply.split_once("\r\n\r\n").context("no body")?;
        Ok(serde_json::from_str(body).unwrap_or_default())
    }

    pub fn pods(&self) -> Result<Vec<Value>> {
        let list = self.get(&format!("{NAMESPACE}/pods"))?;
        list["items"].as_array().cloned().context("no pods")
    }

    /// Returns the last lines of the logs whose names begin with `prefix`.
    pub fn logs(&self, prefix: &str) -> String {
        let mut text = String::new();
        for file in fs::read_dir(self.dir.path())
            .into_iter()
            .flatten()
            .flatten()
        {
            let name = file.file_name().to_string_lossy().into_owned();
            if name.starts_with(prefix) && name.ends_with(".log") {
                let log = fs::read_to_string(file.path()).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                let last = lines[lines.len().saturating_sub(10)..].join("\n");
                text += &format!("{name}:\n{last}\n");
            }
        }
        text
    }
}

pub fn wait_until(what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let wait = Wait::new(what).deadline(ROLLOUT_DEADLINE);
    wait.every(POLL_INTERVAL)
        .until(|| Ok(condition()?.then_some(())))
}

/// Returns the object of a host. Its IPv6 address is only listed.
fn node(host: usize) -> Value {
    let name = format!("host{host}");
    let labels = json!({
        "kubernetes.io/os": "linux", "kubernetes.io/hostname": name, "kube-ovn/role": "master",
    });
    let resources = json!({"cpu": "4", "memory": "4Gi", "pods": "10"});
    let addresses = [
        Namespaces::address(host).to_string(),
        format!("fd77:a{host}::1"),
    ];
    json!({
        "metadata": {"name": name, "labels": labels},
        "status": {
            "capacity": resources,
            "allocatable": resources,
            "addresses": addresses.map(|address| json!({"type": "InternalIP", "address": address})),
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    })
}

/// Writes the keys of the API server, and the administrator's `kubeconfig`.
fn write_credentials(dir: &Path) -> Result<()> {
    let mut ca = CertificateParams::default();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "kubernetes");
    let ca_key = KeyPair::generate()?;
    fs::write(dir.join("ca.crt"), ca.self_signed(&ca_key)?.pem())?;
    let (key, token_key) = (KeyPair::generate()?, KeyPair::generate()?);
    let server = CertificateParams::new(["127.0.0.1", API_ADDRESS].map(str::to_owned))?;
    let certificate = server.signed_by(&key, &Issuer::new(ca, ca_key))?;
    let token = uuid::Uuid::new_v4().to_string();
    let cluster = json!({"server": "https://127.0.0.1:6443", "certificate-authority": "ca.crt"});
    let context = json!({"cluster": "test", "user": "admin", "namespace": "kube-system"});
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": context}],
    });
    for (name, text) in [
        ("api.crt", certificate.pem()),
        ("api.key", key.serialize_pem()),
        ("tokens.key", token_key.serialize_pem()),
        ("tokens.pub", token_key.public_key_pem()),
        ("tokens.csv", format!("{token},admin,1,system:masters\n")),
        ("kubeconfig", kubeconfig.to_string()),
    ] {
        fs::write(dir.join(name), text)?;
    }
    Ok(())
}
