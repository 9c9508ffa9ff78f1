//! Runs the commands of docs/user/kubernetes.md. The old pods also run this program; the tests in `container` cover the
//! takeover from `ovsdb-server`.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::network::Namespaces;
use test_harness::manual::steps;
use test_harness::programs::{Program, executable};

use super::CHART;
use super::release::{Release, with_masters};

const THREE: [usize; 3] = [0, 1, 2];

/// Returns a Deployment with the members of Kube-OVN's that the chart must replace or accept.
fn old_deployment() -> Value {
    let addresses = THREE.map(|host| Namespaces::address(host).to_string());
    let field = |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let labels = json!({"app": "ovn-ic-server"});
    let apart =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}});
    let pod = json!({
        "serviceAccountName": "ovn",
        "priorityClassName": "system-cluster-critical",
        "hostNetwork": true,
        "nodeSelector": {"kube-ovn/role": "master"},
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}},
        "initContainers": [{
            "name": "hostpath-init", "image": "kube-ovn",
            "securityContext": {"privileged": true, "allowPrivilegeEscalation": true},
        }],
        "containers": [{
            "name": "ovn-ic-server", "image": "kube-ovn", "command": ["/kube-ovn/start-ic-db.sh"],
            "env": [
                {"name": "TS_NUM", "value": "3"},
                {"name": "NODE_IPS", "value": addresses.join(",")},
                field("POD_IP", "status.podIP"),
            ],
            "readinessProbe": {"exec": {"command": ["ovn-ic-db", "health"]}},
        }],
    });
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "ovn-ic-server"},
        "spec": {
            "replicas": 3,
            "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    })
}

fn follow(release: &Release, link: &str) -> Result<()> {
    let program = executable(Program::OvnIcDb)?;
    let backups = release.plane.path("backups");
    for step in steps(link)? {
        let mut line = step.command.replace("packaging/chart", CHART);
        line = line.replace("/var/backups", &backups.to_string_lossy());
        for host in THREE {
            let address = Namespaces::address(host).to_string();
            line = line.replace(&format!("192.168.65.{}", host + 3), &address);
        }
        if let Some(rest) = line.strip_prefix("ovn-ic-db ") {
            line = format!("{} {rest}", program.display());
        }
        step.perform(|| release.plane.run(&["sh", "-c", &line]).map(drop))?;
    }
    Ok(())
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn kube_ovns_deployment_is_taken_over_and_given_back() -> Result<()> {
    with_masters(3, |release| {
        let plane = &release.plane;
        fs::write(plane.path("old.json"), old_deployment().to_string())?;
        plane.run(&["kubectl", "create", "serviceaccount", "ovn"])?;
        plane.run(&["kubectl", "apply", "--filename=old.json"])?;
        release.wait_for_rollout(&THREE)?;
        release.write_row(&THREE)?;
        let old = release.pod_template()?;

        follow(release, "kubernetes.md#take-a-backup")?;
        follow(release, "kubernetes.md#take-over")?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;
        release.wait_for_leader_labels()?;
        release.check_row(&THREE)?;

        release.delete_row(&THREE)?;
        follow(release, "kubernetes.md#restore")?;
        follow(release, "kubernetes.md#go-back")?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;
        ensure!(release.pod_template()? == old);
        ensure!(plane.run(&["helm", "list", "--short"])?.is_empty());
        release.check_row(&THREE)
    })
}
