//! Installations and upgrades against a real control plane. `make kubernetes-test` runs them.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::programs::earlier_ovn_ic_db;

use super::CHART;
use super::control_plane::NAMESPACE;
use super::kubelet::{EARLIER_IMAGE, MISSING_IMAGE, Pod};
use super::release::{Release, earlier_chart, nodes, with_masters};

const THREE: [usize; 3] = [0, 1, 2];
const PLAINTEXT: &str = "OVN_IC_DB_PLAINTEXT";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/kube-system/deployments";

fn image(name: &str) -> String {
    format!("--set=image={name}")
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn pods_run_only_on_the_hosts_of_nodes() -> Result<()> {
    with_masters(5, |release| {
        release.check_rejected(&[&nodes(&[0, 1, 7])], "no Kubernetes node has the address")?;
        let second_addresses = "--set=nodes={fd77:a0::1,fd77:a1::1,fd77:a2::1}";
        release.check_rejected(&[second_addresses], "use 10.77.1.1 instead of fd77:a0::1")?;
        let spelled = "--set=nodes={[FD77:00A3:0::0001]}";
        let rendered = release.upgrade(&[spelled, "--dry-run=server"])?;
        ensure!(rendered.contains(r#"values: ["host3"]"#), "{rendered}");

        let hosts = [1, 3, 4];
        for _ in 0..2 {
            release.upgrade(&[&nodes(&hosts)])?;
            release.wait_for_rollout(&hosts)?;
        }
        // The tag is `latest`, so the upgrade has replaced the pods, although no value differs.
        release.check_replaced_with_quorum(3)?;
        release.wait_for_leader_labels()
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn node_names_place_pods_without_lookup() -> Result<()> {
    with_masters(5, |release| {
        let (plane, hosts) = (&release.plane, [0, 2, 4]);
        let names = "--set=nodeNames={host0,host2,host4}";
        let values = "--set=transitSwitches=3,tls=false";
        let rendered = plane.run(&["helm", "template", CHART, &nodes(&hosts), names, values])?;
        fs::write(plane.path("rendered.yaml"), rendered)?;
        plane.run(&["kubectl", "apply", "--filename=rendered.yaml"])?;
        release.wait_for_rollout(&hosts)?;
        release.wait_for_leader_labels()
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn corrected_image_rolls_out_and_a_healthy_cluster_keeps_its_quorum() -> Result<()> {
    with_masters(3, |release| {
        let three = nodes(&THREE);
        release.upgrade(&[&three, &image(MISSING_IMAGE)])?;
        release.wait_for_pods(3, MISSING_IMAGE)?;
        // Kubernetes may replace any pod first. That of the first node would become ready alone, so it is made the last.
        let pods = release.pods()?;
        let first = pods.iter().map(Pod).find(|pod| pod.host() == Some(0));
        let first = first.context("no pod on the first host")?;
        let cost = "controller.kubernetes.io/pod-deletion-cost=1";
        let plane = &release.plane;
        plane.run(&["kubectl", "annotate", "pod", first.name(), cost])?;
        release.upgrade(&[&three, &image("ovn-ic-db:1")])?;
        release.wait_for_rollout(&THREE)?;
        release.write_row(&THREE)?;

        // Nothing of that upgrade stays that would later stop all pods at once.
        plane.run(&["kubectl", "rollout", "restart", "deployment/ovn-ic-server"])?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;

        release.upgrade(&[&three, &image(MISSING_IMAGE)])?;
        release.wait_for_pods(1, MISSING_IMAGE)?;
        release.upgrade(&[&three, &image("ovn-ic-db:2")])?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;

        plane.run(&["helm", "rollback", "ovn-ic-db", "2"])?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;
        release.check_row(&THREE)
    })
}

/// Turns the single node on host 1 into a cluster.
fn grow(release: &Release) -> Result<()> {
    release.wait_for_rollout(&[1])?;
    release.write_row(&[1])?;
    // Host 0 would create an empty cluster.
    release.check_rejected(&[&nodes(&THREE)], "put 10.77.2.1 first")?;
    release.upgrade(&[&nodes(&[1, 0, 2]), &image("ovn-ic-db:1")])?;
    release.wait_for_rollout(&THREE)?;
    release.check_row(&THREE)
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn one_node_becomes_three_with_its_data() -> Result<()> {
    with_masters(4, |release| {
        for _ in 0..2 {
            release.upgrade(&[&nodes(&[1])])?;
            release.wait_for_rollout(&[1])?;
        }
        grow(release)
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn host_is_replaced_only_after_the_removal_of_its_member() -> Result<()> {
    with_masters(4, |release| {
        release.upgrade(&[&nodes(&THREE)])?;
        release.wait_for_rollout(&THREE)?;
        release.write_row(&THREE)?;
        let hosts = [0, 1, 3];
        release.check_rejected(&[&nodes(&hosts)], "would lose its quorum without 10.77.3.1")?;
        release.check_rejected(&[&nodes(&[0])], "would lose its quorum")?;

        release.exchange_third_member()?;
        release.upgrade(&[&nodes(&hosts)])?;
        release.wait_for_rollout(&hosts)?;
        release.check_replaced_with_quorum(3)?;
        release.check_row(&hosts)
    })
}

/// Installs the earlier chart with the earlier program.
fn install_earlier(release: &Release, hosts: &[usize]) -> Result<()> {
    earlier_ovn_ic_db()?;
    release.upgrade_to(&earlier_chart()?, &[&nodes(hosts), &image(EARLIER_IMAGE)])?;
    release.wait_for_rollout(hosts)
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn earlier_release_is_upgraded_with_quorum_and_data() -> Result<()> {
    with_masters(4, |release| {
        install_earlier(release, &THREE)?;
        release.write_row(&THREE)?;
        // First only the chart, then the program.
        for further in [&[][..], &[image("ovn-ic-db:1").as_str()]] {
            let before = release.pod_template()?;
            release.upgrade(&[&["--reuse-values"], further].concat())?;
            release.wait_for_rollout(&THREE)?;
            // A chart that renders the same pods must restart none.
            let is_same = further.is_empty() && release.pod_template()? == before;
            release.check_replaced_with_quorum(if is_same { 0 } else { 3 })?;
            release.wait_for_leader_labels()?;
            release.check_row(&THREE)?;
            ensure!(release.variable(PLAINTEXT)?.is_null());
        }
        Ok(())
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn upgrade_inherits_refused_plaintext_and_allows_it_only_after_kube_ovn() -> Result<()> {
    with_masters(1, |release| {
        let (plane, one, missing) = (&release.plane, nodes(&[0]), image(MISSING_IMAGE));
        // Each step has the flags of an upgrade, and the variable's value after it.
        let check = |steps: &[(&[&str], Value)]| {
            steps.iter().try_for_each(|(flags, expected)| {
                let fixed = [
                    one.as_str(),
                    &missing,
                    "--take-ownership",
                    "--force-conflicts",
                ];
                release.upgrade(&[&fixed, *flags].concat())?;
                let found = release.variable(PLAINTEXT)?;
                ensure!(found == *expected, "{flags:?}: {found}");
                Ok(())
            })
        };
        let set = |value: &str| format!("--set=env.{PLAINTEXT}={value}");
        let (unset, allowed) = ((&[][..], Value::Null), (&[][..], json!("allow")));
        check(&[unset.clone(), unset.clone()])?;
        check(&[(&[&set("allow")], json!("allow")), unset.clone()])?;
        let (refuse, refused) = (set("refuse"), (&[][..], json!("refuse")));
        let require_tls = (&["--set=tls=true", &refuse][..], json!("refuse"));
        check(&[require_tls.clone(), refused.clone(), refused.clone()])?;
        check(&[(&[&set("")], json!("")), unset.clone(), require_tls])?;
        plane.run(&["kubectl", "delete", "deployment", "ovn-ic-server"])?;
        check(&[refused, (&["--set=tls=false"], Value::Null), unset.clone()])?;

        plane.run(&["helm", "uninstall", "ovn-ic-db"])?;
        let labels = json!({"app": "ovn-ic-server"});
        let container = json!({"name": "ovn-ic-server", "image": MISSING_IMAGE, "command": ["/kube-ovn/start-ic-db.sh"]});
        let of_kube_ovn = json!({"metadata": {"name": "ovn-ic-server"}, "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        }});
        plane.request("POST", DEPLOYMENTS, &of_kube_ovn)?;
        check(&[allowed.clone(), allowed.clone()])?;
        plane.run(&["kubectl", "delete", "deployment", "ovn-ic-server"])?;
        check(&[allowed, (&[&set("")], json!("")), unset])
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn earlier_single_node_becomes_three_with_its_data() -> Result<()> {
    with_masters(4, |release| {
        install_earlier(release, &[1])?;
        grow(release)
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn server_may_change_only_the_leader_labels_of_its_own_pod() -> Result<()> {
    with_masters(3, |release| {
        let plane = &release.plane;
        release.upgrade(&[&nodes(&THREE)])?;
        release.wait_for_rollout(&THREE)?;
        release.wait_for_leader_labels()?;
        let pods = release.pods()?;
        let (own, peer) = (Pod(&pods[0]), Pod(&pods[1]));
        // No scheduler has this name, so the pod never runs.
        let other = json!({"metadata": {"name": "other"}, "spec": {
            "serviceAccountName": "other", "schedulerName": "none",
            "containers": [{"name": "other", "image": "other"}],
        }});
        plane.run(&["kubectl", "create", "serviceaccount", "other"])?;
        plane.request("POST", &format!("{NAMESPACE}/pods"), &other)?;

        let token = fs::read_to_string(own.account(plane).join("token"))?;
        let patch = |pod: &str, patch: &Value| {
            let (token, patch) = (format!("--token={token}"), format!("--patch={patch}"));
            plane.run(&["kubectl", "patch", "pod", pod, &token, &patch])
        };
        let labels = |labels: Value| json!({"metadata": {"labels": labels}});
        let leader = labels(json!({"ovn-ic-nb-leader": "changed"}));
        patch(own.name(), &leader)?;
        let container = json!({"name": "ovn-ic-server", "image": "other"});
        for (pod, change) in [
            (peer.name(), leader.clone()),
            ("other", leader),
            (own.name(), labels(json!({"new": "label"}))),
            (own.name(), labels(json!({"type": "changed"}))),
            (own.name(), labels(json!({"type": null}))),
            (own.name(), json!({"metadata": {"annotations": {"a": "b"}}})),
            (own.name(), json!({"spec": {"containers": [container]}})),
        ] {
            let error = patch(pod, &change).err();
            let error = error.with_context(|| format!("{pod}: {change} is allowed"))?;
            ensure!(error.to_string().contains("may change only"), "{error}");
        }
        Ok(())
    })
}
