#!/bin/sh
# Builds the stand-in for Kube-OVN's image if it is missing, and prints its name.
#
# The start script is part of the image, because the take-over does not trust a mounted one.
set -eu
cd "$(dirname "$0")/../../.."
script=tests/kit/harness/src/container/old.sh own=tests/kit/setup/make-old-image.sh
base=$(tests/kit/setup/make-bases.sh bookworm-ovn)
name=ovn-ic-db-test-debian:kube-ovn-$(echo "$base" | cat - $script $own | sha256sum | cut -c 1-12)

# Tests run this script side by side. One builds, and the others wait for it.
exec 9<$own
flock 9
if ! docker image inspect "$name" >/dev/null 2>&1; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cp $script "$work/start-ic-db.sh"
    # The default directory for databases of Debian's package differs from that of Kube-OVN's image.
    printf '%s\n' "FROM $base" 'COPY start-ic-db.sh /' 'ENV OVN_DBDIR=/etc/ovn' >"$work/Dockerfile"
    docker build --quiet --force-rm --network=none --tag "$name" "$work" >/dev/null
fi
echo "$name"
