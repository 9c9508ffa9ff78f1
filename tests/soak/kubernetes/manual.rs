//! Runs the commands of docs/user/kubernetes.md. The old pods also run this program; the tests in `container` cover the
//! takeover from `ovsdb-server`.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::network::Namespaces;
use test_harness::manual::steps;
use test_harness::programs::{Program, executable};

use super::CHART;
use super::kubelet::MISSING_IMAGE;
use super::release::{Release, nodes, with_masters};

const THREE: [usize; 3] = [0, 1, 2];

/// Returns a Deployment with the members of Kube-OVN's that the chart must replace or accept.
pub fn old_deployment(hosts: [usize; 3]) -> Value {
    let addresses = hosts.map(|host| Namespaces::address(host).to_string());
    let field = |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let labels = json!({"app": "ovn-ic-server"});
    let apart =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}});
    let directories = [
        ("host-config-ovn", "/etc/origin/ovn", "/etc/ovn"),
        ("host-run-ovn", "/run/ovn", "/var/run/ovn"),
        ("host-log-ovn", "/var/log/ovn", "/var/log/ovn"),
    ];
    let pod = json!({
        "volumes": directories.map(|(name, path, _)| json!({"name": name, "hostPath": {"path": path}})),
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
            "volumeMounts": directories.map(|(name, _, path)| json!({"name": name, "mountPath": path})),
            "env": [
                {"name": "TS_NUM", "value": "5"},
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

pub fn follow(release: &Release, link: &str) -> Result<()> {
    let program = executable(Program::OvnIcDb)?;
    let backups = release.plane.path("backups");
    for step in steps(link)? {
        let mut line = step.command.replace("packaging/chart", CHART);
        line = line.replace("/var/backups", &backups.to_string_lossy());
        for host in 0..4 {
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

/// Writes a script that, like Kube-OVN's installer, applies its Deployment.
pub fn write_installer(release: &Release, deployment: &Value) -> Result<()> {
    let script = format!("cat <<EOF >old.json\n{deployment}\nEOF\nkubectl apply -f old.json\n");
    Ok(fs::write(
        release.plane.path("install-ic-server.sh"),
        script,
    )?)
}

/// Installs Kube-OVN's Deployment on three hosts, and writes a row.
pub fn install(release: &Release, deployment: &Value) -> Result<()> {
    write_installer(release, deployment)?;
    release
        .plane
        .run(&["kubectl", "create", "serviceaccount", "ovn"])?;
    release.plane.run(&["bash", "install-ic-server.sh"])?;
    release.wait_for_rollout(&THREE)?;
    release.write_row(&THREE)
}

/// Checks the values of `TS_NUM` and `ENABLE_SSL` in the Deployment.
fn check_variables(release: &Release, expected: [Option<&str>; 2]) -> Result<()> {
    let template = release.pod_template()?;
    let all = template["spec"]["containers"][0]["env"].as_array();
    let found = ["TS_NUM", "ENABLE_SSL"]
        .map(|name| all?.iter().find(|it| it["name"] == name)?["value"].as_str());
    ensure!(found == expected, "{found:?}");
    Ok(())
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn kube_ovns_deployment_is_taken_over_and_given_back() -> Result<()> {
    with_masters(3, |release| {
        let plane = &release.plane;
        install(release, &old_deployment(THREE))?;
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

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn node_is_replaced_between_a_takeover_and_the_way_back() -> Result<()> {
    with_masters(4, |release| {
        let label = |host, label| {
            release
                .plane
                .run(&["kubectl", "label", "node", host, label])
        };
        label("host3", "kube-ovn/role-")?;
        install(release, &old_deployment(THREE))?;
        let old = release.pod_template()?.to_string();
        follow(release, "kubernetes.md#take-over")?;
        release.wait_for_rollout(&THREE)?;

        let hosts = [0, 1, 3];
        release.exchange_third_member()?;
        follow(release, "kubernetes.md#replace-a-node")?;
        release.wait_for_rollout(&hosts)?;
        check_variables(release, [Some("5"), None])?;

        label("host2", "kube-ovn/role-")?;
        label("host3", "kube-ovn/role=master")?;
        write_installer(release, &old_deployment(hosts))?;
        follow(release, "kubernetes.md#go-back-after-an-upgrade")?;
        release.wait_for_rollout(&hosts)?;
        release.check_replaced_with_quorum(9)?;
        let expected: Value = serde_json::from_str(&old.replace("10.77.3.1", "10.77.4.1"))?;
        ensure!(release.pod_template()? == expected);
        release.check_row(&hosts)
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn unset_values_stay_as_they_are() -> Result<()> {
    with_masters(3, |release| {
        let (three, image) = (nodes(&THREE), format!("--set=image={MISSING_IMAGE}"));
        let upgrade = |flag: &str, expected: [&str; 2]| {
            release.upgrade(&[&three, &image, "--force-conflicts", flag])?;
            check_variables(release, expected.map(Some))
        };
        upgrade("--reset-values", ["3", "false"])?;
        let deployment = "deployment/ovn-ic-server";
        release.plane.run(&[
            "kubectl",
            "set",
            "env",
            deployment,
            "TS_NUM=7",
            "ENABLE_SSL=true",
        ])?;
        upgrade("--reuse-values", ["7", "true"])?;
        release.plane.run(&["kubectl", "delete", deployment])?;
        upgrade("--reset-values", ["7", "true"])?;
        upgrade("--set=transitSwitches=0,tls=false", ["0", "false"])?;
        upgrade("--reset-values", ["0", "false"])
    })
}
