//! The list of environment variables that `run` reads.

use crate::config::CONFIG;

/// An environment variable that `run` reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    /// The name of the variable.
    pub name: &'static str,
    /// The flag with the same meaning, or `None` if there is none.
    pub flag: Option<&'static str>,
    /// The default as in docs/user/reference/settings.md.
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

/// All environment variables that `run` reads. A test compares them with the table in docs/user/reference/settings.md.
///
/// A variable that starts with `OVN_IC_DB_` and is not listed here is probably misspelled, and causes a warning.
pub const VARIABLES: &[Variable] = &[
    variable(CONFIG, Some("--config"), "unset"),
    variable("OVN_IC_DB_NB_PORT", Some("--nb-port"), "6645"),
    variable("OVN_IC_DB_SB_PORT", Some("--sb-port"), "6646"),
    variable("OVN_IC_DB_NB_RAFT_PORT", Some("--nb-raft-port"), "6647"),
    variable("OVN_IC_DB_SB_RAFT_PORT", Some("--sb-raft-port"), "6648"),
    variable("OVN_IC_DB_ELECTION_TIMER", Some("--election-timer"), "5000"),
    variable("OVN_IC_DB_HAND_OVER", Some("--hand-over"), "true"),
    variable("OVN_IC_DB_PROTECT_ZONES", Some("--protect-zones"), "true"),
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

/// Variables of libraries that a settings file can set, too. Others could make the program load foreign code.
pub const PROCESS_VARIABLES: &[&str] = &[
    "LOCALDOMAIN",
    "MALLOC_CONF",
    "NO_COLOR",
    "RES_OPTIONS",
    "RUST_BACKTRACE",
    "TOKIO_WORKER_THREADS",
    "TZ",
    "_RJEM_MALLOC_CONF",
];

pub fn find(name: &str) -> Option<&'static Variable> {
    VARIABLES.iter().find(|it| it.name == name)
}

/// Returns whether a variable has an effect in a settings file.
pub fn has_effect(name: &str) -> bool {
    name != CONFIG && find(name).is_some() || PROCESS_VARIABLES.contains(&name)
}

/// Returns whether an empty value turns something off. Otherwise it counts as unset.
pub fn may_be_empty(name: &str) -> bool {
    ["TS_NAME", "OVN_IC_DB_HTTP"].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documentation_lists_every_variable_with_default() {
        let document = include_str!("../../../docs/user/reference/settings.md");
        for variable in VARIABLES {
            let name = format!("`{}`", variable.name);
            let row = document
                .lines()
                .find(|line| line.starts_with('|') && line.contains(&name))
                .unwrap_or_else(|| panic!("{name} is missing in docs/user/reference/settings.md"));
            assert!(row.contains(variable.default), "{row}");
            assert!(variable.flag.is_none_or(|flag| row.contains(flag)), "{row}");
        }
    }
}
