//! The manifest for Kubernetes: every field is known to the API, and references between its objects are correct.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context, Result, ensure};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use test_harness::kubernetes::{Manifest, publisher_pod};

const NAME: &str = "ovn-ic-server";
const NAMESPACE: &str = "kube-system";

fn is_named(metadata: &ObjectMeta) -> Result<()> {
    ensure!(
        metadata.name.as_deref() == Some(NAME) && metadata.namespace.as_deref() == Some(NAMESPACE),
        "{metadata:?}"
    );
    Ok(())
}

/// Returns whether a selector matches the pods by labels alone.
fn matches_labels(selector: &LabelSelector, labels: &BTreeMap<String, String>) -> bool {
    let wanted = selector.match_labels.clone().unwrap_or_default();
    selector.match_expressions.is_none()
        && !wanted.is_empty()
        && wanted
            .iter()
            .all(|(name, value)| labels.get(name) == Some(value))
}

#[test]
fn selectors_match_pods() -> Result<()> {
    let manifest = Manifest::read()?;
    let spec = manifest.deployment.spec.as_ref().context("spec")?;
    let metadata = spec.template.metadata.as_ref().context("metadata")?;
    let labels = metadata.labels.clone().unwrap_or_default();
    ensure!(matches_labels(&spec.selector, &labels));
    let budget = manifest.budget.spec.as_ref().context("spec")?;
    ensure!(matches_labels(
        budget.selector.as_ref().context("selector")?,
        &labels
    ));
    ensure!(format!("{:?}", budget.max_unavailable).contains("Int(1)"));
    let affinity = manifest.pod()?.affinity.as_ref();
    let apart = affinity.and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    let apart = apart.and_then(|apart| {
        apart
            .required_during_scheduling_ignored_during_execution
            .as_deref()
    });
    let [term] = apart.context("no anti-affinity")? else {
        anyhow::bail!("{apart:?}")
    };
    ensure!(term.topology_key == "kubernetes.io/hostname");
    ensure!(matches_labels(
        term.label_selector.as_ref().context("selector")?,
        &labels
    ));
    // A selector must not depend on labels that change.
    ensure!(!labels.keys().any(|name| name.ends_with("-leader")));
    Ok(())
}

#[test]
fn role_allows_only_get_and_patch_of_pods() -> Result<()> {
    let manifest = Manifest::read()?;
    for metadata in [
        &manifest.deployment.metadata,
        &manifest.account.metadata,
        &manifest.role.metadata,
        &manifest.binding.metadata,
        &manifest.budget.metadata,
    ] {
        is_named(metadata)?;
    }
    let rules = manifest.role.rules.as_deref().unwrap_or_default();
    let [rule] = rules else {
        anyhow::bail!("{rules:?}")
    };
    let words = |words: Option<&Vec<String>>| words.map(|words| words.join(" "));
    ensure!(words(rule.api_groups.as_ref()).as_deref() == Some(""));
    ensure!(words(rule.resources.as_ref()).as_deref() == Some("pods"));
    ensure!(rule.verbs.join(" ") == "get patch", "{rule:?}");
    let role = &manifest.binding.role_ref;
    ensure!((role.kind.as_str(), role.name.as_str()) == ("Role", NAME));
    let subjects = manifest.binding.subjects.as_deref().unwrap_or_default();
    let [subject] = subjects else {
        anyhow::bail!("{subjects:?}")
    };
    ensure!((subject.kind.as_str(), subject.name.as_str()) == ("ServiceAccount", NAME));
    ensure!(subject.namespace.as_deref() == Some(NAMESPACE));
    let pod = manifest.pod()?;
    ensure!(pod.service_account_name.as_deref() == Some(NAME));
    ensure!(pod.automount_service_account_token == Some(true));
    Ok(())
}

#[test]
fn pod_has_few_privileges_and_the_variables_of_kube_ovn() -> Result<()> {
    let manifest = Manifest::read()?;
    let pod = manifest.pod()?;
    let server = manifest.server()?;
    ensure!(pod.host_network == Some(true));
    let security = server
        .security_context
        .as_ref()
        .context("securityContext")?;
    ensure!(security.run_as_user == Some(0));
    ensure!(security.read_only_root_filesystem == Some(true));
    let capabilities = security.capabilities.clone().unwrap_or_default();
    ensure!(capabilities.drop == Some(vec!["ALL".to_owned()]));
    let added = capabilities.add.unwrap_or_default();
    ensure!(added == ["CHOWN", "DAC_OVERRIDE", "FOWNER"], "{added:?}");
    let variables = server.env.as_deref().unwrap_or_default().iter();
    let variables: BTreeSet<&str> = variables.map(|variable| variable.name.as_str()).collect();
    let wanted = "ENABLE_SSL NODE_IPS OVN_IC_DB_HTTP OVN_LEADER_PROBE_INTERVAL POD_IP POD_IPS POD_NAME POD_NAMESPACE TS_NUM";
    ensure!(variables == wanted.split(' ').collect(), "{variables:?}");
    Ok(())
}

/// Kubernetes expands `$(POD_IP)` only if `POD_IP` is defined first.
#[test]
fn metrics_listen_on_pod_address() -> Result<()> {
    let manifest = Manifest::read()?;
    let server = manifest.server()?;
    let variables = server.env.as_deref().unwrap_or_default();
    let position = |name: &str| variables.iter().position(|variable| variable.name == name);
    let http = position("OVN_IC_DB_HTTP").context("no HTTP")?;
    ensure!(variables[http].value.as_deref() == Some("$(POD_IP):6649"));
    ensure!(position("POD_IP").is_some_and(|address| address < http));
    let ports = server.ports.as_deref().unwrap_or_default();
    ensure!(ports.iter().any(|port| port.container_port == 6649));
    Ok(())
}

#[test]
fn mounts_have_volumes() -> Result<()> {
    let manifest = Manifest::read()?;
    let volumes = manifest.pod()?.volumes.as_deref().unwrap_or_default();
    let volumes: BTreeSet<&str> = volumes.iter().map(|volume| volume.name.as_str()).collect();
    for container in [manifest.server()?, manifest.preparation()?] {
        let mounts = container.volume_mounts.as_deref().unwrap_or_default();
        let paths: Vec<&str> = mounts
            .iter()
            .map(|mount| mount.mount_path.as_str())
            .collect();
        for path in ["/etc/ovn", "/var/run/ovn", "/var/log/ovn"] {
            ensure!(paths.contains(&path), "{}: {paths:?}", container.name);
        }
        for mount in mounts {
            ensure!(volumes.contains(mount.name.as_str()), "{mount:?}");
        }
    }
    Ok(())
}

/// The directories on the hosts are those of Kube-OVN's installer, so the pods use its databases. The installer's pods
/// mount `/etc/origin/ovn` as `/etc/ovn`.
#[test]
fn host_directories_match_kube_ovn_installer() -> Result<()> {
    let manifest = Manifest::read()?;
    let volumes = manifest.pod()?.volumes.as_deref().unwrap_or_default();
    let folders = [
        ("/etc/ovn", "/etc/origin/ovn"),
        ("/var/run/ovn", "/run/ovn"),
        ("/var/log/ovn", "/var/log/ovn"),
    ];
    for container in [manifest.server()?, manifest.preparation()?] {
        let mounts = container.volume_mounts.as_deref().unwrap_or_default();
        let volume = |inside: &str| {
            let mount = mounts.iter().find(|mount| mount.mount_path == inside);
            let mount = mount.with_context(|| format!("{}: {inside}", container.name))?;
            let volume = volumes.iter().find(|volume| volume.name == mount.name);
            Ok::<_, anyhow::Error>((mount, volume.with_context(|| mount.name.clone())?))
        };
        for (inside, outside) in folders {
            let (mount, volume) = volume(inside)?;
            let folder = volume.host_path.as_ref().map(|folder| folder.path.as_str());
            ensure!(folder == Some(outside), "{inside}: {volume:?}");
            // With a subdirectory or a read-only mount, the pods would not use the same databases.
            let whole = mount.sub_path.is_none() && mount.sub_path_expr.is_none();
            ensure!(whole && mount.read_only != Some(true), "{mount:?}");
        }
        let has_keys = mounts
            .iter()
            .any(|mount| mount.mount_path == "/var/run/tls");
        if has_keys {
            let backups = volume("/var/backups")?
                .1
                .host_path
                .as_ref()
                .context("no path")?;
            ensure!(
                !folders.iter().any(|it| backups.path.starts_with(it.1)),
                "{backups:?}"
            );
            let (mount, volume) = volume("/var/run/tls")?;
            let secret = volume.secret.as_ref().context("no secret")?;
            ensure!(secret.secret_name.as_deref() == Some("kube-ovn-tls"));
            // The secret does not exist without TLS.
            ensure!(secret.optional == Some(true) && mount.read_only == Some(true));
        }
        ensure!(has_keys == (container.name == manifest.server()?.name));
    }
    Ok(())
}

/// The alert about memory must fire before the pod reaches its limit.
#[test]
fn memory_alert_fires_below_limit() -> Result<()> {
    let manifest = Manifest::read()?;
    let limits = manifest
        .server()?
        .resources
        .as_ref()
        .and_then(|r| r.limits.as_ref());
    let limit = limits.and_then(|limits| limits.get("memory"));
    let limit = limit.and_then(|limit| limit.0.strip_suffix("Gi"));
    let limit = limit.context("no limit in Gi")?.parse::<u64>()? << 30;
    let rules = test_harness::repository().join("docker/prometheus/alerts.yaml");
    let rules = fs::read_to_string(rules)?;
    let threshold = rules
        .lines()
        .find(|line| line.contains("process_resident_memory_bytes"))
        .and_then(|line| line.split_once(" > "));
    let (_, threshold) = threshold.context("no rule about memory")?;
    let factors = threshold
        .split('*')
        .map(|factor| factor.trim().parse::<u64>());
    let threshold = factors.product::<Result<u64, _>>()?;
    ensure!(threshold * 10 <= limit * 9, "{threshold} of {limit}");
    Ok(())
}

#[test]
fn probes_tell_readiness_from_liveness() -> Result<()> {
    let manifest = Manifest::read()?;
    let server = manifest.server()?;
    // A node that waits for the others is alive but not ready, so that an upgrade waits for it.
    for (probe, wanted) in [
        (&server.readiness_probe, "ovn-ic-db health"),
        (&server.liveness_probe, "ovn-ic-db health --alive"),
    ] {
        let exec = probe.as_ref().and_then(|probe| probe.exec.clone());
        let command = exec.and_then(|exec| exec.command).unwrap_or_default();
        ensure!(command.join(" ") == wanted, "{command:?}");
    }
    Ok(())
}

#[test]
fn pods_have_the_selinux_type_of_kube_ovn() -> Result<()> {
    for pod in [Manifest::read()?.pod()?, &publisher_pod()?] {
        let security = pod.security_context.clone().unwrap_or_default();
        let options = security.se_linux_options.unwrap_or_default();
        ensure!(options.type_.as_deref() == Some("spc_t"), "{options:?}");
    }
    Ok(())
}

#[test]
fn publisher_has_only_the_rights_of_its_unit() -> Result<()> {
    let pod = publisher_pod()?;
    ensure!(pod.automount_service_account_token == Some(false) && pod.host_pid.is_none());
    let volumes = pod.volumes.iter().flatten();
    let of_host = volumes.filter_map(|it| Some(it.host_path.as_ref()?.path.as_str()));
    ensure!(of_host.eq(["/run/openvswitch"]));
    ensure!(pod.containers.len() == 1 && pod.init_containers.is_none());
    let security = pod.containers[0].security_context.clone();
    let security = security.context("no security context")?;
    ensure!(security.privileged.is_none());
    let capabilities = security.capabilities.unwrap_or_default();
    ensure!(capabilities.drop.unwrap_or_default() == ["ALL"]);
    let added = capabilities.add.unwrap_or_default().join(" CAP_");
    let unit = include_str!("../../packaging/gateway/ovn-ic-db-publisher.service");
    let line = format!("\nCapabilityBoundingSet=CAP_{added}\n");
    ensure!(unit.contains(&line), "the unit lacks {line}");
    Ok(())
}
