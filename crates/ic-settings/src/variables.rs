//! The list of environment variables that `run` reads.
//!
//! The help of the flags, the man page of `run` and the tables of `docs/user/reference/settings.md` come from this list.

use std::ffi::OsString;

use crate::config::CONFIG;

/// An environment variable that `run` reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    /// The name of the variable.
    pub name: &'static str,
    /// The flag with the same meaning, or `None` if there is none.
    pub flag: Option<&'static str>,
    /// The default, as text for the manual, `--help` and `report`.
    pub default: &'static str,
    /// The text for the manual, the man page and `--help`. Its only markup is backticks, which the help omits.
    pub description: &'static str,
    /// The name of the table in the manual that lists the variable.
    #[cfg(test)]
    table: &'static str,
}

/// Builds the list from entries of the form `table: name, flag, default, description;`.
macro_rules! variables {
    ($($table:ident: $name:expr, $flag:expr, $default:literal, $description:literal;)*) => {
        &[$(Variable {
            name: $name,
            flag: $flag,
            default: $default,
            description: $description,
            #[cfg(test)]
            table: stringify!($table),
        }),*]
    };
}

/// All environment variables that `run` reads. If two have the same flag, the first takes precedence.
///
/// A variable that starts with `OVN_IC_DB_` and is not listed here is probably misspelled, and causes a warning.
pub const VARIABLES: &[Variable] = variables! {
    file: CONFIG, Some("--config"), "unset",
        "Settings file of `NAME=VALUE` lines. If unset, a server on the node's databases uses the node's own file.";
    clients: "OVN_IC_DB_NB_PORT", Some("--nb-port"), "6645",
        "Northbound client port; 0 selects a free port.";
    clients: "OVN_IC_DB_SB_PORT", Some("--sb-port"), "6646",
        "Southbound client port; 0 selects a free port.";
    cluster: "OVN_IC_DB_NB_RAFT_PORT", Some("--nb-raft-port"), "6647",
        "Northbound Raft port.";
    cluster: "OVN_IC_DB_SB_RAFT_PORT", Some("--sb-raft-port"), "6648",
        "Southbound Raft port.";
    cluster: "OVN_IC_DB_ELECTION_TIMER", Some("--election-timer"), "5000",
        "Election timer in milliseconds, used only when this node creates a cluster.";
    cluster: "OVN_IC_DB_HAND_OVER", Some("--hand-over"), "true",
        "Whether a follower proxies the sessions of `ovn-ic` and the OVN tools to the leader.";
    switches: "OVN_IC_DB_PROTECT_ZONES", Some("--protect-zones"), "true",
        "Whether to hold back zones that have seen data that the server lacks. They would otherwise delete \
         their transit switches.";
    clients: "OVN_IC_DB_LISTEN", Some("--listen"), "all addresses",
        "Comma-separated addresses or host names on which to listen for clients, or `rows` to listen only where a \
         `Connection` row says. If unset, the rows can limit the addresses.";
    files: "OVN_IC_DB_DURABLE", Some("--durable"), "always",
        "When a standalone server syncs a write before replying: `always`, or only if the client has `asked`. With \
         `asked`, a power failure can lose the writes since the last sync.";
    files: "OVN_IC_DB_BACKUPS", None, "true",
        "Whether the node backs up its databases into `ovn_ic_backups`, in their directory.";
    files: "OVN_IC_DB_SCHEMA", Some("--schema"), "unset",
        "Schema version: an OVN release from `22.03` to `26.09`, `latest`, or `compatible` (also named `incus`). If \
         unset, `compatible` is used.";
    files: "OVN_IC_DB_SCHEMA_UPGRADE", Some("--schema-upgrade"), "true",
        "Whether to convert databases to the selected schemas. If false, new databases default to `22.09`.";
    files: "OVN_IC_DB_DB_DIR", Some("--db-dir"), "/etc/ovn",
        "Database directory.";
    files: "OVN_IC_DB_RUN_DIR", Some("--run-dir"), "/var/run/ovn",
        "Directory for sockets and PID files.";
    files: "OVN_IC_DB_LOG_DIR", Some("--log-dir"), "/var/log/ovn",
        "Log directory.";
    clients: "OVN_IC_DB_PROBE_INTERVAL", Some("--probe-interval"), "60",
        "Inactivity probe interval in seconds; 0 disables probes.";
    clients: "OVN_IC_DB_CLIENT_MEMORY", Some("--client-memory"), "auto",
        "Memory limit for all clients together, such as `512MiB`.";
    monitoring: "OVN_IC_DB_LOG_LEVEL", Some("--log-level"), "info",
        "Log level: `off`, `error`, `warn`, `info`, `debug` or `trace`.";
    monitoring: "OVN_IC_DB_HTTP", Some("--http"), "off",
        "Listen address for the status page, `/metrics`, `/healthz` and `/readyz`, such as `localhost:6649`.";
    monitoring: "OVN_IC_DB_HTTP_NAMES", None, "the host name",
        "Additional host names for the status page, separated by commas.";
    monitoring: "OVN_IC_DB_HTTP_TLS", None, "false",
        "Whether to use HTTPS, which requires `ENABLE_SSL=true`.";
    monitoring: "OVN_IC_DB_LOG_FORMAT", Some("--log-format"), "text",
        "Log format: `text` or `json`.";
    monitoring: "OVN_IC_DB_QUIET", Some("--quiet"), "false",
        "Print only warnings and errors to the console; log files are not affected.";
    files: "OVN_DBDIR", Some("--db-dir"), "/etc/ovn",
        "Used if `OVN_IC_DB_DB_DIR` is unset.";
    files: "OVN_RUNDIR", Some("--run-dir"), "/var/run/ovn",
        "Used if `OVN_IC_DB_RUN_DIR` is unset.";
    files: "OVN_LOGDIR", Some("--log-dir"), "/var/log/ovn",
        "Used if `OVN_IC_DB_LOG_DIR` is unset.";
    switches: "TS_NUM", None, "unset",
        "Number of transit switches to maintain, up to 156. They are named `ts`, `ts1`, `ts2` and so on.";
    switches: "ENABLE_OVN_LEADER_CHECK", None, "true",
        "If false, the server ignores `TS_NUM` and does not update its pod's labels.";
    switches: "OVN_LEADER_PROBE_INTERVAL", None, "5",
        "Seconds between checks of the `TS_NUM` switches and the pod's labels.";
    switches: "POD_IPS", None, "unset",
        "The pod's addresses. With `TS_NUM`, their address families override `PROTOCOL`.";
    switches: "TS_NAME", None, "ts",
        "Transit switch to create at startup if `TS_NUM` is unset. If empty, none is created.";
    switches: "TS_CIDR", None, "by PROTOCOL",
        "Subnet of the `TS_NAME` switch. Setting it also changes an existing switch.";
    switches: "PROTOCOL", None, "ipv4",
        "Default subnet: `ipv4` for 169.254.100.0/24, `ipv6` for fe80:a9fe:64::/112, or `dual` for both.";
    tls: "ENABLE_SSL", None, "false",
        "Whether to offer TLS to clients.";
    tls: "OVN_IC_DB_PRIVATE_KEY", Some("--private-key"), "/var/run/tls/key",
        "TLS private key.";
    tls: "OVN_IC_DB_CERTIFICATE", Some("--certificate"), "/var/run/tls/cert",
        "TLS certificate that matches the private key.";
    tls: "OVN_IC_DB_CA_CERT", Some("--ca-cert"), "/var/run/tls/cacert",
        "CA certificates used to verify TLS peers.";
    tls: "OVN_IC_DB_PLAINTEXT", Some("--plaintext"), "by the rows",
        "Whether to `allow` or `refuse` plaintext clients when TLS is enabled. If unset, they are allowed unless the \
         `Connection` rows require TLS.";
    tls: "OVN_IC_DB_RAFT_TLS", Some("--raft-tls"), "as ENABLE_SSL",
        "Whether to use TLS between members. It applies only when this node creates or joins a cluster.";
    clients: "ENABLE_BIND_LOCAL_IP", None, "by POD_IP",
        "If true, a member listens for clients only on `POD_IP` (or `LOCAL_IP` if that is unset) instead of on all \
         addresses. It defaults to true if `POD_IP` is set.";
    cluster: "POD_IP", None, "unset",
        "This node's address if `LOCAL_IP` is unset.";
    pods: "POD_NAME", None, "unset",
        "Pod whose labels the server maintains.";
    pods: "POD_NAMESPACE", None, "the service account's",
        "Namespace of the pod.";
    pods: "KUBERNETES_SERVICE_HOST", None, "unset",
        "API server address, set by Kubernetes.";
    pods: "KUBERNETES_SERVICE_PORT", None, "443",
        "API server port, set by Kubernetes.";
    pods: "OVN_IC_DB_SERVICE_ACCOUNT", None, "/var/run/secrets/kubernetes.io/serviceaccount",
        "Directory with the files `token`, `ca.crt` and `namespace`.";
    cluster: "LOCAL_IP", None, "unset",
        "This node's address or host name, which must be in `NODE_IPS`.";
    cluster: "NODE_IPS", None, "unset",
        "Addresses or host names of all nodes, separated by commas or spaces. Use the same value on every node.";
    cluster: "LEADER_IP", None, "unset",
        "Node to contact when joining. If it is this node, this node creates the cluster.";
};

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

/// The limits on TLS that Kube-OVN's installer gives the server's pod, from which a take-over inherits them. They have
/// no effect on the servers of Kube-OVN v1.17, and their defaults would shut out zones with an older OpenSSL.
const IGNORED_TLS_LIMITS: [&str; 4] = [
    "TLS_MIN_VERSION",
    "TLS_MAX_VERSION",
    "TLS_CIPHER_SUITES",
    "TLS_CURVE_PREFERENCES",
];

/// Returns the warning about Kube-OVN's limits on TLS, or `None` if `variables` has none of them.
pub fn ignored_tls_limits(variables: &dyn Fn(&str) -> Option<OsString>) -> Option<String> {
    let is_set = |name: &&str| variables(name).is_some_and(|value| !value.is_empty());
    let names = Vec::from_iter(IGNORED_TLS_LIMITS.into_iter().filter(is_set));
    let verb = match names.len() {
        0 => return None,
        1 => "is",
        _ => "are",
    };
    Some(format!(
        "Kube-OVN's {} {verb} ignored, so that older zones can still connect; only the SSL row limits TLS versions \
         and ciphers",
        names.join(", ")
    ))
}

pub fn find(name: &str) -> Option<&'static Variable> {
    VARIABLES.iter().find(|it| it.name == name)
}

/// Returns the text of `--help` for a flag such as `--http`. It is empty if no variable has that flag.
pub(crate) fn help(flag: &str) -> String {
    let Some(variable) = VARIABLES.iter().find(|it| it.flag == Some(flag)) else {
        return String::new();
    };
    let text = variable.description.trim_end_matches('.').replace('`', "");
    match variable.default {
        "unset" => text,
        default => format!("{text} [default: {default}]"),
    }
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
    use std::collections::BTreeSet;

    use clap::{Args, Command};
    use ovsdb_testkit::reference::{check_page, table};

    use super::*;
    use crate::RunFlags;

    fn row(variable: &Variable) -> [String; 4] {
        let flag = variable.flag.map(|flag| format!("`{flag}`"));
        [
            format!("`{}`", variable.name),
            flag.unwrap_or_default(),
            variable.default.to_owned(),
            variable.description.to_owned(),
        ]
    }

    #[test]
    fn reference_lists_all_variables() {
        let header = ["Variable", "Flag", "Default", "Description"];
        let mut blocks: Vec<(&str, String)> = Vec::new();
        for name in VARIABLES.iter().map(|it| it.table).collect::<BTreeSet<_>>() {
            let rows = VARIABLES.iter().filter(|it| it.table == name).map(row);
            blocks.push((name, table(header, rows)));
        }
        // `MALLOC_CONF` is accepted, but the allocator reads only the name with the prefix.
        let names: Vec<_> = PROCESS_VARIABLES
            .iter()
            .filter(|name| **name != "MALLOC_CONF")
            .map(|name| format!("`{name}`"))
            .collect();
        let note =
            "\n\n`MALLOC_CONF` is accepted, but has no effect without the prefix `_RJEM_`.\n";
        blocks.push(("process", names.join(", ") + note));
        check_page("settings.md", &blocks);
    }

    #[test]
    fn each_flag_has_the_help_of_its_variable() {
        let command = RunFlags::augment_args(Command::new("run"));
        for argument in command.get_arguments() {
            let flag = format!("--{}", argument.get_long().expect("a long flag"));
            let shown = argument.get_help().expect(&flag).to_string();
            assert!(!shown.is_empty(), "{flag} has no variable");
            assert_eq!(shown, help(&flag));
        }
    }

    #[test]
    fn help_is_plain_text_with_the_default() {
        let expected = "Log format: text or json [default: text]";
        assert_eq!(help("--log-format"), expected);
        assert!(!help("--config").contains("[default"));
    }
}
