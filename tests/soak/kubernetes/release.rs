//! Operations on a Helm release of the chart, and queries of its state, as an administrator would run them.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::network::Namespaces;
use test_harness::programs::require;
use test_harness::world::ctl::timeout_option;

use super::CHART;
use super::control_plane::{ControlPlane, wait_until};
use super::kubelet::{Kubelet, Pod};

const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/kube-system/deployments/ovn-ic-server";
/// The directory, in that of the control plane, with the keys for servers that use TLS and for their clients.
pub const KEYS: &str = "keys";

pub struct Release {
    // The servers are killed before their directories are removed.
    pub kubelet: Kubelet,
    pub plane: ControlPlane,
}

/// Ends the kubelet's thread, also if the scenario panics.
struct StopOnDrop<'a>(&'a Kubelet);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Runs a scenario in a new Kubernetes cluster with this number of masters.
pub fn with_masters(hosts: usize, scenario: impl FnOnce(&Release) -> Result<()>) -> Result<()> {
    let release = Release {
        kubelet: Kubelet::default(),
        plane: ControlPlane::start(hosts)?,
    };
    std::thread::scope(|scope| {
        scope.spawn(|| release.kubelet.run(&release.plane));
        let _stop = StopOnDrop(&release.kubelet);
        scenario(&release).with_context(|| {
            let pods = release.plane.run(&["kubectl", "get", "pods", "-o", "wide"]);
            pods.unwrap_or_default() + &release.plane.logs("ovn-ic-server")
        })
    })
}

/// Returns the flag of Helm that selects these hosts.
pub fn nodes(hosts: &[usize]) -> String {
    let address = |host: &usize| Namespaces::address(*host).to_string();
    let addresses: Vec<String> = hosts.iter().map(address).collect();
    format!("--set=nodes={{{}}}", addresses.join(","))
}

/// Returns the chart of the earlier release.
pub fn earlier_chart() -> Result<String> {
    let chart = std::env::var("EARLIER_CHART");
    chart.context("EARLIER_CHART does not name a chart: run make kubernetes-test")
}

impl Release {
    /// Installs or upgrades the release.
    pub fn upgrade(&self, flags: &[&str]) -> Result<String> {
        self.upgrade_to(CHART, flags)
    }

    pub fn upgrade_to(&self, chart: &str, flags: &[&str]) -> Result<String> {
        let helm = ["helm", "upgrade", "--install", "ovn-ic-db", chart];
        self.plane.run(&[&helm, flags].concat())
    }

    /// Checks that Helm rejects an upgrade, and names the cause.
    pub fn check_rejected(&self, flags: &[&str], cause: &str) -> Result<()> {
        let error = self.upgrade(flags).err().context("not rejected")?;
        ensure!(error.to_string().contains(cause), "{error}");
        Ok(())
    }

    /// Waits until all pods are new and ready, and checks that they run on these hosts.
    pub fn wait_for_rollout(&self, hosts: &[usize]) -> Result<()> {
        wait_until("the end of the rollout", || {
            let deployment = self.plane.get(DEPLOYMENT)?;
            let status = &deployment["status"];
            let counts = ["replicas", "updatedReplicas", "readyReplicas"];
            Ok(
                status["observedGeneration"] == deployment["metadata"]["generation"]
                    && counts.iter().all(|count| status[count] == hosts.len()),
            )
        })?;
        let pods = self.pods()?;
        let mut used: Vec<usize> = pods.iter().filter_map(|pod| Pod(pod).host()).collect();
        used.sort_unstable();
        ensure!(used == hosts, "the pods run on {used:?}");
        Ok(())
    }

    /// Waits until this number of pods is scheduled with an image.
    pub fn wait_for_pods(&self, count: usize, image: &str) -> Result<()> {
        wait_until(&format!("{count} pods with {image}"), || {
            let has_image = |pod: &&Value| Pod(pod).image() == image && Pod(pod).host().is_some();
            Ok(self.pods()?.iter().filter(has_image).count() == count)
        })
    }

    fn run_in_first_pod(&self, line: &str) -> Result<()> {
        let pods = self.pods()?;
        let first = pods.iter().map(Pod).find(|pod| pod.host() == Some(0));
        let first = first.context("no pod on the first host")?;
        let words = json!(Vec::from_iter(line.split(' ')));
        let output = first.command(&self.plane, &words)?.output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    /// Removes the member on host 2 from a cluster of three, allows host 3 to join, and waits until the removed pod is
    /// not ready.
    pub fn exchange_third_member(&self) -> Result<()> {
        self.run_in_first_pod("ovn-ic-db cluster remove 10.77.3.1")?;
        self.run_in_first_pod("ovn-ic-db cluster add 10.77.4.1")?;
        self.wait_for_ready_pods(2)
    }

    fn wait_for_ready_pods(&self, count: usize) -> Result<()> {
        wait_until(&format!("{count} ready pods"), || {
            Ok(self.plane.get(DEPLOYMENT)?["status"]["readyReplicas"] == count)
        })
    }

    /// Waits until the labels name one leader of each database.
    pub fn wait_for_leader_labels(&self) -> Result<()> {
        wait_until("the labels of the leaders", || {
            let pods = self.pods()?;
            let has_one = |label: &str| {
                let leads = |pod: &&Value| pod["metadata"]["labels"][label] == "true";
                pods.iter().filter(leads).count() == 1
            };
            Ok(has_one("ovn-ic-nb-leader") && has_one("ovn-ic-sb-leader"))
        })
    }

    /// Checks that this number of servers was stopped since the last check, each while two others served.
    pub fn check_replaced_with_quorum(&self, count: usize) -> Result<()> {
        let left = self.kubelet.take_left_serving();
        ensure!(left == vec![2; count], "left serving: {left:?}");
        Ok(())
    }

    pub fn pod_template(&self) -> Result<Value> {
        Ok(self.plane.get(DEPLOYMENT)?["spec"]["template"].take())
    }

    /// Returns the value of one of the servers' variables, or null if they lack it.
    pub fn variable(&self, name: &str) -> Result<Value> {
        let template = self.pod_template()?;
        let all = template["spec"]["containers"][0]["env"].as_array();
        let found = all.into_iter().flatten().find(|it| it["name"] == name);
        // Kubernetes omits an empty value.
        Ok(found.map_or(Value::Null, |it| {
            json!(it["value"].as_str().unwrap_or_default())
        }))
    }

    /// Returns the pods that are not being deleted.
    pub fn pods(&self) -> Result<Vec<Value>> {
        let mut pods = self.plane.pods()?;
        pods.retain(|pod| !Pod(pod).is_deleted());
        Ok(pods)
    }

    /// Writes a row that [`Release::check_row`] looks for.
    pub fn write_row(&self, hosts: &[usize]) -> Result<()> {
        self.nbctl(hosts, &["ts-add", "kept"]).map(drop)
    }

    pub fn delete_row(&self, hosts: &[usize]) -> Result<()> {
        self.nbctl(hosts, &["ts-del", "kept"]).map(drop)
    }

    pub fn check_row(&self, hosts: &[usize]) -> Result<()> {
        for host in hosts {
            let switches = self.nbctl(&[*host], &["--no-leader-only", "ts-list"])?;
            ensure!(switches.contains("(kept)"), "host{host}: {switches}");
        }
        Ok(())
    }

    pub fn check_plaintext_is_refused(&self, hosts: &[usize]) -> Result<()> {
        for host in hosts {
            let answer = self.nbctl_by("tcp", &[*host], &["--no-leader-only", "ts-list"]);
            let error = answer
                .err()
                .with_context(|| format!("host{host} takes plaintext"))?;
            ensure!(
                error.to_string().contains("database connection failed"),
                "{error}"
            );
        }
        Ok(())
    }

    /// Runs `ovn-ic-nbctl`, with TLS if the servers have it.
    fn nbctl(&self, hosts: &[usize], arguments: &[&str]) -> Result<String> {
        if self.variable("ENABLE_SSL")? != "true" {
            return self.nbctl_by("tcp", hosts, arguments);
        }
        let keys = [("p", "key"), ("c", "cert"), ("C", "cacert")]
            .map(|(flag, file)| format!("-{flag}{KEYS}/{file}"));
        self.nbctl_by(
            "ssl",
            hosts,
            &[&keys.each_ref().map(String::as_str), arguments].concat(),
        )
    }

    fn nbctl_by(&self, protocol: &str, hosts: &[usize], arguments: &[&str]) -> Result<String> {
        let program = require("ovn-ic-nbctl", "ovn-common")?;
        let remote = |host: &usize| format!("{protocol}:{}:6645", Namespaces::address(*host));
        let remotes: Vec<String> = hosts.iter().map(remote).collect();
        let database = format!("--db={}", remotes.join(","));
        let fixed = [
            program.to_str().context("UTF-8")?,
            &timeout_option(),
            &database,
        ];
        self.plane.run(&[&fixed, arguments].concat())
    }
}
