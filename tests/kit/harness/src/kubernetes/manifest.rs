//! The files in `docker/kubernetes`, parsed as Kubernetes parses them.

use std::fs;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{Container, PodSpec, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The file with the publishers' DaemonSet, in the repository.
pub const PUBLISHER_MANIFEST: &str = "docker/kubernetes/ovn-ic-db-publisher.yaml";

/// The documents of `ovn-ic-db.yaml`, one of each kind.
#[derive(Clone, Debug)]
pub struct Manifest {
    /// The pods of the nodes.
    pub deployment: Deployment,
    /// The number of pods that may be unavailable.
    pub budget: PodDisruptionBudget,
    /// The service account of the pods.
    pub account: ServiceAccount,
    /// The permissions of the pods.
    pub role: Role,
    /// The binding of the role to the service account.
    pub binding: RoleBinding,
}

impl Manifest {
    /// Reads the file.
    ///
    /// # Errors
    /// If it is not valid YAML, has a field that Kubernetes does not know, or does not have exactly one document of
    /// each kind.
    pub fn read() -> Result<Self> {
        let mut documents = read_documents("docker/kubernetes/ovn-ic-db.yaml")?;
        let manifest = Self {
            deployment: take(&mut documents, "apps/v1", "Deployment")?,
            budget: take(&mut documents, "policy/v1", "PodDisruptionBudget")?,
            account: take(&mut documents, "v1", "ServiceAccount")?,
            role: take(&mut documents, "rbac.authorization.k8s.io/v1", "Role")?,
            binding: take(
                &mut documents,
                "rbac.authorization.k8s.io/v1",
                "RoleBinding",
            )?,
        };
        let (version, policy) = (
            "admissionregistration.k8s.io/v1",
            "ValidatingAdmissionPolicy",
        );
        take::<ValidatingAdmissionPolicy>(&mut documents, version, policy)?;
        let binding = format!("{policy}Binding");
        take::<ValidatingAdmissionPolicyBinding>(&mut documents, version, &binding)?;
        ensure!(documents.is_empty(), "unexpected documents: {documents:?}");
        Ok(manifest)
    }

    /// Returns the specification of the pods.
    ///
    /// # Errors
    /// If there is none.
    pub fn pod(&self) -> Result<&PodSpec> {
        let spec = self.deployment.spec.as_ref().context("no spec")?;
        spec.template.spec.as_ref().context("no spec of the pods")
    }

    /// Returns the container of the server.
    ///
    /// # Errors
    /// If there is not exactly one container.
    pub fn server(&self) -> Result<&Container> {
        match self.pod()?.containers.as_slice() {
            [server] => Ok(server),
            others => anyhow::bail!("{} containers", others.len()),
        }
    }

    /// Returns the init container, which prepares the directories.
    ///
    /// # Errors
    /// If there is not exactly one init container.
    pub fn preparation(&self) -> Result<&Container> {
        match self.pod()?.init_containers.as_deref() {
            Some([preparation]) => Ok(preparation),
            others => anyhow::bail!("{others:?}"),
        }
    }
}

/// Returns the specification of the publishers' pods.
///
/// # Errors
/// If the file is not valid YAML, has a field that Kubernetes does not know, or has anything but one DaemonSet.
pub fn publisher_pod() -> Result<PodSpec> {
    let mut documents = read_documents(PUBLISHER_MANIFEST)?;
    let set: DaemonSet = take(&mut documents, "apps/v1", "DaemonSet")?;
    ensure!(documents.is_empty(), "unexpected documents: {documents:?}");
    let pod = set.spec.and_then(|spec| spec.template.spec);
    pod.context("no spec of the pods")
}

fn read_documents(file: &str) -> Result<Vec<Value>> {
    let text = fs::read_to_string(crate::repository().join(file)).context(file.to_owned())?;
    Ok(serde_saphyr::from_multiple(&text)?)
}

/// Removes the only document of a kind and parses it. Then writes it serialized to find fields that Kubernetes does not
/// know: the parser drops them.
fn take<T: DeserializeOwned + Serialize>(
    documents: &mut Vec<Value>,
    version: &str,
    kind: &str,
) -> Result<T> {
    let found = documents
        .iter()
        .position(|document| document["apiVersion"] == version && document["kind"] == kind);
    let document = documents.remove(found.with_context(|| format!("no {version} {kind}"))?);
    let typed: T = serde_json::from_value(document.clone()).context(kind.to_owned())?;
    let serialized = serde_json::to_value(&typed)?;
    check_nothing_lost(&document, &serialized, kind)?;
    ensure!(
        !documents.iter().any(|other| other["kind"] == kind),
        "more than one {kind}"
    );
    Ok(typed)
}

/// Fails if a part of `before` is missing in `after`.
fn check_nothing_lost(before: &Value, after: &Value, path: &str) -> Result<()> {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            before.iter().try_for_each(|(name, value)| {
                let path = format!("{path}.{name}");
                let kept = after.get(name);
                check_nothing_lost(
                    value,
                    kept.with_context(|| format!("{path} is unknown"))?,
                    &path,
                )
            })
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            let mut pairs = before.iter().zip(after).enumerate();
            pairs.try_for_each(|(number, (before, after))| {
                check_nothing_lost(before, after, &format!("{path}[{number}]"))
            })
        }
        _ => {
            ensure!(before == after, "{path}: {before} is parsed as {after}");
            Ok(())
        }
    }
}
