# Prometheus for three nodes. Put in their addresses, keep alerts.yaml beside this file, and start it:
#
#   prometheus --config.file=prometheus.yaml
#
# By default no other host can connect: the image and the Debian package listen on 127.0.0.1:6649, and the program alone
# has no HTTP port. So give each node the setting that stands beside its address below, and restart the nodes one at a
# time. The setting goes into `docker run -e`, or into /etc/default/ovn-ic-db; the Helm chart already has it.
# The metrics need no password, and have the zones' names.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

# Without an Alertmanager, alerts only appear at /alerts of Prometheus.
#alerting:
#  alertmanagers:
#    - static_configs:
#        - targets: ["127.0.0.1:9093"]

scrape_configs:
  # The rules select this name.
  - job_name: ovn-ic-db
    # A target's label, such as kind or database, must not replace the one that a metric has.
    honor_labels: true
    static_configs:
      - targets:
          - 192.168.65.3:6649  # OVN_IC_DB_HTTP=192.168.65.3:6649
          - 192.168.65.4:6649  # OVN_IC_DB_HTTP=192.168.65.4:6649
          - 192.168.65.5:6649  # OVN_IC_DB_HTTP=192.168.65.5:6649
