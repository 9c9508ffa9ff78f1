//! Checks that the settings in the Kubernetes manifest are known and valid.

use std::collections::BTreeMap;
use std::ffi::OsString;

use serde_json::Value;

use crate::switches::{DesiredSwitches, Families};
use crate::variables::VARIABLES;
use crate::{Environment, PodSettings, RunFlags, Settings};

const MANIFEST: &str = include_str!("../../../docker/kubernetes/ovn-ic-db.yaml");

/// Returns the pod specification of the manifest.
fn pods() -> Value {
    let documents: Vec<Value> = serde_saphyr::from_multiple(MANIFEST).expect("YAML");
    let deployment = documents
        .iter()
        .find(|document| document["kind"] == "Deployment")
        .expect("a deployment");
    deployment["spec"]["template"]["spec"].clone()
}

/// Returns the environment of the server as Kubernetes sets it on the second node.
fn variables() -> BTreeMap<String, String> {
    let pods = pods();
    let variables = &pods["containers"][0]["env"];
    let variables = variables.as_array().expect("variables").iter();
    variables
        .map(|variable| {
            let name = variable["name"].as_str().expect("a name").to_owned();
            let field = &variable["valueFrom"]["fieldRef"]["fieldPath"];
            let value = match field.as_str() {
                None => variable["value"].as_str().expect("a value"),
                Some("status.podIP" | "status.podIPs") => "192.168.65.4",
                Some("metadata.name") => "ovn-ic-server-5d9c-x2x",
                Some("metadata.namespace") => "kube-system",
                Some(other) => panic!("{other}"),
            };
            (name, value.replace("$(POD_IP)", "192.168.65.4"))
        })
        .collect()
}

#[test]
fn manifest_configures_a_cluster_of_three_nodes() {
    let set = variables();
    for name in set.keys() {
        let known = VARIABLES.iter().any(|variable| variable.name == name);
        assert!(known, "{name}");
    }
    let environment = |name: &str| match name {
        "KUBERNETES_SERVICE_HOST" => Some(OsString::from("10.96.0.1")),
        name => set.get(name).map(OsString::from),
    };
    assert_eq!(pods()["enableServiceLinks"], false);
    let settings =
        Settings::resolve(&RunFlags::default(), &Environment::new(&environment)).expect("settings");
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    let cluster = settings.cluster.expect("a cluster");
    assert_eq!(cluster.nodes.all.len(), 3);
    assert_eq!(cluster.nodes.own.to_string(), "192.168.65.4");
    assert_eq!(settings.listen, Vec::from_iter(cluster.nodes.own.ip()));
    let http = settings.http.map(|place| place.to_string());
    assert_eq!(http.as_deref(), Some("192.168.65.4:6649"));
    assert!(settings.tls.is_none());
    let wanted = DesiredSwitches::Number {
        count: 3,
        families: Families::V4,
    };
    assert_eq!(settings.transit_switches, wanted);
    let PodSettings {
        name, namespace, ..
    } = settings.pod.expect("a pod");
    assert_eq!(name, "ovn-ic-server-5d9c-x2x");
    assert_eq!(namespace.as_deref(), Some("kube-system"));
}
