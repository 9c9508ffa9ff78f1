//! The modules of `vlog/set`, and the module of each event.

use tracing::Metadata;

/// All module names of old and new versions of `ovsdb-server`, and the module `ovn_ic_db`. Some are never used here,
/// but scripts may set their levels. In alphabetical order.
#[rustfmt::skip]
pub(crate) const MODULES: [&str; COUNT] = [
    "backtrace", "bundle", "command_line", "conntrack", "conntrack_tp",
    "cooperative_multitasking", "coverage", "ct_dpif", "daemon", "daemon_unix", "dns_resolve",
    "dp_packet_gso", "dpdk", "dpif", "dpif_lookup_autovalidator", "dpif_lookup_generic",
    "dpif_mfex_extract_study", "dpif_netdev", "dpif_netdev_extract", "dpif_netdev_impl",
    "dpif_netdev_lookup", "dpif_netlink", "dpif_netlink_rtnl", "entropy", "fatal_signal",
    "flow", "hmap", "ipf", "jsonrpc", "lockfile", "memory", "meta_flow", "native_tnl", "netdev",
    "netdev_afxdp", "netdev_linux", "netdev_offload", "netdev_offload_tc", "netdev_vport",
    "netlink", "netlink_conntrack", "netlink_notifier", "netlink_socket", "nx_match",
    "odp_execute", "odp_execute_impl", "odp_util", "ofp_actions", "ofp_bundle",
    "ofp_connection", "ofp_errors", "ofp_flow", "ofp_group", "ofp_match", "ofp_meter",
    "ofp_monitor", "ofp_msgs", "ofp_packet", "ofp_port", "ofp_protocol", "ofp_queue",
    "ofp_table", "ofp_util", "ovn_ic_db", "ovs_numa", "ovs_rcu", "ovs_replay", "ovs_router",
    "ovs_thread", "ovsdb", "ovsdb_cs", "ovsdb_error", "ovsdb_file", "ovsdb_idl",
    "ovsdb_jsonrpc_server", "ovsdb_log", "ovsdb_monitor", "ovsdb_rbac", "ovsdb_server",
    "ovsdb_util", "ox_stat", "pmd_perf", "poll_loop", "process", "raft", "raft_rpc",
    "reconnect", "relay", "replication", "route_table", "sha1", "signals", "socket_util",
    "socket_util_unix", "storage", "stream", "stream_fd", "stream_replay", "stream_ssl",
    "stream_tcp", "stream_unix", "svec", "tc", "timeval", "transaction", "transaction_forward",
    "trigger", "unixctl", "userspace_tso", "util", "uuid", "vlog",
];

/// The number of modules.
pub(crate) const COUNT: usize = 112;

/// The module of events without a counterpart in `ovsdb-server`.
const DEFAULT_MODULE: &str = "ovn_ic_db";
/// The module that takes the place of [`DEFAULT_MODULE`] in a process that replaces `ovsdb-server`.
const SERVER_MODULE: &str = "ovsdb_server";

/// Paths of Rust modules, and the module that logs the same events in `ovsdb-server`. The first path that matches
/// decides.
const MODULE_OF_PATH: &[(&str, &str)] = &[
    ("ovn_ic_db", DEFAULT_MODULE),
    ("ic_node", DEFAULT_MODULE),
    ("ic_bootstrap", DEFAULT_MODULE),
    ("ovsdb_daemon::logging", "vlog"),
    ("ovsdb_daemon::pid_file", "daemon_unix"),
    ("ovsdb_daemon::control::cluster_control", "raft"),
    ("ovsdb_daemon::control::server_commands", DEFAULT_MODULE),
    ("ovsdb_daemon::control::statistics_commands", DEFAULT_MODULE),
    ("ovsdb_daemon::control", "unixctl"),
    ("ovsdb_daemon", DEFAULT_MODULE),
    ("ovsdb_compat::replication::relay", "relay"),
    ("ovsdb_compat::replication::standby", "replication"),
    (
        "ovsdb_compat::replication::upstream::connection_loop",
        "reconnect",
    ),
    ("ovsdb_compat::replication::upstream", "ovsdb_cs"),
    ("ovsdb_compat", DEFAULT_MODULE),
    ("ovsdb_server::admission", "stream_ssl"),
    ("ovsdb_server::clustered", "raft"),
    ("ovsdb_server::database_handles", DEFAULT_MODULE),
    ("ovsdb_server::hand_over", "ovsdb_jsonrpc_server"),
    ("ovsdb_server::listener", "ovsdb_jsonrpc_server"),
    ("ovsdb_server::monitors", "ovsdb_monitor"),
    ("ovsdb_server::remotes", "ovsdb_jsonrpc_server"),
    ("ovsdb_server::session", "ovsdb_jsonrpc_server"),
    ("ovsdb_server::standalone", "ovsdb_file"),
    ("ovsdb_server", SERVER_MODULE),
    ("ovsdb_raft::wire", "raft_rpc"),
    ("ovsdb_raft", "raft"),
    ("ovsdb_engine", "ovsdb"),
    ("ovsdb_file", "ovsdb_log"),
    ("ovsdb_net::tls", "stream_ssl"),
    ("ovsdb_net", "stream"),
];

/// Returns the index of a module in [`MODULES`], or `None` if there is none of that name. Ignores case.
pub(crate) fn index_of(name: &str) -> Option<usize> {
    MODULES
        .iter()
        .position(|module| module.eq_ignore_ascii_case(name))
}

/// Returns the index of an event's module: that of the Rust module that logs it, or the one that the event names as
/// its target. `default` is the index of the module for all other events ([`default_module`]).
pub(crate) fn module_of(metadata: &Metadata<'_>, default: usize) -> usize {
    let target = metadata.target();
    let is_in = |path: &str| {
        let rest = target.strip_prefix(path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    };
    match MODULE_OF_PATH.iter().find(|(path, _)| is_in(path)) {
        Some((_, DEFAULT_MODULE)) => default,
        Some((_, module)) => index_of(module).unwrap_or(default),
        None => index_of(target).unwrap_or(default),
    }
}

/// Returns the index of the module for events without a counterpart in `ovsdb-server`. It depends on whether the
/// process replaces `ovsdb-server`.
pub(crate) fn default_module(replaces_ovsdb_server: bool) -> usize {
    let name = if replaces_ovsdb_server {
        SERVER_MODULE
    } else {
        DEFAULT_MODULE
    };
    index_of(name).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_are_sorted_and_paths_have_known_modules() {
        assert!(MODULES.is_sorted());
        for (path, module) in MODULE_OF_PATH {
            assert!(index_of(module).is_some(), "{path}: {module}");
            let first = MODULE_OF_PATH
                .iter()
                .find(|(outer, _)| format!("{path}::").starts_with(&format!("{outer}::")));
            assert_eq!(first, Some(&(*path, *module)), "hidden by an earlier path");
        }
        assert_eq!(index_of("VLOG").map(|index| MODULES[index]), Some("vlog"));
    }
}
