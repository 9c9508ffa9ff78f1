#!/bin/sh
# Installs the manual, and the files that it tells operators to use, below a directory: packaging/install-manual.sh ROOT
set -eu
documents=$(realpath "$1")/usr/share/doc/ovn-ic-db-server
cd "$(dirname "$0")/.."
for file in SECURITY.md UPGRADING.md docs/user/*.* docs/user/reference/*.md \
    docker/kubernetes/ovn-ic-db-publisher.yaml packaging/gateway/ovn-ic-db-publisher.service \
    docker/prometheus/prometheus.yaml docker/prometheus/alerts.yaml docker/grafana/ovn-ic-db.json; do
    install -D -m 644 "$file" "$documents/$file"
done
