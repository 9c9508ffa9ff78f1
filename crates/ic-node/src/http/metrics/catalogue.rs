//! The list of all metrics, with names, types, labels and help texts.
//!
//! A test writes the tables of `docs/user/reference/metrics.md` from this list.

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A distribution of durations.
    Histogram,
}

#[derive(Debug)]
pub struct Metric {
    pub name: &'static str,
    pub kind: MetricKind,
    /// The names of the labels. Their values come from fixed lists, the schema, the cluster's members, or a limited
    /// number of zones.
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

/// Declares a constant for each metric. The metrics are grouped by the table of the manual that lists them.
macro_rules! catalogue {
    ($($table:ident {
        $($id:ident: $kind:ident $name:literal [$($label:literal),*] $help:literal;)*
    })*) => {
        $($(
            #[doc = $help]
            pub const $id: Metric = Metric {
                name: $name,
                kind: MetricKind::$kind,
                labels: &[$($label),*],
                help: $help,
            };
        )*)*
        /// The name of each table, with its metrics.
        #[cfg(test)]
        const TABLES: &[(&str, &[Metric])] = &[$((stringify!($table), &[$($id),*])),*];
    };
}

catalogue! {
    server {
        BUILD_INFO: Gauge "ovn_ic_db_build_info" ["version"]
            "Always 1, with the program's version as a label.";
        CERTIFICATE_EXPIRY: Gauge "ovn_ic_db_certificate_expiry_timestamp_seconds" []
            "When the server's certificate expires. Exported only with TLS.";
        CERTIFICATE_DUE: Gauge "ovn_ic_db_certificate_due_timestamp_seconds" []
            "When the server's certificate is due for renewal. Exported only with TLS.";
        AUTHORITY_EXPIRY: Gauge "ovn_ic_db_authority_expiry_timestamp_seconds" []
            "When the first CA certificate expires. Exported only with TLS.";
        READY: Gauge "ovn_ic_db_ready" ["database"]
            "1 if the database is ready, as `/readyz` reports.";
        SCHEMA_INFO: Gauge "ovn_ic_db_schema_info" ["database", "version"]
            "Always 1, with the schema version as a label.";
        ROWS: Gauge "ovn_ic_db_rows" ["database", "table"]
            "Rows in the table.";
        COMMITS: Counter "ovn_ic_db_commits_total" ["database"]
            "Transactions that changed the database, on any member.";
    }

    interconnection {
        ZONES: Gauge "ovn_ic_db_zones" ["connection"]
            "Registered zones that are `connected`, `gone` or `unknown`.";
        GATEWAYS: Gauge "ovn_ic_db_gateways" []
            "Gateways in all zones.";
        ZONE_CONNECTED: Gauge "ovn_ic_db_zone_connected" ["zone"]
            "1 if the zone's `ovn-ic` is connected. Omitted if unknown.";
        ZONE_LAST_CHANGE: Gauge "ovn_ic_db_zone_last_change_timestamp_seconds" ["zone"]
            "When the zone's rows last changed. Omitted if unknown.";
        ZONE_CERTIFICATE_EXPIRY: Gauge "ovn_ic_db_zone_certificate_expiry_timestamp_seconds" ["certificate"]
            "When the certificate of an `ovn-ic` at any member expires, by common name. At most 100 are exported.";
        FINDINGS: Gauge "ovn_ic_db_findings" ["kind", "severity"]
            "Findings that are not accepted. The severity is `critical` or `warning`.";
        ACCEPTED_FINDINGS: Gauge "ovn_ic_db_accepted_findings" ["kind"]
            "Findings accepted with `doctor accept`.";
        ZONE_GONE_ACCEPTED: Gauge "ovn_ic_db_zone_gone_accepted" ["zone"]
            "1 if the zone's `zone_gone` or `northbound_unreached` finding is accepted. Omitted if its connection is \
             unknown.";
    }

    tunnels {
        TUNNEL_FINDINGS: Gauge "ovn_ic_db_zone_tunnel_findings" ["zone", "kind", "severity"]
            "Findings about the zone's tunnels and gateways that are not accepted. Omitted if there are none.";
        TUNNEL_PATHS: Gauge "ovn_ic_db_zone_tunnel_paths" ["zone", "state"]
            "Paths from the zone that are `up`, `down`, `loss`, `small_packets`, `inconclusive` or `not_tested`.";
        TUNNEL_INBOUND_DOWN: Gauge "ovn_ic_db_zone_tunnel_inbound_down_paths" ["zone"]
            "Paths to the zone that other zones list as down.";
        TUNNEL_PUBLISHERS: Gauge "ovn_ic_db_zone_tunnel_publishers" ["zone"]
            "Gateways of the zone that publish, including standbys.";
        TUNNEL_LOSS: Gauge "ovn_ic_db_zone_tunnel_loss_ratio" ["zone"]
            "Highest share of lost echoes on a path from the zone. Omitted if unknown.";
        TUNNEL_ROUND_TRIP: Gauge "ovn_ic_db_zone_tunnel_round_trip_seconds" ["zone"]
            "Round-trip time of the slowest path from the zone. Omitted if unknown.";
        TUNNEL_LARGEST_PACKET: Gauge "ovn_ic_db_zone_tunnel_largest_packet_bytes" ["zone"]
            "Largest IP packet that passes all measured paths from the zone. Omitted if unknown.";
    }

    guard {
        GUARD_MODE: Gauge "ovn_ic_db_guard_mode" ["mode"]
            "1 for the current mode: `off`, `report` or `enforce`.";
        GUARD_WITHHELD: Gauge "ovn_ic_db_guard_withheld_routes" ["zone"]
            "Prefixes of the zone that the guard hides, or would hide in `report` mode. Zones with none are omitted.";
        GUARD_REFUSALS: Counter "ovn_ic_db_guard_refusals_total" ["database", "kind", "mode"]
            "Rejections by the guard, or would-be rejections in `report` mode. The kind is `connection`, `write` or \
             `raft`.";
    }

    transactions {
        TRANSACTIONS: Counter "ovn_ic_db_transactions_total" ["database", "executed", "outcome"]
            "Transactions from this server's clients, executed `here` or by the `leader`.";
        MEMBER_TRANSACTIONS: Counter "ovn_ic_db_member_transactions_total" ["database", "outcome"]
            "Transactions that followers forwarded to this server.";
        TRANSACTION_DURATION: Histogram "ovn_ic_db_transaction_duration_seconds" ["database"]
            "Time from the start of processing to the reply, except for transactions blocked in `wait`.";
        ERRORS: Counter "ovn_ic_db_errors_total" ["database", "error"]
            "Errors returned to clients, by OVSDB error name or `other`.";
    }

    clients {
        SESSIONS: Gauge "ovn_ic_db_sessions" ["database"]
            "Open client connections.";
        SESSIONS_OPENED: Counter "ovn_ic_db_sessions_opened_total" ["database"]
            "Client connections opened.";
        SESSIONS_CLOSED: Counter "ovn_ic_db_sessions_closed_total" ["database", "reason"]
            "Client connections closed.";
        REFUSED_CONNECTIONS: Counter "ovn_ic_db_refused_connections_total" ["database", "reason"]
            "Client connections rejected during setup. Counted only with TLS.";
        MONITORS: Gauge "ovn_ic_db_monitors" ["database"]
            "Monitors of all clients.";
        BACKLOG: Gauge "ovn_ic_db_backlog_bytes" ["database"]
            "Data waiting to be sent to clients.";
        CLIENT_MEMORY: Gauge "ovn_ic_db_client_memory_bytes" []
            "Memory held for the clients of both databases.";
        CLIENT_MEMORY_LIMIT: Gauge "ovn_ic_db_client_memory_limit_bytes" []
            "Current limit on client memory.";
        CLIENT_MEMORY_REFUSALS: Counter "ovn_ic_db_client_memory_refusals_total" ["limit"]
            "Requests rejected and clients disconnected at a memory limit: `message`, `results`, `session` or `total`.";
    }

    storage {
        FILE_SIZE: Gauge "ovn_ic_db_file_size_bytes" ["database"]
            "Size of the database file.";
        FILE_COMPACT_SIZE: Gauge "ovn_ic_db_file_compact_size_bytes" ["database"]
            "Size of the file after its last compaction.";
        DISK_FREE: Gauge "ovn_ic_db_disk_free_bytes" []
            "Free space on the database disk.";
        LAST_BACKUP: Gauge "ovn_ic_db_last_backup_timestamp_seconds" []
            "When this node last backed itself up. It does so only after a change. Omitted if it has no backup.";
        FILE_WRITABLE: Gauge "ovn_ic_db_file_writable" ["database"]
            "1 if the file can be written.";
        FILE_APPENDED: Counter "ovn_ic_db_file_appended_bytes_total" ["database"]
            "Bytes appended to the file.";
        FSYNC_DURATION: Histogram "ovn_ic_db_fsync_duration_seconds" ["database"]
            "Time to sync appended records.";
        DISK_FAILURES: Counter "ovn_ic_db_disk_failures_total" ["database"]
            "Failures to open, write or sync the file.";
        COMPACTION_DURATION: Histogram "ovn_ic_db_compaction_duration_seconds" ["database"]
            "Time to rewrite the file for a compaction, a schema conversion or a leader's snapshot.";
        COMPACTION_FAILURES: Counter "ovn_ic_db_compaction_failures_total" ["database"]
            "Failures to rewrite the file.";
        LAST_COMPACTION: Gauge "ovn_ic_db_last_compaction_timestamp_seconds" ["database"]
            "When the file was last compacted. Omitted until the first compaction.";
    }

    cluster {
        RAFT_ROLE: Gauge "ovn_ic_db_raft_role" ["database", "role"]
            "1 for the current role: `leader`, `follower` or `candidate`. A member without a quorum is a candidate.";
        RAFT_LEADER_KNOWN: Gauge "ovn_ic_db_raft_leader_known" ["database"]
            "1 if this member is in a quorum that has a leader.";
        RAFT_DECISION: Gauge "ovn_ic_db_raft_decision_needed" ["database"]
            "1 while this member waits for you to resolve a split brain.";
        RAFT_TERM: Gauge "ovn_ic_db_raft_term" ["database"]
            "Current Raft term.";
        RAFT_MEMBERS: Gauge "ovn_ic_db_raft_members" ["database"]
            "Cluster members, including this one.";
        RAFT_CONNECTED: Gauge "ovn_ic_db_raft_connected_members" ["database"]
            "Connected peers, except those that cannot store entries.";
        RAFT_LAST_INDEX: Gauge "ovn_ic_db_raft_last_index" ["database"]
            "Index of the last log entry.";
        RAFT_COMMITTED_INDEX: Gauge "ovn_ic_db_raft_committed_index" ["database"]
            "Highest index known to be committed.";
        RAFT_APPLIED_INDEX: Gauge "ovn_ic_db_raft_applied_index" ["database"]
            "Highest index visible to clients.";
        RAFT_APPLY_LAG: Gauge "ovn_ic_db_raft_apply_lag_entries" ["database"]
            "Committed entries not yet applied.";
        RAFT_LEADER_LAG: Gauge "ovn_ic_db_raft_leader_lag_entries" ["database"]
            "Committed entries not yet received from the leader.";
        RAFT_PEER_LAG: Gauge "ovn_ic_db_raft_peer_lag_entries" ["database", "peer", "address"]
            "Entries by which the peer lags. Exported only by the leader.";
        RAFT_PEER_SILENCE: Gauge "ovn_ic_db_raft_peer_silence_seconds" ["database", "peer", "address"]
            "Time since the peer's last message.";
        RAFT_ROUND_TRIP: Histogram "ovn_ic_db_raft_append_round_trip_seconds" ["database", "peer", "address"]
            "Time for the peer to acknowledge entries or a heartbeat, including disk latency. Measured by the leader.";
        RAFT_ELECTIONS: Counter "ovn_ic_db_raft_elections_total" ["database", "reason"]
            "Elections started after a `timeout` or for a `transfer`. The count keeps rising on an isolated member.";
        RAFT_ELECTIONS_WON: Counter "ovn_ic_db_raft_elections_won_total" ["database"]
            "Elections won.";
        RAFT_LEADER_CHANGES: Counter "ovn_ic_db_raft_leader_changes_total" ["database"]
            "Leader changes seen, including the first leader after startup.";
        RAFT_VOTES: Counter "ovn_ic_db_raft_votes_total" ["database", "answer"]
            "Vote requests that this member `granted` or `refused`.";
        RAFT_DISCONNECTIONS: Counter "ovn_ic_db_raft_disconnections_total" ["database"]
            "Peer connections lost.";
        RAFT_REFUSED_PEERS: Counter "ovn_ic_db_raft_refused_peers_total" ["database"]
            "Raft connections rejected for a wrong cluster or member.";
        RAFT_FAILED_HANDSHAKES: Counter "ovn_ic_db_raft_failed_handshakes_total" ["database"]
            "Failed TLS handshakes on incoming and outgoing Raft connections.";
    }

    process {
        PROCESS_CPU: Counter "process_cpu_seconds_total" []
            "CPU time used.";
        PROCESS_OPEN_FDS: Gauge "process_open_fds" []
            "Open file descriptors.";
        PROCESS_MAX_FDS: Gauge "process_max_fds" []
            "Limit on open file descriptors.";
        PROCESS_VIRTUAL: Gauge "process_virtual_memory_bytes" []
            "Virtual memory size.";
        PROCESS_RESIDENT: Gauge "process_resident_memory_bytes" []
            "Resident memory size.";
        PROCESS_THREADS: Gauge "process_threads" []
            "Number of threads.";
        PROCESS_START: Gauge "process_start_time_seconds" []
            "When the server started.";
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_testkit::reference::{check_page, table};

    use super::*;

    fn row(metric: &Metric) -> [String; 4] {
        let labels: Vec<_> = metric
            .labels
            .iter()
            .map(|label| format!("`{label}`"))
            .collect();
        [
            format!("`{}`", metric.name),
            format!("{:?}", metric.kind).to_lowercase(),
            labels.join(", "),
            metric.help.to_owned(),
        ]
    }

    #[test]
    fn reference_lists_all_metrics() {
        let header = ["Metric", "Type", "Labels", "Description"];
        let mut blocks: Vec<(&str, String)> = Vec::new();
        for &(name, metrics) in TABLES {
            blocks.push((name, table(header, metrics.iter().map(row))));
        }
        check_page("metrics.md", &blocks);
    }
}
