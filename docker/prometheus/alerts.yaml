# Alerts for Prometheus, which prometheus.yaml loads. docs/user/alerts.md has the set-up, docs/user/reference/metrics.md
# the metrics, and alerts-test.yaml what fires when.
# The scrape job is called ovn-ic-db. Thresholds of memory and backlog are for usual interconnections: adapt them.
# That of memory is below the limit of docker/kubernetes/ovn-ic-db.yaml.
groups:
  - name: ovn-ic-db
    rules:
      # It names no kind, so that it also covers those of later versions. Accepted findings are not in the metric.
      # It fires beside a more specific rule below, so that it is enough to route this one for all findings.
      - alert: OvnIcDbCriticalFinding
        expr: max by (job, kind) (ovn_ic_db_findings{severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The interconnection has a critical finding: {{ $labels.kind }}"
          description: "Type `ovn-ic-db doctor` on a node: it says what is wrong and what to do. See also docs/user/troubleshooting.md."

      - alert: OvnIcDbDown
        expr: up{job="ovn-ic-db"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Type `ovn-ic-db doctor` on it. If it runs, check that OVN_IC_DB_HTTP has an address that Prometheus can reach. If not, see its log in /var/log/ovn, and docs/user/troubleshooting.md."

      - alert: OvnIcDbNotReady
        expr: ovn_ic_db_ready == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.database }} is not ready on {{ $labels.instance }}"
          description: "It is not served there, or no leader is known. `ovn-ic-db doctor` on it says why."

      - alert: OvnIcDbNoLeader
        expr: max by (job, database) (ovn_ic_db_raft_leader_known) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Nobody leads {{ $labels.database }}"
          description: "Nothing can be written. A majority of the members must run and reach each other. `ovn-ic-db doctor` says which to start. If they are lost permanently, see docs/user/lost-majority.md."

      - alert: OvnIcDbZoneGone
        expr: max by (job, zone) (ovn_ic_db_zone_connected) == 0 unless on (job, zone) ovn_ic_db_zone_gone_accepted == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Zone {{ $labels.zone }} is not connected"
          description: "See why its ovn-ic does not connect: `ovn-ic-db doctor` has the commands. If the zone is gone permanently: `ovn-ic-db zone remove`."

      - alert: OvnIcDbZoneCutOff
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"sessions_missing|northbound_unreached|follower_only|stale_data|writes_rejected|zone_silent", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone cannot exchange its changes"
          description: "Its ovn-ic lacks a session or does not answer, or its writes are rejected. `ovn-ic-db doctor` says why."

      - alert: OvnIcDbEndlessWrites
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"write_loop|counters_run_away", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone writes the same row without end"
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
          description: "They overwrite each other's rows. Stop one of them before you change its name, or it takes the rows of the other one away. `ovn-ic-db doctor` has the steps."

      - alert: OvnIcDbAddressTwice
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"address_twice|port_withheld", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Zones use the same address on a transit switch"
          description: "Other zones reach only one of them directly. Let one of them join again, as `ovn-ic-db doctor` says."

      - alert: OvnIcDbNoGateway
        expr: max by (job, kind) (ovn_ic_db_findings{kind="no_gateway", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone has no gateway"
          description: "No zone reaches it. Name one of its nodes in gw-nodes, in its ConfigMap ovn-ic-config. `ovn-ic-db doctor` names the zone."

      - alert: OvnIcDbNoPort
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"no_port|switch_deleted|no_switch|registration_loop", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A zone has no port on any transit switch"
          description: "No zone reaches it. See the log of its ovn-ic-controller. `ovn-ic-db doctor` names the zone."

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
          summary: "Routes of a zone lead to an address that no port has"
          description: "Traffic to these subnets is lost. See whether the zone's ovn-ic runs. `ovn-ic-db doctor` names the zone."

      - alert: OvnIcDbTunnelConflict
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"tunnel_key_twice|tunnel_address_twice", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A tunnel key or a tunnel address is used twice"
          description: "Traffic can arrive at the wrong place. `ovn-ic-db doctor` says what to change."

      - alert: OvnIcDbSwitchMissing
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"switch_mismatch|lock_owner_stalls", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A transit switch or router is missing in the southbound database"
          description: "No zone can use it. `ovn-ic-db doctor` says what to do."

      - alert: OvnIcDbGuardBroken
        expr: max by (job, kind) (ovn_ic_db_findings{kind=~"rule_broken|member_unguarded", severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The guard does not work as its rules say"
          description: "A rule does not parse, or a member runs a program without the guard. `ovn-ic-db doctor` says which."

      - alert: OvnIcDbGuardWithholds
        expr: >-
          max by (job, zone) (ovn_ic_db_guard_withheld_routes) > 0 and on (job) ovn_ic_db_guard_mode{mode="enforce"} == 1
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
          description: "A host is in no rule, or has tried to change rows that are not its own. `ovn-ic-db doctor` and the log name it."

      - alert: OvnIcDbGuardRulesDiffer
        expr: max by (job, kind) (ovn_ic_db_findings{kind="rules_differ", severity="warning"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The two databases have different rules for the guard"
          description: "Each goes by its own copy. `ovn-ic-db doctor` has the command that makes them equal."

      - alert: OvnIcDbDecisionNeeded
        expr: >-
          ovn_ic_db_raft_decision_needed == 1
          unless on (job) (ovn_ic_db_accepted_findings{kind="decision_needed"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="decision_needed"} > 0)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} waits for a decision about {{ $labels.database }}"
          description: "Another cluster has the majority of its nodes, and its own file holds data. `ovn-ic-db status --all` on it says what, and `ovn-ic-db doctor` has the two commands to choose from."

      - alert: OvnIcDbMemberMissing
        expr: >-
          ovn_ic_db_raft_connected_members < ovn_ic_db_raft_members - 1
          unless on (job) (ovn_ic_db_accepted_findings{kind="member_gone"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="member_gone"} > 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} misses a member of {{ $labels.database }}"
          description: "It is connected with {{ $value }} other members. While one of three is gone, the loss of another one stops all writes. `ovn-ic-db doctor` names the member."

      - alert: OvnIcDbMemberLags
        expr: >-
          (ovn_ic_db_raft_leader_lag_entries > 1000 or ovn_ic_db_raft_apply_lag_entries > 1000)
          unless on (job) (ovn_ic_db_accepted_findings{kind="member_behind"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="member_behind"} > 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries of {{ $labels.database }} behind"
          description: "Its clients see old contents. Its disk, its CPU or its network is too slow. Type `ovn-ic-db doctor`."

      - alert: OvnIcDbPeerLags
        expr: >-
          ovn_ic_db_raft_peer_lag_entries > 1000
          unless on (job) (ovn_ic_db_accepted_findings{kind=~"member_behind|member_gone|disk_full"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind=~"member_behind|member_gone|disk_full"} > 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.address }} lacks {{ $value }} entries of {{ $labels.database }}"
          description: "That is what the leader on {{ $labels.instance }} knows. Check that the member runs and that its disk takes writes: `ovn-ic-db doctor`."

      - alert: OvnIcDbFrequentElections
        expr: increase(ovn_ic_db_raft_leader_changes_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.database }} changes its leader again and again"
          description: "Members lose each other, or a disk is so slow that a leader falls silent. Type `ovn-ic-db doctor`, and see the round trips, the duration of fsyncs and the election timer."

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

      - alert: OvnIcDbSlowDisk
        expr: histogram_quantile(0.99, rate(ovn_ic_db_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Fsyncs of {{ $labels.database }} take {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Every write waits for them. Move the database to another disk, or what else writes to this one. `ovn-ic-db doctor` shows whether members lag as a result."

      - alert: OvnIcDbFileGrows
        expr: ovn_ic_db_file_size_bytes > 64 * 1024 * 1024 and ovn_ic_db_file_size_bytes > 8 * ovn_ic_db_file_compact_size_bytes
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.database }} on {{ $labels.instance }} is not compacted"
          description: "Its file has {{ $value | humanize1024 }}B, far more than after its last compaction. `ovn-ic-db compact` does it now, or says what is in the way."

      - alert: OvnIcDbCompactionFails
        expr: increase(ovn_ic_db_compaction_failures_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A compaction of {{ $labels.database }} on {{ $labels.instance }} has failed"
          description: "It needs room for a second file beside the first. The log says why it failed. `ovn-ic-db compact` on it tries again."

      - alert: OvnIcDbBacklog
        expr: ovn_ic_db_backlog_bytes > 64 * 1024 * 1024
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Clients of {{ $labels.database }} on {{ $labels.instance }} do not read"
          description: "{{ $value | humanize1024 }}B wait for them. `ovn-ic-db status --all` shows for whom."

      - alert: OvnIcDbCertificateEnds
        expr: >-
          ovn_ic_db_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless on (job) (ovn_ic_db_accepted_findings{kind="certificate_ends"} > 0
            unless on (job, instance) ovn_ic_db_findings{kind="certificate_ends"} > 0)
          or ovn_ic_db_authority_expiry_timestamp_seconds - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or of a CA there, expires in {{ $value | humanizeDuration }}"
          description: "After that neither clients nor members take it. `ovn-ic-db doctor` and the log say which. New files are taken into use without a restart."

      - alert: OvnIcDbCertificateRefused
        expr: >-
          increase(ovn_ic_db_refused_connections_total{reason=~"certificate|alert"}[10m]) > 0
          or increase(ovn_ic_db_raft_failed_handshakes_total[10m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} and others do not take each other's certificates"
          description: "It is about {{ $labels.database }}. `ovn-ic-db doctor` and the log say which host was refused, and why."

      - alert: OvnIcDbMemory
        expr: process_resident_memory_bytes{job="ovn-ic-db"} > 768 * 1024 * 1024
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of memory in use"
          description: "See the number of rows, of sessions, and the backlog: `ovn-ic-db status --all` on it."

      - alert: OvnIcDbFileDescriptors
        expr: process_open_fds{job="ovn-ic-db"} > 0.8 * process_max_fds{job="ovn-ic-db"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} descriptors open"
          description: "Every client is one. Without free ones new clients have to wait; raise `ulimit -n`. `ovn-ic-db status --all` on it shows the clients."
