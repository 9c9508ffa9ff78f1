//! The takeover of the pod that Kube-OVN has after v1.17, in which each database has a container of its own.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::manual::steps;

use super::CHART;
use super::manual::{follow, install, old_deployment, write_installer};
use super::release::{Release, earlier_chart, nodes, with_masters};
use super::secrets::{KUBE_OVN_NAMES, create_secret};

const THREE: [usize; 3] = [0, 1, 2];
const PLAINTEXT: &str = "OVN_IC_DB_PLAINTEXT";
const SECTION: &str = "kubernetes.md#if-the-pod-has-three-containers";

/// Returns Kube-OVN's Deployment. `tls` has the value of `ENABLE_SSL`, or its source.
fn deployment(mut tls: Value) -> Value {
    tls["name"] = json!("ENABLE_SSL");
    let push = |list: &mut Value, item| list.as_array_mut().expect("a list").push(item);
    let mut deployment = old_deployment(THREE);
    let pod = &mut deployment["spec"]["template"]["spec"];
    let secret = json!({"secretName": "kube-ovn-tls", "optional": true});
    push(
        &mut pod["volumes"],
        json!({"name": "kube-ovn-tls", "secret": secret}),
    );
    pod["shareProcessNamespace"] = json!(true);
    let single = pod["containers"][0].take();
    let containers =
        [("server", "manager"), ("nb", "nb"), ("sb", "sb")].map(|(name, component)| {
            let mut container = single.clone();
            container["name"] = json!(format!("ovn-ic-{name}"));
            container["command"] = json!(["/kube-ovn/start-ic-component.sh"]);
            push(&mut container["env"], tls.clone());
            push(
                &mut container["env"],
                json!({"name": "OVN_IC_COMPONENT", "value": component}),
            );
            push(
                &mut container["volumeMounts"],
                json!({"name": "kube-ovn-tls", "mountPath": "/var/run/tls"}),
            );
            container
        });
    pod["containers"] = json!(containers);
    deployment
}

fn take_over(release: &Release, chart: &str, further: &[&str]) -> Result<String> {
    let three = nodes(&THREE);
    let flags = [three.as_str(), "--take-ownership", "--force-conflicts"];
    release.upgrade_to(chart, &[&flags, further].concat())
}

/// Checks that a takeover is refused and changes nothing, and returns the commands that it prints.
fn printed_commands(release: &Release) -> Result<[String; 3]> {
    let list = [
        "kubectl",
        "get",
        "deployments,secrets,serviceaccounts",
        "--output=jsonpath={.items[*].metadata['name','generation']}",
    ];
    let before = release.plane.run(&list)?;
    let error = take_over(release, CHART, &[])
        .err()
        .context("not refused")?
        .to_string();
    ensure!(release.plane.run(&list)? == before);
    let lines = error.lines().map(str::trim);
    let commands = lines
        .filter(|line| line.starts_with("kubectl "))
        .map(str::to_owned);
    <[String; 3]>::try_from(Vec::from_iter(commands))
        .ok()
        .context(error)
}

fn shell(release: &Release, line: &str) -> Result<()> {
    release.plane.run(&["sh", "-ec", line]).map(drop)
}

fn container_names(release: &Release) -> Result<Vec<Value>> {
    let template = release.pod_template()?;
    let containers = template["spec"]["containers"]
        .as_array()
        .into_iter()
        .flatten();
    Ok(containers
        .map(|container| container["name"].clone())
        .collect())
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn printed_steps_keep_the_quorum_and_tls_and_so_does_the_way_back() -> Result<()> {
    with_masters(3, |release| {
        create_secret(release, "kube-ovn-tls", &KUBE_OVN_NAMES)?;
        install(release, &deployment(json!({"value": "true"})))?;
        let old = release.pod_template()?;

        let printed = printed_commands(release)?;
        let words = |line: &str| {
            Vec::from_iter(line.split_whitespace().filter(|word| *word != "\\")).join(" ")
        };
        let documented = Vec::from_iter(steps(SECTION)?.iter().map(|step| words(&step.command)));
        ensure!(
            printed.iter().all(|line| documented.contains(line)),
            "{printed:?}"
        );

        // The operator gives up before the third step.
        let [pause, patch, resume] = &printed;
        shell(
            release,
            &format!("{pause}; {patch}; bash install-ic-server.sh; {resume}"),
        )?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(0)?;
        ensure!(release.pod_template()? == old);

        follow(release, SECTION)?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;
        ensure!(container_names(release)? == ["ovn-ic-server"]);
        release.wait_for_leader_labels()?;
        release.check_row(&THREE)?;
        release.check_plaintext_is_refused(&THREE)?;

        follow(release, "kubernetes.md#go-back")?;
        release.wait_for_rollout(&THREE)?;
        release.check_replaced_with_quorum(3)?;
        ensure!(release.pod_template()? == old);
        release.check_row(&THREE)
    })
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn plaintext_stays_as_it_was_with_each_form_of_the_pod() -> Result<()> {
    with_masters(3, |release| {
        release.kubelet.stop();
        let start_from = |deployment: &Value| {
            shell(
                release,
                "helm uninstall --ignore-not-found ovn-ic-db; kubectl delete --ignore-not-found deployment ovn-ic-server",
            )?;
            write_installer(release, deployment)?;
            shell(release, "bash install-ic-server.sh")
        };
        let prepare = || {
            let [pause, patch, _] = printed_commands(release)?;
            shell(release, &format!("{pause}; {patch}"))
        };
        let check_takeover = |flags: &[&str], expected: &str| {
            let notes = take_over(release, CHART, flags)?;
            let found = release.variable(PLAINTEXT)?;
            ensure!(
                found == expected && notes.contains("rollout resume"),
                "{found}: {notes}"
            );
            Ok(())
        };
        let (off, on) = (
            deployment(json!({"value": "false"})),
            deployment(json!({"value": "true"})),
        );

        // Without TLS, and with a container of the user's own, which stays.
        let mut changed = off.clone();
        let containers = &mut changed["spec"]["template"]["spec"]["containers"];
        containers[1]["command"] = json!(["bash"]);
        containers[1]["args"] = json!(["start-ic-component.sh"]);
        let own = json!({"name": "logs", "image": "logs"});
        containers.as_array_mut().context("a list")?.push(own);
        start_from(&changed)?;
        prepare()?;
        check_takeover(&["--set=tls=true"], "allow")?;
        ensure!(container_names(release)? == ["ovn-ic-server", "logs"]);

        // A later upgrade keeps the refusal, and the installer then brings the three containers back.
        start_from(&on)?;
        let old = release.pod_template()?;
        prepare()?;
        check_takeover(&[], "refuse")?;
        check_takeover(&["--reset-values"], "refuse")?;
        follow(release, "kubernetes.md#go-back-after-an-upgrade")?;
        ensure!(release.pod_template()? == old);

        let source = json!({"configMapKeyRef": {"name": "settings", "key": "tls"}});
        start_from(&deployment(json!({"valueFrom": source})))?;
        prepare()?;
        let flag = format!("--set env.{PLAINTEXT}=refuse");
        let error = take_over(release, CHART, &[])
            .err()
            .context("not refused")?;
        ensure!(error.to_string().contains(&flag), "{error}");
        check_takeover(&Vec::from_iter(flag.split(' ')), "refuse")?;

        Ok(())
    })
}

/// The chart of 0.12.0 replaces only the first container, and allows plaintext.
#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn printed_steps_repair_a_takeover_by_the_earlier_chart() -> Result<()> {
    with_masters(3, |release| {
        release.kubelet.stop();
        write_installer(release, &deployment(json!({"value": "true"})))?;
        shell(release, "bash install-ic-server.sh")?;
        take_over(release, &earlier_chart()?, &[])?;
        let [pause, patch, _] = printed_commands(release)?;
        shell(release, &format!("{pause}; {patch}"))?;
        take_over(release, CHART, &["--reuse-values"])?;
        ensure!(container_names(release)? == ["ovn-ic-server"]);
        ensure!(release.variable(PLAINTEXT)? == "refuse");
        Ok(())
    })
}
