#!/bin/sh
# Installs the pages that the program's messages name below a directory: packaging/install-manual.sh ROOT
set -eu
documents=$(realpath "$1")/usr/share/doc/ovn-ic-db-server
cd "$(dirname "$0")/.."
for page in UPGRADING.md docs/user/*.* docs/user/reference/*.md; do
    install -D -m 644 "$page" "$documents/$page"
done
