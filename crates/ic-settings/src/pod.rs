//! Settings for the Kubernetes pod in which the program runs, and for the Kubernetes API.

use std::net::Ipv6Addr;
use std::path::PathBuf;

use ovsdb_daemon::settings::{Given, Sources};

use crate::SettingError;

/// Directory where Kubernetes mounts the files of the service account.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Default port of the API server.
const DEFAULT_API_PORT: u16 = 443;
/// Maximum lengths of the name of a pod and of a namespace. Longer names are rejected.
const MAX_NAME_LENGTHS: [usize; 2] = [253, 63];

/// The pod whose labels show which databases this server leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSettings {
    /// The name of the pod.
    pub name: String,
    /// The namespace of the pod, or `None` for that of the service account.
    pub namespace: Option<String>,
    /// The address `HOST:PORT` of the API server, or `None` outside of Kubernetes.
    pub api: Option<String>,
    /// The directory with the files `token`, `ca.crt` and `namespace` of the service account.
    pub account: PathBuf,
}

impl PodSettings {
    /// Reads `POD_NAME` and the related variables. Returns `None` if the labels are not maintained.
    pub(super) fn resolve(
        sources: &Sources<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<PodSettings>, SettingError> {
        let [max_length, max_namespace_length] = MAX_NAME_LENGTHS;
        let namespace = match sources.variable("POD_NAMESPACE")? {
            None => None,
            Some(given) => Some(name(given, max_namespace_length, "")?),
        };
        let Some(given) = sources.variable("POD_NAME")? else {
            if namespace.is_some() {
                warnings.push("POD_NAMESPACE has no effect without POD_NAME".to_owned());
            }
            return Ok(None);
        };
        let pod = PodSettings {
            name: name(given, max_length, ".")?,
            namespace,
            api: api(sources)?,
            account: sources
                .path_variable(&["OVN_IC_DB_SERVICE_ACCOUNT"])?
                .unwrap_or_else(|| SERVICE_ACCOUNT_DIR.into()),
        };
        let leader_check = sources.boolean("ENABLE_OVN_LEADER_CHECK")?.unwrap_or(true);
        Ok(leader_check.then_some(pod))
    }
}

/// Checks a name by the rules of Kubernetes (RFC 1123), as it becomes part of a URL path. `also_allowed` contains
/// further allowed characters.
fn name(given: Given, max_length: usize, also_allowed: &str) -> Result<String, SettingError> {
    let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid = given.value.len() <= max_length
        && given
            .value
            .chars()
            .all(|c| inner(c) || also_allowed.contains(c))
        && given
            .value
            .split('.')
            .all(|part| !part.is_empty() && !part.starts_with('-') && !part.ends_with('-'));
    if is_valid {
        Ok(given.value)
    } else {
        Err(given.reject("is not a valid Kubernetes name"))
    }
}

/// Returns the address of the API server from the variables that Kubernetes sets.
fn api(sources: &Sources<'_>) -> Result<Option<String>, SettingError> {
    let Some(host) = sources.variable("KUBERNETES_SERVICE_HOST")? else {
        return Ok(None);
    };
    let port = match sources.variable("KUBERNETES_SERVICE_PORT")? {
        None => DEFAULT_API_PORT,
        Some(given) => given.port()?,
    };
    if host.value.parse::<Ipv6Addr>().is_ok() {
        return Ok(Some(format!("[{}]:{port}", host.value)));
    }
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
    if host.value.chars().all(is_valid) {
        Ok(Some(format!("{}:{port}", host.value)))
    } else {
        Err(host.reject("is neither an IP address nor a host name"))
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::super::Environment;
    use super::*;

    type Variables<'a> = &'a [(&'a str, &'a str)];

    fn resolve(variables: Variables<'_>) -> Result<(Option<PodSettings>, Vec<String>), String> {
        let environment = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| OsString::from(value))
        };
        let environment = Environment::new(&environment);
        let sources = Sources {
            environment: &environment,
        };
        let mut warnings = Vec::new();
        let pod = PodSettings::resolve(&sources, &mut warnings);
        let pod = pod.map_err(|error| error.to_string())?;
        Ok((pod, warnings))
    }

    #[test]
    fn pod_is_configured_by_variables() {
        let (pod, warnings) = resolve(&[
            ("POD_NAME", "ovn-ic-server-5d9c-x2x"),
            ("POD_NAMESPACE", "kube-system"),
            ("KUBERNETES_SERVICE_HOST", "fd00::1"),
            ("KUBERNETES_SERVICE_PORT", "6443"),
        ])
        .expect("settings");
        let wanted = PodSettings {
            name: "ovn-ic-server-5d9c-x2x".into(),
            namespace: Some("kube-system".into()),
            api: Some("[fd00::1]:6443".into()),
            account: SERVICE_ACCOUNT_DIR.into(),
        };
        assert_eq!((pod, warnings), (Some(wanted), Vec::new()));
    }

    #[test]
    fn missing_variables_have_defaults() {
        let (pod, _) = resolve(&[
            ("POD_NAME", "a.b"),
            ("KUBERNETES_SERVICE_HOST", "10.96.0.1"),
            ("OVN_IC_DB_SERVICE_ACCOUNT", "/account"),
        ])
        .expect("settings");
        let pod = pod.expect("a pod");
        assert_eq!(pod.namespace, None);
        assert_eq!(pod.api.as_deref(), Some("10.96.0.1:443"));
        assert_eq!(pod.account, PathBuf::from("/account"));
        let (pod, _) = resolve(&[("POD_NAME", "a")]).expect("settings");
        assert_eq!(pod.expect("a pod").api, None);
    }

    #[test]
    fn pod_needs_name_and_leader_check() {
        let (pod, warnings) = resolve(&[("POD_NAMESPACE", "kube-system")]).expect("settings");
        assert_eq!((pod, warnings.len()), (None, 1));
        let off = [("POD_NAME", "a"), ("ENABLE_OVN_LEADER_CHECK", "false")];
        assert_eq!(resolve(&off), Ok((None, Vec::new())));
    }

    #[test]
    fn invalid_names_are_rejected() {
        let long = "a".repeat(64);
        for (name, value) in [
            ("POD_NAME", "../secrets/x"),
            ("POD_NAME", "a..b"),
            ("POD_NAME", "A"),
            ("POD_NAME", "-a"),
            ("POD_NAMESPACE", "a.b"),
            ("POD_NAMESPACE", &long),
            ("KUBERNETES_SERVICE_HOST", "host/path"),
            ("KUBERNETES_SERVICE_PORT", "x"),
        ] {
            let mut variables = vec![(name, value)];
            for (other, usual) in [("POD_NAME", "a"), ("KUBERNETES_SERVICE_HOST", "b")] {
                if other != name {
                    variables.push((other, usual));
                }
            }
            let error = resolve(&variables).expect_err(value);
            assert!(error.starts_with(&format!("{name}={value}: ")), "{error}");
        }
    }
}
