//! The compose files, with one node and with three.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::container::compose::Composed;
use test_harness::container::docker::run;
use test_harness::container::{HostNetwork, Sandbox};
use test_harness::wait::eventually;
use test_harness::world::ctl::Ctl;

const HEALTH: [&str; 2] = ["ovn-ic-db", "health"];

/// Checks the configuration that compose prints: every variable is documented, and no service has privileges.
fn check_config(composed: &Composed) -> Result<()> {
    let config: Value = serde_saphyr::from_str(&composed.run(&["config"])?)?;
    let known = include_str!("../../../../docs/user/reference/settings.md");
    let services = config["services"].as_object().context("services")?;
    for (name, service) in services {
        let variables = service["environment"].as_object().context("environment")?;
        for variable in variables.keys() {
            let known = known.contains(&format!("| `{variable}` |"));
            ensure!(known, "{name}: {variable}");
        }
        ensure!(service["cap_drop"][0] == "ALL", "{name}: {service}");
        ensure!(service["read_only"] == true, "{name}: {service}");
        ensure!(service["privileged"].is_null() && service["cap_add"].is_null());
    }
    Ok(())
}

#[test]
fn single_node_uses_host_network_and_directories() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let host = sandbox.folder().join("host");
    for folder in ["etc/ovn", "var/run/ovn", "var/log/ovn"] {
        fs::create_dir_all(host.join(folder))?;
    }
    // The test replaces this setting by a stand-in.
    let file: Value = serde_saphyr::from_str(include_str!("../../../../docker/compose.yaml"))?;
    ensure!(file["services"]["one"]["network_mode"] == "host");
    let network = HostNetwork::new(&sandbox)?;
    let composed = Composed::one(&sandbox, &network, &host)?;
    check_config(&composed)?;
    composed.up()?;
    let container = composed.container("one")?;
    container.wait_for(&HEALTH)?;
    network.wait_for_transit_switch()?;
    ensure!(host.join("etc/ovn/ovn_ic_sb_db.db").is_file());
    ensure!(host.join("var/run/ovn/ovn_ic_sb_db.pid").is_file());
    container.stop()
}

/// The file at the top level only adds the build, so what the next test shows holds for it too.
#[test]
fn top_level_file_has_the_nodes_of_profile_three() -> Result<()> {
    let read = |name: &str| -> Result<Value> {
        let path = test_harness::repository().join(name);
        let file = format!("--file={}", path.display());
        let line = [&file, "--profile=three", "config"];
        let mut config: Value =
            serde_saphyr::from_str(&run("docker-compose", "docker-compose", &line)?)?;
        let services = config["services"].as_object_mut().context("services")?;
        services.remove("one");
        for service in services.values_mut().filter_map(Value::as_object_mut) {
            for key in ["profiles", "build", "pull_policy", "depends_on"] {
                service.remove(key);
            }
        }
        let subnet = &config["networks"]["nodes"]["ipam"];
        Ok(json!([config["services"], subnet]))
    };
    let (top, three) = (read("compose.yaml")?, read("docker/compose.yaml")?);
    ensure!(top == three, "{top:#}\n{three:#}");
    Ok(())
}

/// A default would delete the switches of an installation that was started in another shell.
#[test]
fn number_of_switches_comes_only_from_the_shell() -> Result<()> {
    for name in ["compose.yaml", "docker/compose.yaml"] {
        let file = format!("--file={}", test_harness::repository().join(name).display());
        for (variable, passed) in [("--unset=TS_NUM", Value::Null), ("TS_NUM=5", json!("5"))] {
            let line = [
                variable,
                "docker-compose",
                &file,
                "--profile=one",
                "--profile=three",
                "config",
            ];
            let config: Value = serde_saphyr::from_str(&run("env", "coreutils", &line)?)?;
            for service in config["services"].as_object().context("services")?.values() {
                ensure!(
                    service["environment"]["TS_NUM"] == passed,
                    "{name}: {service}"
                );
            }
        }
    }
    Ok(())
}

#[test]
fn three_nodes_tolerate_one_failure() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let composed = Composed::three(&sandbox)?;
    check_config(&composed)?;
    composed.up()?;
    let nodes = ["node1", "node2", "node3"].map(|service| composed.container(service));
    let nodes = nodes.into_iter().collect::<Result<Vec<_>>>()?;
    for node in &nodes {
        node.wait_for(&HEALTH)?;
    }
    let subnet = composed.subnet();
    let remotes = [11, 12, 13].map(|last| format!("tcp:{subnet}.{last}:6645"));
    let zones = Ctl::new("ovn-ic-nbctl", "ovn-ic", &remotes.join(","))?;
    eventually(|| zones.run("--may-exist ts-add one"))?;
    // The cluster tolerates a failure only when all three have joined.
    let members = "ovn-ic-db cluster members | grep 'Quorum: 3 of 3'";
    nodes[0].wait_for(&["sh", "-c", members])?;
    nodes[0].kill()?;
    eventually(|| zones.run("--may-exist ts-add two"))?;
    // The node restarts with its volume.
    nodes[0].start()?;
    nodes[0].wait_for(&HEALTH)?;
    let own = Ctl::new("ovn-ic-nbctl", "ovn-ic", &remotes[0])?;
    eventually(|| {
        let list = own.run("--no-leader-only ts-list")?;
        let all = ["(ts)", "(one)", "(two)"];
        ensure!(all.iter().all(|name| list.contains(name)), "{list}");
        Ok(())
    })
}
