//! The list of environment variables that `run` reads.

use std::ffi::OsString;

use ovsdb_daemon::settings::{SERVICE_VARIABLE, is_service_address};

/// An environment variable that `run` reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    /// The name of the variable.
    pub name: &'static str,
    /// The flag with the same meaning, or `None` if there is none.
    pub flag: Option<&'static str>,
    /// The default as in docs/user/configuration.md.
    pub default: &'static str,
}

const fn variable(
    name: &'static str,
    flag: Option<&'static str>,
    default: &'static str,
) -> Variable {
    Variable {
        name,
        flag,
        default,
    }
}

/// All environment variables that `run` reads. A test compares them with the table in docs/user/configuration.md.
///
/// A variable that starts with `OVN_IC_DB_` and is not listed here is probably misspelled, and causes a warning.
pub const VARIABLES: &[Variable] = &[
    variable("OVN_IC_DB_NB_PORT", Some("--nb-port"), "6645"),
    variable("OVN_IC_DB_SB_PORT", Some("--sb-port"), "6646"),
    variable("OVN_IC_DB_NB_RAFT_PORT", Some("--nb-raft-port"), "6647"),
    variable("OVN_IC_DB_SB_RAFT_PORT", Some("--sb-raft-port"), "6648"),
    variable("OVN_IC_DB_ELECTION_TIMER", Some("--election-timer"), "1000"),
    variable("OVN_IC_DB_HAND_OVER", Some("--hand-over"), "true"),
    variable("OVN_IC_DB_LISTEN", Some("--listen"), "all addresses"),
    variable("OVN_IC_DB_DURABLE", Some("--durable"), "always"),
    variable("OVN_IC_DB_SCHEMA", Some("--schema"), "unset"),
    variable("OVN_IC_DB_SCHEMA_UPGRADE", Some("--schema-upgrade"), "true"),
    variable("OVN_IC_DB_DB_DIR", Some("--db-dir"), "/etc/ovn"),
    variable("OVN_IC_DB_RUN_DIR", Some("--run-dir"), "/var/run/ovn"),
    variable("OVN_IC_DB_LOG_DIR", Some("--log-dir"), "/var/log/ovn"),
    variable("OVN_IC_DB_PROBE_INTERVAL", Some("--probe-interval"), "60"),
    variable("OVN_IC_DB_CLIENT_MEMORY", Some("--client-memory"), "auto"),
    variable("OVN_IC_DB_LOG_LEVEL", Some("--log-level"), "info"),
    variable("OVN_IC_DB_HTTP", Some("--http"), "off"),
    variable("OVN_IC_DB_HTTP_NAMES", None, "the host name"),
    variable("OVN_IC_DB_HTTP_TLS", None, "false"),
    variable("OVN_IC_DB_LOG_FORMAT", Some("--log-format"), "text"),
    variable("OVN_IC_DB_QUIET", Some("--quiet"), "false"),
    variable("OVN_DBDIR", Some("--db-dir"), "/etc/ovn"),
    variable("OVN_RUNDIR", Some("--run-dir"), "/var/run/ovn"),
    variable("OVN_LOGDIR", Some("--log-dir"), "/var/log/ovn"),
    variable("TS_NUM", None, "unset"),
    variable("ENABLE_OVN_LEADER_CHECK", None, "true"),
    variable("OVN_LEADER_PROBE_INTERVAL", None, "5"),
    variable("POD_IPS", None, "unset"),
    variable("TS_NAME", None, "ts"),
    variable("TS_CIDR", None, "by PROTOCOL"),
    variable("PROTOCOL", None, "ipv4"),
    variable("ENABLE_SSL", None, "false"),
    variable(
        "OVN_IC_DB_PRIVATE_KEY",
        Some("--private-key"),
        "/var/run/tls/key",
    ),
    variable(
        "OVN_IC_DB_CERTIFICATE",
        Some("--certificate"),
        "/var/run/tls/cert",
    ),
    variable(
        "OVN_IC_DB_CA_CERT",
        Some("--ca-cert"),
        "/var/run/tls/cacert",
    ),
    variable("OVN_IC_DB_PLAINTEXT", Some("--plaintext"), "allow"),
    variable("OVN_IC_DB_RAFT_TLS", Some("--raft-tls"), "as ENABLE_SSL"),
    variable("ENABLE_BIND_LOCAL_IP", None, "by POD_IP"),
    variable("POD_IP", None, "unset"),
    variable("POD_NAME", None, "unset"),
    variable("POD_NAMESPACE", None, "the service account's"),
    variable("KUBERNETES_SERVICE_HOST", None, "unset"),
    variable("KUBERNETES_SERVICE_PORT", None, "443"),
    variable(
        "OVN_IC_DB_SERVICE_ACCOUNT",
        None,
        "/var/run/secrets/kubernetes.io/serviceaccount",
    ),
    variable("LOCAL_IP", None, "unset"),
    variable("NODE_IPS", None, "unset"),
    variable("LEADER_IP", None, "unset"),
];

/// Variables of the project's tests, which cause no warning.
const NOT_SETTINGS: &[&str] = &["OVN_IC_DB_BIN"];

/// Returns a warning for each unknown variable that starts with `OVN_IC_DB_`. Those that Kubernetes sets for a Service
/// of such a name share one warning.
pub fn warnings_for_unknown(set: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<String> {
    let known = |name: &str| {
        VARIABLES.iter().any(|variable| variable.name == name) || NOT_SETTINGS.contains(&name)
    };
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let set = set
        .into_iter()
        .map(|(name, value)| (text(name), text(value)));
    let mut unknown: Vec<(String, String)> = set
        .filter(|(name, _)| name.starts_with("OVN_IC_DB_") && !known(name))
        .collect();
    unknown.sort();
    let (of_services, unknown): (Vec<_>, Vec<_>) = unknown
        .into_iter()
        .partition(|(name, value)| is_of_service(name, value));
    let mut warnings: Vec<String> = unknown
        .into_iter()
        .map(|(name, _)| format!("unknown environment variable {name} has no effect"))
        .collect();
    if let Some((first, _)) = of_services.first() {
        let others = match of_services.len() - 1 {
            0 => String::new(),
            others => format!(" and {others} more"),
        };
        warnings.push(format!("{first}{others}: {SERVICE_VARIABLE}"));
    }
    warnings
}

/// Returns whether Kubernetes sets such a variable for a Service, or Docker for a link.
fn is_of_service(name: &str, value: &str) -> bool {
    let protocols = ["_TCP", "_UDP", "_SCTP"];
    let protocol = |part: &str| protocols.iter().any(|name| part.contains(name));
    name.ends_with("_PORT") && is_service_address(value)
        || ["_SERVICE_HOST", "_SERVICE_PORT"]
            .iter()
            .any(|end| name.ends_with(end))
        || name.contains("_SERVICE_PORT_")
        || name
            .split_once("_PORT_")
            .is_some_and(|(_, part)| protocol(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_variables_with_prefix_cause_warnings() {
        let warnings_for = |names: &[&str]| {
            let names = names.iter().copied();
            let variables = names.map(|name| (name.into(), "tcp://10.96.0.9:1".into()));
            warnings_for_unknown(variables.collect::<Vec<_>>())
        };
        let warnings = warnings_for(&["PATH", "OVN_IC_DB_NB_PROT", "OVN_IC_DB_NB_PORT"]);
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].contains("OVN_IC_DB_NB_PROT"));
        // The Service `ovn-ic-db`.
        let warnings = warnings_for(&[
            "OVN_IC_DB_SERVICE_HOST",
            "OVN_IC_DB_SERVICE_PORT_NB",
            "OVN_IC_DB_PORT",
            "OVN_IC_DB_PORT_6645_TCP_ADDR",
        ]);
        assert_eq!(warnings.len(), 1);
        assert!(
            warnings[0].starts_with("OVN_IC_DB_PORT and 3 more: no effect"),
            "{warnings:?}"
        );
    }

    #[test]
    fn documentation_lists_every_variable_with_default() {
        let document = include_str!("../../../../docs/user/configuration.md");
        for variable in VARIABLES {
            let name = format!("`{}`", variable.name);
            let row = document
                .lines()
                .find(|line| line.starts_with('|') && line.contains(&name))
                .unwrap_or_else(|| panic!("{name} is missing in docs/user/configuration.md"));
            assert!(row.contains(variable.default), "{row}");
            assert!(variable.flag.is_none_or(|flag| row.contains(flag)), "{row}");
        }
    }
}
