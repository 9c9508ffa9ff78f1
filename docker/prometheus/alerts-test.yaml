# What fires when: `promtool test rules docker/prometheus/alerts-test.yaml`.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster is left alone
    interval: 15s
    input_series:
      - { series: 'up{job="ovn-ic-db", instance="a"}', values: "1x80" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="az1"}', values: "1x40 0x2 1x38" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="subnet_overlap", severity="critical"}', values: "0x80" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="switch_mismatch", severity="warning"}', values: "1x80" }
      - { series: 'ovn_ic_db_ready{job="ovn-ic-db", instance="a", database="N"}', values: "1x80" }
      - { series: 'ovn_ic_db_raft_leader_known{job="ovn-ic-db", instance="a", database="N"}', values: "0x80" }
      - { series: 'ovn_ic_db_raft_leader_known{job="ovn-ic-db", instance="b", database="N"}', values: "1x80" }
      - { series: 'ovn_ic_db_raft_members{job="ovn-ic-db", instance="a", database="N"}', values: "3x80" }
      - { series: 'ovn_ic_db_raft_connected_members{job="ovn-ic-db", instance="a", database="N"}', values: "2x80" }
      - { series: 'ovn_ic_db_raft_leader_changes_total{job="ovn-ic-db", instance="a", database="N"}', values: "1x40 2x40" }
      - { series: 'ovn_ic_db_raft_leader_lag_entries{job="ovn-ic-db", instance="a", database="N"}', values: "0 900 0x78" }
      - { series: 'ovn_ic_db_file_writable{job="ovn-ic-db", instance="a", database="N"}', values: "1x80" }
      - { series: 'ovn_ic_db_disk_failures_total{job="ovn-ic-db", instance="a", database="N"}', values: "0x80" }
      - { series: 'ovn_ic_db_file_size_bytes{job="ovn-ic-db", instance="a", database="N"}', values: "20000000x80" }
      - { series: 'ovn_ic_db_file_compact_size_bytes{job="ovn-ic-db", instance="a", database="N"}', values: "10000x80" }
      - { series: 'ovn_ic_db_fsync_duration_seconds_bucket{job="ovn-ic-db", instance="a", database="N", le="0.5"}', values: "0+10x80" }
      - { series: 'ovn_ic_db_fsync_duration_seconds_bucket{job="ovn-ic-db", instance="a", database="N", le="+Inf"}', values: "0+10x80" }
      - { series: 'ovn_ic_db_backlog_bytes{job="ovn-ic-db", instance="a", database="N"}', values: "0 100000000 0x78" }
      - { series: 'ovn_ic_db_certificate_expiry_timestamp_seconds{job="ovn-ic-db", instance="a"}', values: "8640000x80" }
      - { series: 'ovn_ic_db_authority_expiry_timestamp_seconds{job="ovn-ic-db", instance="a"}', values: "8640000x80" }
      - { series: 'ovn_ic_db_refused_connections_total{job="ovn-ic-db", instance="a", database="N", reason="plaintext"}', values: "0+1x80" }
      - { series: 'process_resident_memory_bytes{job="ovn-ic-db", instance="a"}', values: "50000000x80" }
      - { series: 'process_open_fds{job="ovn-ic-db", instance="a"}', values: "60x80" }
      - { series: 'process_max_fds{job="ovn-ic-db", instance="a"}', values: "1024x80" }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 20m, exp_samples: [] }

  - name: a node is down, and the two others miss it
    interval: 15s
    input_series:
      - { series: 'up{job="ovn-ic-db", instance="c"}', values: "1x4 0x20" }
      - { series: 'ovn_ic_db_raft_members{instance="a", database="N"}', values: "3x24" }
      - { series: 'ovn_ic_db_raft_connected_members{instance="a", database="N"}', values: "2x4 1x20" }
    alert_rule_test:
      - { alertname: OvnIcDbDown, eval_time: 2m, exp_alerts: [] }
      - alertname: OvnIcDbDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: ovn-ic-db, instance: c }
            exp_annotations:
              summary: "c does not answer"
              description: "Run `ovn-ic-db doctor` on that node. If the server is running, check that OVN_IC_DB_HTTP is set to an address that Prometheus can reach. Otherwise see its log in /var/log/ovn, and docs/user/troubleshooting.md."
      - alertname: OvnIcDbMemberMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, database: N }
            exp_annotations:
              summary: "a has lost contact with a member of N"
              description: "It is connected to 1 of the other members. While one of three members is down, a second failure stops all writes. `ovn-ic-db doctor` names the member."

  - name: nobody leads, and no member is ready
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_raft_leader_known{job="ovn-ic-db", instance="a", database="N"}', values: "1x4 0x20" }
      - { series: 'ovn_ic_db_raft_leader_known{job="ovn-ic-db", instance="b", database="N"}', values: "0x24" }
      - { series: 'ovn_ic_db_raft_leader_known{job="ovn-ic-db", instance="a", database="S"}', values: "1x24" }
      - { series: 'ovn_ic_db_ready{instance="a", database="N"}', values: "1x4 0x20" }
    promql_expr_test:
      - expr: 'count by (alertname, database) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="OvnIcDbNoLeader", database="N"}', value: 1 }
          - { labels: '{alertname="OvnIcDbNotReady", database="N"}', value: 1 }

  - name: a zone is gone, as two members say
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="az1"}', values: "1x4 0x20" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="b", zone="az1"}', values: "1x4 0x20" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="az2"}', values: "1x24" }
    alert_rule_test:
      - alertname: OvnIcDbZoneGone
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: ovn-ic-db, zone: az1 }
            exp_annotations:
              summary: "Zone az1 is not connected"
              description: "Check why the zone's ovn-ic is not connecting: `ovn-ic-db doctor` shows the commands. If the zone is gone for good, run `ovn-ic-db zone remove`."

  - name: alerts name our zones, although the targets have a label zone of their own
    interval: 15s
    input_series:
      # The target c has no such label. The absence of az3 is accepted.
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="east", exported_zone="az1"}', values: "0x30" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="east", exported_zone="az2"}', values: "1x30" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="east", exported_zone="az3"}', values: "0x30" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="b", zone="az1", exported_zone="az1"}', values: "0x30" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="b", zone="az1", exported_zone="az2"}', values: "1x30" }
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="c", zone="az1"}', values: "0x30" }
      - { series: 'ovn_ic_db_zone_gone_accepted{job="ovn-ic-db", instance="a", zone="east", exported_zone="az3"}', values: "1x30" }
      - { series: 'ovn_ic_db_zone_gone_accepted{job="ovn-ic-db", instance="b", zone="az1", exported_zone="az3"}', values: "1x30" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="a", zone="east", exported_zone="az4", kind="tunnel_down", severity="critical"}', values: "1x30" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="a", zone="east", exported_zone="az5", kind="tunnel_down", severity="critical"}', values: "1x30" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="a", zone="east", exported_zone="az6", kind="tunnel_loss", severity="warning"}', values: "1x30" }
      - { series: 'ovn_ic_db_guard_withheld_routes{job="ovn-ic-db", instance="a", zone="east", exported_zone="az7"}', values: "2x30" }
      - { series: 'ovn_ic_db_guard_mode{job="ovn-ic-db", instance="a", mode="enforce"}', values: "1x30" }
    promql_expr_test:
      - expr: 'count by (alertname, zone) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="OvnIcDbZoneGone", zone="az1"}', value: 1 }
          - { labels: '{alertname="OvnIcDbCriticalFinding", zone="az4"}', value: 1 }
          - { labels: '{alertname="OvnIcDbCriticalFinding", zone="az5"}', value: 1 }
          - { labels: '{alertname="OvnIcDbTunnelWarning", zone="az6"}', value: 1 }
          - { labels: '{alertname="OvnIcDbGuardWithholds", zone="az7"}', value: 1 }

  - name: accepted findings raise no alert, and hide no other one
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_zone_connected{job="ovn-ic-db", instance="a", zone="az1"}', values: "0x40" }
      - { series: 'ovn_ic_db_zone_gone_accepted{job="ovn-ic-db", instance="a", zone="az1"}', values: "1x20 0x20" }
      - { series: 'ovn_ic_db_raft_members{job="ovn-ic-db", instance="a", database="N"}', values: "5x40" }
      - { series: 'ovn_ic_db_raft_connected_members{job="ovn-ic-db", instance="a", database="N"}', values: "3x20 2x20" }
      - { series: 'ovn_ic_db_accepted_findings{job="ovn-ic-db", instance="a", kind="member_gone"}', values: "1x40" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="member_gone", severity="warning"}', values: "0x20 1x20" }
    promql_expr_test:
      - expr: 'ALERTS'
        eval_time: 4m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OvnIcDbZoneGone"}', value: 1 }
          - { labels: '{alertname="OvnIcDbMemberMissing"}', value: 1 }

  - name: any critical finding fires once for all members, until it is accepted
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="file_replaced", severity="critical"}', values: "0x3 1x16 0x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="b", kind="file_replaced", severity="critical"}', values: "0x3 1x16 0x20" }
      - { series: 'ovn_ic_db_accepted_findings{job="ovn-ic-db", instance="a", kind="file_replaced"}', values: "0x20 1x20" }
      - { series: 'ovn_ic_db_accepted_findings{job="ovn-ic-db", instance="b", kind="file_replaced"}', values: "0x20 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="clocks_differ", severity="warning"}', values: "1x40" }
    alert_rule_test:
      - { alertname: OvnIcDbCriticalFinding, eval_time: 1m30s, exp_alerts: [] }
      - alertname: OvnIcDbCriticalFinding
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: ovn-ic-db, kind: file_replaced }
            exp_annotations:
              summary: "The interconnection has a critical finding: file_replaced"
              description: "Run `ovn-ic-db doctor` on a node to see what is wrong and what to do. See also docs/user/troubleshooting.md."
      - { alertname: OvnIcDbCriticalFinding, eval_time: 6m, exp_alerts: [] }

  - name: a kind of a later version fires, and an accepted finding of that kind does not hide it
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="of_a_later_version", severity="critical"}', values: "1x20" }
      - { series: 'ovn_ic_db_accepted_findings{job="ovn-ic-db", instance="a", kind="of_a_later_version"}', values: "1x20" }
    promql_expr_test:
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="OvnIcDbCriticalFinding", kind="of_a_later_version"}', value: 1 }

  - name: a dead tunnel fires until it answers again, and a warning after five minutes, also without a zone
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="tunnel_down", severity="critical"}', values: "1x16 0x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="tunnel_silent", severity="warning"}', values: "1x36" }
    promql_expr_test:
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="OvnIcDbCriticalFinding", kind="tunnel_down"}', value: 1 }
      - expr: 'count by (alertname, kind, alertstate) (ALERTS)'
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="OvnIcDbTunnelWarning", kind="tunnel_silent", alertstate="firing"}', value: 1 }

  - name: the outage of another zone is a new alert
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="tunnel_down", severity="critical"}', values: "1x16 2x20" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="a", zone="az1", kind="tunnel_down", severity="critical"}', values: "1x37" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="b", zone="az1", kind="tunnel_down", severity="critical"}', values: "1x37" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="a", zone="az2", kind="tunnel_down", severity="critical"}', values: "_x17 1x20" }
      - { series: 'ovn_ic_db_zone_tunnel_findings{job="ovn-ic-db", instance="a", zone="az3", kind="gateway_silent", severity="warning"}', values: "1x37" }
    promql_expr_test:
      - expr: 'count by (alertname, zone) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="OvnIcDbCriticalFinding", zone="az1"}', value: 1 }
      - expr: 'count by (alertname, zone) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="OvnIcDbCriticalFinding", zone="az1"}', value: 1 }
          - { labels: '{alertname="OvnIcDbCriticalFinding", zone="az2"}', value: 1 }
          - { labels: '{alertname="OvnIcDbTunnelWarning", zone="az3"}', value: 1 }

  - name: each critical finding about zones has its alert
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="subnet_overlap", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="zone_twice", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="address_twice", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="no_gateway", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="no_port", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="sessions_missing", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="write_loop", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="no_path", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="unknown_next_hop", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="tunnel_key_twice", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="tunnel_address_twice", severity="critical"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="switch_mismatch", severity="critical"}', values: "0x4 1x20" }
    promql_expr_test:
      - expr: 'count(ALERTS{alertstate="firing", alertname="OvnIcDbCriticalFinding"})'
        eval_time: 4m
        exp_samples: [{ labels: '{}', value: 12 }]
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing", alertname!="OvnIcDbCriticalFinding"})'
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="OvnIcDbSubnetOverlap", kind="subnet_overlap"}', value: 1 }
          - { labels: '{alertname="OvnIcDbZoneTwice", kind="zone_twice"}', value: 1 }
          - { labels: '{alertname="OvnIcDbZoneCutOff", kind="sessions_missing"}', value: 1 }
          - { labels: '{alertname="OvnIcDbEndlessWrites", kind="write_loop"}', value: 1 }
          - { labels: '{alertname="OvnIcDbAddressTwice", kind="address_twice"}', value: 1 }
          - { labels: '{alertname="OvnIcDbNoGateway", kind="no_gateway"}', value: 1 }
          - { labels: '{alertname="OvnIcDbNoPort", kind="no_port"}', value: 1 }
          - { labels: '{alertname="OvnIcDbNoPath", kind="no_path"}', value: 1 }
          - { labels: '{alertname="OvnIcDbUnknownNextHop", kind="unknown_next_hop"}', value: 1 }
          - { labels: '{alertname="OvnIcDbTunnelConflict", kind="tunnel_key_twice"}', value: 1 }
          - { labels: '{alertname="OvnIcDbTunnelConflict", kind="tunnel_address_twice"}', value: 1 }
          - { labels: '{alertname="OvnIcDbSwitchMissing", kind="switch_mismatch"}', value: 1 }

  - name: the guard reports, and then enforces
    interval: 1m
    input_series:
      - { series: 'ovn_ic_db_guard_mode{job="ovn-ic-db", instance="a", mode="enforce"}', values: "0x4 1x20" }
      - { series: 'ovn_ic_db_guard_withheld_routes{job="ovn-ic-db", instance="a", zone="az1"}', values: "2x25" }
      - { series: 'ovn_ic_db_guard_refusals_total{job="ovn-ic-db", instance="a", kind="write", mode="report"}', values: "0+1x4 4x20" }
      - { series: 'ovn_ic_db_guard_refusals_total{job="ovn-ic-db", instance="a", kind="write", mode="enforce"}', values: "0x5 1x19" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="rule_broken", severity="critical"}', values: "0x12 1x12" }
      - { series: 'ovn_ic_db_findings{job="ovn-ic-db", instance="a", kind="rules_differ", severity="warning"}', values: "0x12 1x12" }
    promql_expr_test:
      - { expr: "ALERTS", eval_time: 4m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="OvnIcDbGuardWithholds"}', value: 1 }
          - { labels: '{alertname="OvnIcDbGuardRefuses"}', value: 1 }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="OvnIcDbGuardWithholds"}', value: 1 }
          - { labels: '{alertname="OvnIcDbGuardBroken"}', value: 1 }
          - { labels: '{alertname="OvnIcDbCriticalFinding"}', value: 1 }
          - { labels: '{alertname="OvnIcDbGuardRulesDiffer"}', value: 1 }

  - name: a node returns with old data
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_raft_decision_needed{instance="a", database="N"}', values: "0x4 1x20" }
    promql_expr_test:
      - expr: 'count by (alertname, database) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="OvnIcDbDecisionNeeded", database="N"}', value: 1 }

  - name: leaders change in planned restarts, and are then lost
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_raft_leader_changes_total{instance="a", database="N"}', values: "1x4 2x4 3x4 4x4 5x4 6x4 10x20" }
      - { series: 'ovn_ic_db_findings{instance="a", kind="frequent_elections", severity="warning"}', values: "0x36 1x14" }
      - { series: 'ovn_ic_db_findings{instance="b", kind="frequent_elections", severity="warning"}', values: "0x36 1x14" }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 8m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="OvnIcDbFrequentElections"}', value: 1 }

  - name: one member is behind, and the leader says so of another one
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_raft_leader_lag_entries{instance="a", database="N"}', values: "5000x40" }
      - { series: 'ovn_ic_db_raft_apply_lag_entries{instance="b", database="N"}', values: "5000x40" }
      - { series: 'ovn_ic_db_raft_peer_lag_entries{instance="b", database="N", peer="1", address="tcp:10.0.0.1:6647"}', values: "5000x40" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="OvnIcDbMemberLags"}', value: 2 }
          - { labels: '{alertname="OvnIcDbPeerLags"}', value: 1 }

  - name: a disk fails, at once and for ten minutes more
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_file_writable{instance="a", database="N"}', values: "1x4 0x4 1x72" }
      - { series: 'ovn_ic_db_disk_failures_total{instance="a", database="N"}', values: "0x4 3x76" }
      - { series: 'ovn_ic_db_compaction_failures_total{instance="a", database="N"}', values: "0x4 1x76" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OvnIcDbDiskFailure"}', eval_time: 1m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OvnIcDbDiskFailure"}', value: 1 }
          - { labels: '{alertname="OvnIcDbCompactionFails"}', value: 1 }
      - { expr: 'ALERTS{alertname="OvnIcDbDiskFailure"}', eval_time: 15m, exp_samples: [] }

  - name: a backup fails once, and later for good
    interval: 1m
    input_series:
      - { series: 'ovn_ic_db_findings{instance="a", kind="backup_failed", severity="warning"}', values: "0 1 0x5 1x10" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OvnIcDbBackupFails"}', value: 1 }

  - name: a disk is slow
    interval: 15s
    input_series:
      - { series: 'ovn_ic_db_fsync_duration_seconds_bucket{instance="a", database="N", le="0.5"}', values: "0+1x80" }
      - { series: 'ovn_ic_db_fsync_duration_seconds_bucket{instance="a", database="N", le="1"}', values: "0+10x80" }
      - { series: 'ovn_ic_db_fsync_duration_seconds_bucket{instance="a", database="N", le="+Inf"}', values: "0+10x80" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OvnIcDbSlowDisk"}', value: 1 }

  - name: a file grows and grows
    interval: 1m
    input_series:
      - { series: 'ovn_ic_db_file_size_bytes{instance="a", database="N"}', values: "50000000+2000000x60" }
      - { series: 'ovn_ic_db_file_compact_size_bytes{instance="a", database="N"}', values: "1000000x60" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 45m
        exp_samples:
          - { labels: '{alertname="OvnIcDbFileGrows"}', value: 1 }

  - name: clients do not read, and memory and descriptors run short
    interval: 1m
    input_series:
      - { series: 'ovn_ic_db_backlog_bytes{instance="a", database="N"}', values: "100000000x20" }
      - { series: 'process_resident_memory_bytes{job="ovn-ic-db", instance="a"}', values: "850000000x20" }
      - { series: 'process_resident_memory_bytes{job="other", instance="a"}', values: "850000000x20" }
      - { series: 'process_open_fds{job="ovn-ic-db", instance="a"}', values: "900x20" }
      - { series: 'process_max_fds{job="ovn-ic-db", instance="a"}', values: "1024x20" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OvnIcDbBacklog"}', value: 1 }
          - { labels: '{alertname="OvnIcDbMemory"}', value: 1 }
          - { labels: '{alertname="OvnIcDbFileDescriptors"}', value: 1 }

  - name: certificates expire, and are refused
    interval: 1m
    input_series:
      - { series: 'ovn_ic_db_certificate_expiry_timestamp_seconds{instance="a"}', values: "864000x20" }
      - { series: 'ovn_ic_db_authority_expiry_timestamp_seconds{instance="b"}', values: "864000x20" }
      - { series: 'ovn_ic_db_findings{instance="a", kind="zone_certificate_ends", severity="warning"}', values: "1x20" }
      - { series: 'ovn_ic_db_findings{instance="b", kind="zone_certificate_ends", severity="warning"}', values: "1x20" }
      - { series: 'ovn_ic_db_findings{instance="a", kind="host_failing", severity="warning"}', values: "1x20" }
      - { series: 'ovn_ic_db_refused_connections_total{instance="a", database="N", reason="certificate"}', values: "0+1x20" }
      - { series: 'ovn_ic_db_raft_failed_handshakes_total{instance="b", database="N"}', values: "0+1x20" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OvnIcDbCertificateEnds"}', value: 2 }
          - { labels: '{alertname="OvnIcDbZoneCertificateEnds"}', value: 1 }
          - { labels: '{alertname="OvnIcDbCertificateRefused"}', value: 2 }

  - name: a certificate fires once it is due and until it is renewed or accepted, and a CA for its last 14 days
    interval: 1m
    input_series:
      # This one is due after five minutes, with six hours left, and is renewed after ten.
      - { series: 'ovn_ic_db_certificate_expiry_timestamp_seconds{job="day", instance="a"}', values: "21900x9 87000x10" }
      - { series: 'ovn_ic_db_certificate_due_timestamp_seconds{job="day", instance="a"}', values: "300x9 65400x10" }
      # These have 20 days left. The certificate's finding is accepted after ten minutes.
      - { series: 'ovn_ic_db_certificate_expiry_timestamp_seconds{job="year", instance="b"}', values: "1728000x20" }
      - { series: 'ovn_ic_db_certificate_due_timestamp_seconds{job="year", instance="b"}', values: "-864000x20" }
      - { series: 'ovn_ic_db_accepted_findings{job="year", instance="b", kind="certificate_ends"}', values: "0x9 1x10" }
      - { series: 'ovn_ic_db_authority_expiry_timestamp_seconds{job="year", instance="b"}', values: "1728000x20" }
    promql_expr_test:
      - expr: 'count by (job) (ALERTS)'
        eval_time: 4m
        exp_samples:
          - { labels: '{job="year"}', value: 1 }
      - { expr: 'ALERTS', eval_time: 11m, exp_samples: [] }
    alert_rule_test:
      - alertname: OvnIcDbCertificateEnds
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: day, instance: a }
            exp_annotations:
              summary: "The certificate of a, or of a CA there, expires in 5h 59m 0s"
              description: &certificate-ends "Clients and members reject an expired certificate. `ovn-ic-db doctor` and the log show which certificate is expiring. The server loads new certificate files without a restart."
          - exp_labels: { severity: warning, job: year, instance: b }
            exp_annotations:
              summary: "The certificate of b, or of a CA there, expires in 19d 23h 54m 0s"
              description: *certificate-ends

  - name: a refused certificate fires until it is repaired, and not afterward
    interval: 15s
    input_series:
      # A zone is refused for ten minutes, and a member for two. The third job has other failures than those of TLS.
      - { series: 'ovn_ic_db_refused_connections_total{job="zone", database="N", reason="certificate"}', values: "0+2x40 80x40" }
      - { series: 'ovn_ic_db_findings{job="zone", kind="zone_gone", severity="critical"}', values: "0x2 1x38 0x40" }
      - { series: 'ovn_ic_db_raft_failed_handshakes_total{job="member", database="N"}', values: "0+9x8 72x72" }
      - { series: 'ovn_ic_db_findings{job="member", kind="member_gone", severity="warning"}', values: "0x2 1x6 0x72" }
      - { series: 'ovn_ic_db_refused_connections_total{job="other", database="N", reason="certificate"}', values: "0 1x80" }
      - { series: 'ovn_ic_db_findings{job="other", kind="host_failing", severity="warning"}', values: "1x80" }
    promql_expr_test:
      - expr: 'count by (job) (max_over_time(ALERTS{alertname="OvnIcDbCertificateRefused", alertstate="firing"}[20m]))'
        eval_time: 20m
        exp_samples: [{ labels: '{job="zone"}', value: 1 }]
      - { expr: 'ALERTS{alertname="OvnIcDbCertificateRefused"}', eval_time: 10m45s, exp_samples: [] }
