# Alerts for Prometheus, which prometheus.yaml loads. docs/user/alerts.md has the set-up, docs/user/reference/metrics.md
# the metrics, and alerts-test.yaml what fires when.
# The scrape job is called ovn-ic-db. Thresholds of memory and backlog are for usual interconnections: adapt them.
# That of memory is below the limit of docker/kubernetes/ovn-ic-db.yaml.
# If a target has a label zone of its own, Prometheus renames ours to exported_zone. Each label_replace undoes that.
groups:
  - name: ovn-ic-db
    rules:
      # It names no kind, so that it also covers those of later versions. Accepted findings are not in the metric.
      # It fires beside a more specific rule below, so that it is enough to route this one for all findings.
      # A finding about tunnels has one alert for each of its zones, so that the outage of another zone is a new alert.
      - alert: OvnIcDbCriticalFinding
        expr: >-
          max by (job, kind, zone) (
            label_replace(ovn_ic_db_zone_tunnel_findings{severity="critical"}, "zone", "$1", "exported_zone", "(.+)")) > 0
          or on (job, kind) max by (job, kind) (ovn_ic_db_findings{severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The interconnection has a critical finding: {{ $labels.kind }}{{ with $labels.zone }} in zone {{ . }}{{ end }}"
          description: "Run `ovn-ic-db doctor` on a node to see what is wrong and what to do. See also docs/user/troubleshooting.md."

      - alert: OvnIcDbDown
        expr: up{job="ovn-ic-db"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Run `ovn-ic-db doctor` on that node. If the server is running, check that OVN_IC_DB_HTTP is set to an address that Prometheus can reach. Otherwise see its log in /var/log/ovn, and docs/user/troubleshooting.md."

      - alert: OvnIcDbNotReady
        expr: ovn_ic_db_ready == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.database }} is not ready on {{ $labels.instance }}"
          description: "The node does not serve this database, or knows of no leader. Run `ovn-ic-db doctor` on that node to see why."

      - alert: OvnIcDbNoLeader
        expr: max by (job, database) (ovn_ic_db_raft_leader_known) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.database }} has no leader"
          description: "Nothing can be written. A majority of the members must be running and able to reach each other. `ovn-ic-db doctor` shows which members to start. Check on every node, and only if a majority is lost permanently, see docs/user/lost-majority.md."

      - alert: OvnIcDbZoneGone
        expr: >-
          max by (job, zone) (label_replace(ovn_ic_db_zone_connected, "zone", "$1", "exported_zone", "(.+)")) == 0
          unless on (job, zone) label_replace(ovn_ic_db_zone_gone_accepted, "zone", "$1", "exported_zone", "(.+)") == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Zone {{ $labels.zone }} is not connected"
          description: "Check why the zone's ovn-ic is not connecting: `ovn-ic-db doctor` shows the commands. If the zone is gone for good, run `ovn-ic-db zone remove`."

      - alert: OvnIcDbZoneCutOff
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"sessions_missing|northbound_unreached|follower_only|stale_data|writes_rejected|zone_silent", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone cannot exchange changes with the other zones"
          description: "The zone's ovn-ic is not connected to both databases, does not answer, or has its writes rejected. `ovn-ic-db doctor` says why."

      - alert: OvnIcDbEndlessWrites
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"write_loop|counters_run_away", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone rewrites the same row in a loop"
          description: "All zones must process each change. `ovn-ic-db doctor` names the zone and the row."

      - alert: OvnIcDbSubnetOverlap
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"subnet_overlap|subnet_withdrawn", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Subnets of different zones overlap"
          description: "Give one of the zones another subnet. `ovn-ic-db doctor` names both."

      - alert: OvnIcDbZoneTwice
        expr: max by (job, kind) (ovn_ic_db_findings{kind="zone_twice", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Several clusters are registered under one name"
          description: "The clusters overwrite each other's rows. Stop one of them before you rename it, or the other cluster loses its rows. `ovn-ic-db doctor` shows the steps."

      - alert: OvnIcDbAddressTwice
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"address_twice|port_withheld", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Zones use the same address on a transit switch"
          description: "Other zones can reach only one of them directly. Make one of them rejoin: `ovn-ic-db doctor` shows how."

      - alert: OvnIcDbNoGateway
        expr: max by (job, kind) (ovn_ic_db_findings{kind="no_gateway", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone has no gateway"
          description: "No other zone can reach it. Add one of its nodes to gw-nodes in its ConfigMap ovn-ic-config. `ovn-ic-db doctor` names the zone."

      - alert: OvnIcDbNoPort
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"no_port|switch_deleted|no_switch|registration_loop", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone has no port on any transit switch"
          description: "No other zone can reach it. Check its ovn-ic-controller log. `ovn-ic-db doctor` names the zone."

      - alert: OvnIcDbNoPath
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"no_path|no_subnet|tunnel_mismatch", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A link of the path between zones is missing"
          description: "Traffic between them is lost. `ovn-ic-db doctor` names the zone and the link."

      - alert: OvnIcDbUnknownNextHop
        expr: max by (job, kind) (ovn_ic_db_findings{kind="unknown_next_hop", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone's routes have a next hop that belongs to no port"
          description: "Traffic to these subnets is lost. Check that the zone's ovn-ic is running. `ovn-ic-db doctor` names the zone."

      - alert: OvnIcDbTunnelConflict
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"tunnel_key_twice|tunnel_address_twice", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A tunnel key or a tunnel address is used twice"
          description: "Traffic can arrive at the wrong place. `ovn-ic-db doctor` says what to change."

      # The second line is for servers that do not export the zone.
      - alert: OvnIcDbTunnelWarning
        expr: >-
          max by (job, kind, zone) (
            label_replace(ovn_ic_db_zone_tunnel_findings{severity="warning"}, "zone", "$1", "exported_zone", "(.+)")) > 0
          or on (job, kind) max by (job, kind) (ovn_ic_db_findings{kind=~"tunnel_loss|tunnel_mtu|tunnel_silent|gateway_silent|gateway_cut_off", severity="warning"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The tunnels{{ with $labels.zone }} of zone {{ . }}{{ end }} have a warning: {{ $labels.kind }}"
          description: "A tunnel loses packets or has never answered, or a gateway is cut off or no longer publishes. `ovn-ic-db doctor` names the gateways. If that is intended, accept the finding."

      - alert: OvnIcDbSwitchMissing
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"switch_mismatch|lock_owner_stalls", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A transit switch or router is missing from the southbound database"
          description: "No zone can use it. `ovn-ic-db doctor` says what to do."

      - alert: OvnIcDbGuardBroken
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"rule_broken|member_unguarded", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The guard is not working as configured"
          description: "A rule cannot be parsed, or a member does not support the guard. `ovn-ic-db doctor` says which."

      - alert: OvnIcDbGuardWithholds
        expr: >-
          max by (job, zone) (label_replace(ovn_ic_db_guard_withheld_routes, "zone", "$1", "exported_zone", "(.+)")) > 0
          and on (job) ovn_ic_db_guard_mode{mode="enforce"} == 1
          unless on (job) (ovn_ic_db_accepted_findings{kind="routes_withheld"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="routes_withheld"} > 0)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The guard withholds {{ $value }} routes of zone {{ $labels.zone }}"
          description: "The other zones do not learn them. `ovn-ic-db doctor` says why."

      - alert: OvnIcDbGuardRefuses
        expr: >-
          sum by (job, kind) (increase(ovn_ic_db_guard_refusals_total{mode="enforce"}[10m])) > 0
          unless on (job) (ovn_ic_db_accepted_findings{kind=~"write_refused|host_refused"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind=~"write_refused|host_refused"} > 0)
        labels:
          severity: warning
        annotations:
          summary: "The guard has refused a host"
          description: "A host matches no rule, or tried to change rows that it does not own. `ovn-ic-db doctor` and the log name the host."

      - alert: OvnIcDbGuardRulesDiffer
        expr: max by (job, kind) (ovn_ic_db_findings{kind="rules_differ", severity="warning"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The two databases have different rules for the guard"
          description: "Each database applies its own copy of the rules. `ovn-ic-db doctor` shows the command that synchronizes them."

      - alert: OvnIcDbDecisionNeeded
        expr: >-
          ovn_ic_db_raft_decision_needed == 1
          unless on (job) (ovn_ic_db_accepted_findings{kind="decision_needed"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="decision_needed"} > 0)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is waiting for a decision about {{ $labels.database }}"
          description: "A majority of the nodes belong to another cluster, but this node's own database file contains data. On this node, `ovn-ic-db status --all` describes that data, and `ovn-ic-db doctor` shows the two commands to choose from."

      - alert: OvnIcDbMemberMissing
        expr: >-
          ovn_ic_db_raft_connected_members < ovn_ic_db_raft_members - 1
          unless on (job) (ovn_ic_db_accepted_findings{kind="member_gone"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="member_gone"} > 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has lost contact with a member of {{ $labels.database }}"
          description: "It is connected to {{ $value }} of the other members. While one of three members is down, a second failure stops all writes. `ovn-ic-db doctor` names the member."

      - alert: OvnIcDbMemberLags
        expr: >-
          (ovn_ic_db_raft_leader_lag_entries > 1000 or ovn_ic_db_raft_apply_lag_entries > 1000)
          unless on (job) (ovn_ic_db_accepted_findings{kind="member_behind"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="member_behind"} > 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} Raft log entries behind in {{ $labels.database }}"
          description: "The member's clients see stale data. Its disk, CPU or network is too slow. Run `ovn-ic-db doctor`."

      - alert: OvnIcDbPeerLags
        expr: >-
          ovn_ic_db_raft_peer_lag_entries > 1000
          unless on (job) (ovn_ic_db_accepted_findings{kind=~"member_behind|member_gone|disk_full"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind=~"member_behind|member_gone|disk_full"} > 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.address }} is {{ $value }} Raft log entries behind in {{ $labels.database }}"
          description: "The leader on {{ $labels.instance }} reports this lag. Run `ovn-ic-db doctor` to check that the member is running and that its disk is writable."

      # The finding leaves out the leadership transfers of planned restarts, which the counter of leader changes has.
      - alert: OvnIcDbFrequentElections
        expr: max by (job, kind) (ovn_ic_db_findings{kind="frequent_elections", severity="warning"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "The cluster keeps losing its leader"
          description: "Members keep losing contact with each other, or a slow disk stalls the leader. Run `ovn-ic-db doctor`, and check the round-trip times, the fsync latency and the election timer."

      - alert: OvnIcDbDiskFailure
        expr: >-
          (ovn_ic_db_file_writable == 0 or increase(ovn_ic_db_disk_failures_total[10m]) > 0)
          unless on (job) (ovn_ic_db_accepted_findings{kind="disk_full"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="disk_full"} > 0)
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write {{ $labels.database }}"
          description: "The disk is full, read-only or broken. `ovn-ic-db doctor` and the log have the error."

      # The age of the last backup says nothing, as a node makes none while its data stays the same.
      - alert: OvnIcDbBackupFails
        expr: max by (job, kind) (ovn_ic_db_findings{kind="backup_failed", severity="warning"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node cannot back up its databases"
          description: "Its backups may lack the latest changes. `ovn-ic-db doctor` names the node and the error."

      - alert: OvnIcDbSlowDisk
        expr: histogram_quantile(0.99, rate(ovn_ic_db_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Fsyncs of {{ $labels.database }} take {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Every write waits for an fsync. Move either the database or the disk's other writers to another disk. `ovn-ic-db doctor` shows whether members lag as a result."

      - alert: OvnIcDbFileGrows
        expr: ovn_ic_db_file_size_bytes > 64 * 1024 * 1024 and ovn_ic_db_file_size_bytes > 8 * ovn_ic_db_file_compact_size_bytes
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.database }} on {{ $labels.instance }} is not compacted"
          description: "The database file has grown to {{ $value | humanize1024 }}B, far more than after its last compaction. `ovn-ic-db compact` compacts it now, or reports why it cannot."

      - alert: OvnIcDbCompactionFails
        expr: increase(ovn_ic_db_compaction_failures_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A compaction of {{ $labels.database }} on {{ $labels.instance }} has failed"
          description: "Compaction needs disk space for a second database file. The log says why it failed. To retry, run `ovn-ic-db compact` on that node."

      - alert: OvnIcDbBacklog
        expr: ovn_ic_db_backlog_bytes > 64 * 1024 * 1024
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Clients of {{ $labels.database }} on {{ $labels.instance }} are not reading their data"
          description: "{{ $value | humanize1024 }}B are queued for them. `ovn-ic-db status --all` shows which clients are affected."

      # The server says when its certificate is due for renewal. One of 0.12.0 does not, and gets a CA's 14 days.
      - alert: OvnIcDbCertificateEnds
        expr: >-
          ovn_ic_db_certificate_expiry_timestamp_seconds - time()
          and time() > (ovn_ic_db_certificate_due_timestamp_seconds
            or ovn_ic_db_certificate_expiry_timestamp_seconds - 14 * 86400)
          unless on (job) (ovn_ic_db_accepted_findings{kind="certificate_ends"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="certificate_ends"} > 0)
          or ovn_ic_db_authority_expiry_timestamp_seconds - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or of a CA there, expires in {{ $value | humanizeDuration }}"
          description: "Clients and members reject an expired certificate. `ovn-ic-db doctor` and the log show which certificate is expiring. The server loads new certificate files without a restart."

      - alert: OvnIcDbZoneCertificateEnds
        expr: max by (job, kind) (ovn_ic_db_findings{kind="zone_certificate_ends", severity="warning"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The certificate with which a zone began its session is about to expire, or has expired"
          description: "The zone cannot reconnect with an expired certificate, and a renewal shows only after it reconnects. `ovn-ic-db doctor` names the certificate and its host."

      # The findings say that a client or a member is still locked out, and the counters that TLS is the reason.
      - alert: OvnIcDbCertificateRefused
        expr: >-
          (increase(ovn_ic_db_refused_connections_total{reason=~"certificate|alert"}[2m]) > 0
            or increase(ovn_ic_db_raft_failed_handshakes_total[2m]) > 0)
          and on (job) (ovn_ic_db_findings{kind=~"host_failing|zone_gone|northbound_unreached|sessions_missing"} > 0
            or ovn_ic_db_findings{kind=~"member_gone|member_missing|member_joining|no_quorum|hand_over_fails"} > 0
            or ovn_ic_db_findings{kind=~"tls_mismatch|port_closed|certificate_ends"} > 0)
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Certificates are being rejected between {{ $labels.instance }} and other hosts"
          description: "This affects {{ $labels.database }}. `ovn-ic-db doctor` and the log say which host was refused, and why."

      - alert: OvnIcDbMemory
        expr: process_resident_memory_bytes{job="ovn-ic-db"} > 768 * 1024 * 1024
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of memory in use"
          description: "Run `ovn-ic-db status --all` on that node, and check the row count, the session count and the backlog."

      - alert: OvnIcDbFileDescriptors
        expr: process_open_fds{job="ovn-ic-db"} > 0.8 * process_max_fds{job="ovn-ic-db"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} file descriptors open"
          description: "Each client uses one file descriptor. When none are left, new clients have to wait, so raise `ulimit -n`. To list the clients, run `ovn-ic-db status --all` on that node."
