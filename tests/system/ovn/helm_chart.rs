//! The chart as Helm renders it without a cluster. `UPDATE_EXPECT=1` generates the manifest from it.

// The Python package with Helm exists for this CPU only.
#![cfg(target_arch = "x86_64")]

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use expect_test::expect_file;
use serde_json::{Value, json};
use test_harness::programs::python_environment;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/chart");
const MANIFEST: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docker/kubernetes/ovn-ic-db.yaml"
);

const MANIFEST_HEAD: &str = "\
# Three nodes of ovn-ic-db on the hosts' network, in place of Kube-OVN's ovn-ic-server.
# Before `kubectl apply -f`: set TS_NUM, set NODE_IPS to the addresses of the three hosts, label these hosts
# kube-ovn/role=master, and let them have the image. docs/user/reference/packaging.md says more.
#
# Generated from packaging/chart: UPDATE_EXPECT=1 cargo test -p ovn-ic-db-tests helm_chart::manifest
";

const THREE: [&str; 3] = ["192.168.65.3", "192.168.65.4", "192.168.65.5"];

/// Renders the chart in `argv[1]` with the JSON values in `argv[2]`, as the revision `argv[3]` in the namespace
/// `argv[4]`.
const RENDER: &str = "
import json, sys, helm_python
path, values = sys.argv[1], json.loads(sys.argv[2])
with helm_python.Chart.load(path) as chart:
    files = chart.render(values, name='ovn-ic-db', namespace=sys.argv[4], revision=int(sys.argv[3]))
errors = helm_python.lint(path, values=values)['errors']
assert not errors, errors
print('\\n'.join(text.strip() for name, text in sorted(files.items()) if name.endswith('.yaml') and text.strip()))
";

fn render(values: &Value, revision: u32) -> Result<String> {
    render_in("kube-system", values, revision)
}

/// Renders `values`, with those of a new installation for the two that are required without a cluster.
fn render_in(namespace: &str, values: &Value, revision: u32) -> Result<String> {
    let mut all = json!({"transitSwitches": 3, "tls": false});
    for (name, value) in values.as_object().context("an object")? {
        all[name] = value.clone();
    }
    render_only(namespace, &all, revision)
}

fn render_only(namespace: &str, values: &Value, revision: u32) -> Result<String> {
    let output = Command::new(python_environment()?)
        .args(["-c", RENDER, CHART])
        .args([values.to_string(), revision.to_string()])
        .arg(namespace)
        .output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{error}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the template of the pods.
fn template(values: &Value, revision: u32) -> Result<Value> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(&render(values, revision)?)?;
    let deployment = documents.iter().find(|one| one["kind"] == "Deployment");
    Ok(deployment.context("no Deployment")?["spec"]["template"].clone())
}

/// Returns the server's variables of this name.
fn variables<'a>(template: &'a Value, name: &str) -> Vec<&'a Value> {
    let all = template["spec"]["containers"][0]["env"].as_array();
    let named = all.into_iter().flatten().filter(|one| one["name"] == name);
    named.map(|one| &one["value"]).collect()
}

#[test]
fn manifest_is_the_chart_with_three_nodes() -> Result<()> {
    let generated = MANIFEST_HEAD.to_owned() + &render(&json!({"nodes": THREE}), 1)?;
    expect_file![MANIFEST].assert_eq(&generated);
    Ok(())
}

/// `POD_IP` without `NODE_IPS` is an error.
#[test]
fn chart_with_one_node_is_no_cluster() -> Result<()> {
    let pods = template(
        &json!({"nodes": ["192.168.65.3"], "tls": true, "transitSwitches": 0}),
        1,
    )?;
    for name in ["NODE_IPS", "POD_IP"] {
        ensure!(variables(&pods, name).is_empty(), "{pods}");
    }
    ensure!(variables(&pods, "OVN_IC_DB_HTTP") == ["192.168.65.3:6649"]);
    ensure!(variables(&pods, "ENABLE_SSL") == ["true"]);
    ensure!(variables(&pods, "TS_NUM") == ["0"]);
    Ok(())
}

/// The running values are unknown then, and a default would delete transit switches or turn TLS off.
#[test]
fn inherited_values_are_required_without_a_cluster() -> Result<()> {
    for (values, cause) in [
        (json!({"nodes": THREE}), "set transitSwitches and tls:"),
        (
            json!({"nodes": THREE, "tls": false}),
            "set transitSwitches:",
        ),
        (json!({"nodes": THREE, "transitSwitches": 0}), "set tls:"),
    ] {
        let error = render_only("kube-system", &values, 1).err();
        let error = error.context(cause)?.to_string();
        ensure!(error.contains(cause), "{error}");
    }
    Ok(())
}

#[test]
fn pods_can_pull_from_a_private_registry() -> Result<()> {
    let secrets = json!([{"name": "my-registry"}]);
    let pods = template(&json!({"nodes": THREE, "imagePullSecrets": secrets}), 1)?;
    ensure!(pods["spec"]["imagePullSecrets"] == secrets, "{pods}");
    Ok(())
}

/// The kubelet skips a missing item of an optional volume, and the last item of a path wins.
#[test]
fn unseen_secret_is_mounted_with_both_names_of_each_file() -> Result<()> {
    let both = "tls.key:key key:key tls.crt:cert cert:cert";
    for (name, authorities, expected) in [
        (json!(null), "", String::new()),
        (
            json!(" mine "),
            "",
            format!("{both} ca.crt:cacert cacert:cacert"),
        ),
        (
            json!(2027),
            "/var/run/tls/all.pem",
            format!("{both} all.pem:all.pem"),
        ),
        (json!("mine"), "/etc/ovn/cacert", both.to_owned()),
    ] {
        let env = json!({"OVN_IC_DB_CA_CERT": authorities});
        let pods = template(
            &json!({"nodes": THREE, "tls": true, "tlsSecret": name, "env": env}),
            1,
        )?;
        let volumes = pods["spec"]["volumes"].as_array().context("no volumes")?;
        let secret = volumes.iter().find_map(|volume| volume.get("secret"));
        let secret = secret.context("no secret")?;
        let name = name.to_string().replace("null", "kube-ovn-tls");
        ensure!(
            secret["secretName"] == name.trim_matches(['"', ' ']) && secret["optional"] == true,
            "{secret}"
        );
        let items = secret["items"].as_array().into_iter().flatten();
        let items = Vec::from_iter(items.map(|item| format!("{}:{}", item["key"], item["path"])));
        ensure!(items.join(" ").replace('"', "") == expected, "{secret}");
    }
    Ok(())
}

#[test]
fn further_variables_are_texts_and_replace_defaults() -> Result<()> {
    let cases = [
        ("OVN_IC_DB_SCHEMA", json!(25.03), "25.03"),
        ("OVN_IC_DB_CLIENT_MEMORY", json!(536_870_912), "536870912"),
        ("OVN_IC_DB_SCHEMA_UPGRADE", json!(false), "false"),
        ("OVN_LEADER_PROBE_INTERVAL", json!(0), "0"),
        ("OVN_IC_DB_HTTP", json!(""), ""),
        ("TS_NAME", json!("a: \"b\" #c"), "a: \"b\" #c"),
    ];
    let given = cases.iter().map(|(name, value, _)| (*name, value.clone()));
    let pods = template(&json!({"nodes": THREE, "env": Value::from_iter(given)}), 1)?;
    for (name, _, text) in cases {
        ensure!(variables(&pods, name) == [text], "{name}: {pods}");
    }
    Ok(())
}

#[test]
fn names_that_look_like_numbers_stay_texts() -> Result<()> {
    let values = json!({"nodes": THREE, "nodeNames": [12_345_678, "1e3", "true"], "imagePullSecrets": [{"name": "7"}]});
    let documents: Vec<Value> = serde_saphyr::from_multiple(&render_in("2024", &values, 1)?)?;
    let all = json!(documents).to_string();
    ensure!(!all.contains(":2024,") && !all.contains(":2024}"), "{all}");
    for part in [
        r#""namespace":"2024""#,
        r#""values":["12345678"]"#,
        r#""values":["1e3"]"#,
        r#""values":["true"]"#,
        r#"{"name":"7"}"#,
    ] {
        ensure!(all.contains(part), "{part}: {all}");
    }
    Ok(())
}

#[test]
fn only_a_moving_tag_replaces_pods_in_each_upgrade() -> Result<()> {
    for (image, moves, pull) in [
        ("ovn-ic-db:latest-minimal", true, "IfNotPresent"),
        ("registry.example:5000/ovn-ic-db", true, "Always"),
        ("registry.example/ovn-ic-db:0.1.0", false, "IfNotPresent"),
        ("example/ovn-ic-db:latest@sha256:0a", false, "IfNotPresent"),
    ] {
        let values = json!({"nodes": THREE, "image": image});
        let pods = template(&values, 1)?;
        ensure!((pods != template(&values, 2)?) == moves, "{image}");
        for kind in ["initContainers", "containers"] {
            ensure!(pods["spec"][kind][0]["imagePullPolicy"] == pull, "{image}");
        }
    }
    Ok(())
}

#[test]
fn wrong_values_are_rejected_with_their_cause() -> Result<()> {
    for (values, cause) in [
        (json!({}), "set nodes to the addresses"),
        (json!({"nodes": ["master1"]}), "is not an IP address"),
        (
            json!({"nodes": ["[FD07::1]", " fd07:0:00::0001"]}),
            "are the same address",
        ),
        (
            json!({"nodes": THREE, "nodeNames": ["a", "b", "b"]}),
            "one name for each address",
        ),
        (
            json!({"nodes": THREE, "env": {"TS_NUM": 1}}),
            "follows from the value transitSwitches",
        ),
    ] {
        let error = render(&values, 1).err().context(cause)?.to_string();
        ensure!(error.contains(cause), "{error}");
    }
    Ok(())
}

#[test]
fn chart_has_the_version_of_the_program() -> Result<()> {
    let chart = fs::read_to_string(Path::new(CHART).join("Chart.yaml"))?;
    let chart: Value = serde_saphyr::from_str(&chart)?;
    for field in ["version", "appVersion"] {
        ensure!(chart[field] == env!("CARGO_PKG_VERSION"), "{chart}");
    }
    Ok(())
}
