//! The publishers' DaemonSet, as docs/user/zones.md applies it. `tests/soak/publisher` runs its container.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::kubernetes::PUBLISHER_MANIFEST;
use test_harness::manual::{Step, example};
use test_harness::repository;

use super::control_plane::{ControlPlane, NAMESPACE, wait_until};
use crate::soak::publisher::steps_without_and_with_tls;

fn shell(plane: &ControlPlane, line: &str) -> Result<String> {
    plane.run(&["sh", "-ec", line])
}

fn follow(plane: &ControlPlane, steps: &[Step]) -> Result<()> {
    let run = |step: &Step| shell(plane, &step.command).map(drop);
    steps.iter().try_for_each(run)
}

/// Waits until exactly these hosts have a pod that is not being deleted, and returns those pods.
fn wait_for_pods(plane: &ControlPlane, hosts: &[&str]) -> Result<Vec<Value>> {
    let mut pods = Vec::new();
    wait_until(&format!("pods on {hosts:?}"), || {
        pods = plane.pods()?;
        pods.retain(|it| it["metadata"]["deletionTimestamp"].is_null());
        let mut found = Vec::from_iter(pods.iter().map(|it| it["spec"]["nodeName"].as_str()));
        found.sort_unstable();
        Ok(found.into_iter().eq(hosts.iter().copied().map(Some)))
    })
    .with_context(|| plane.logs("kube-"))?;
    Ok(pods)
}

/// Checks that the object which a variable refers to has its key.
fn check_reference(plane: &ControlPlane, kind: &str, reference: &Value) -> Result<Value> {
    let [name, key] = ["name", "key"].map(|it| reference[it].as_str().unwrap_or_default());
    let object = plane.get(&format!("{NAMESPACE}/{kind}/{name}"))?;
    ensure!(object["data"][key].is_string(), "{reference}");
    Ok(object)
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn publishers_follow_the_gateways() -> Result<()> {
    let plane = &ControlPlane::start(3)?;
    let manifest = repository().join(PUBLISHER_MANIFEST);
    fs::copy(manifest, plane.path("ovn-ic-db-publisher.yaml"))?;
    fs::write(plane.path("az1.yaml"), example("kube-ovn.md", "yaml")?)?;
    shell(
        plane,
        "kubectl create serviceaccount default; kubectl apply -f az1.yaml; touch az1.key az1.cert cacert
        kubectl label node host0 host1 ovn.kubernetes.io/ic-gw=true
        kubectl taint node host1 dedicated=gateway:NoSchedule",
    )?;

    let (plain, tls) = steps_without_and_with_tls("zones.md#start-kube-ovns-publishers")?;
    follow(plane, &plain)?;
    let pods = wait_for_pods(plane, &["host0", "host1"])?;
    let pod = &pods[0]["spec"];
    let variables = &pod["containers"][0]["env"];
    check_reference(
        plane,
        "configmaps",
        &variables[0]["valueFrom"]["configMapKeyRef"],
    )?;
    // The API server has added no volume with a token.
    ensure!(!pod["volumes"].to_string().contains("Token"), "{pod}");

    shell(
        plane,
        "kubectl label --overwrite node host0 ovn.kubernetes.io/ic-gw=false
        kubectl label node host2 ovn.kubernetes.io/ic-gw=true",
    )?;
    wait_for_pods(plane, &["host1", "host2"])?;

    follow(plane, &tls)?;
    let secret = check_reference(plane, "secrets", &variables[1]["valueFrom"]["secretKeyRef"])?;
    let keys = secret["data"].as_object().context("no data")?.keys();
    let mut keys = Vec::from_iter(keys);
    keys.sort_unstable();
    ensure!(keys == ["ENABLE_SSL", "cacert", "cert", "key"], "{keys:?}");
    let mut volumes = pod["volumes"].as_array().context("no volumes")?.iter();
    ensure!(volumes.any(|it| it["secret"]["secretName"] == secret["metadata"]["name"]));
    Ok(())
}
