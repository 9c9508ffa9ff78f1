#!/bin/sh
# Copies this project's files for the images into a directory, under the paths that they have in an image:
# docker/collect.sh PROGRAM DIRECTORY
set -eu
# The modes in the images must not depend on the user who builds them.
umask 022
here=$(dirname "$0")
root=$2
documents=$root/usr/share/doc/ovn-ic-db
mkdir -p "$root/usr/bin" "$root/kube-ovn" "$documents"
# Names of functions stay, for reports of a failure. In a test build, most of the file is removed.
objcopy --strip-debug "$1" "$root/usr/bin/ovn-ic-db"
chmod 755 "$root/usr/bin/ovn-ic-db"
install -m 755 "$here/start-ic-db.sh" "$here/ovn-ic-healthcheck.sh" "$here/clean-ic-az-db.sh" "$root/kube-ovn/"
install -D -m 755 -t "$root/usr/sbin" "$here/../packaging/ovn-ic-db-node"
install -m 644 "$here/../LICENSE" "$documents/"
sh "$here/../packaging/make-notices.sh" >"$documents/NOTICES"
sh "$here/../packaging/install-manual.sh" "$root"
