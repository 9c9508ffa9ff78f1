#!/bin/bash
# Runs the manual's commands on a whole machine, a guest of QEMU, and stops at the first failure:
# tests/machine/run.sh PROGRAM SOURCE DIRECTORY [SCENARIO...]
#
# The scripts of the source tree SOURCE make the image and the package of PROGRAM. DIRECTORY keeps Debian's disk, and
# the logs of each scenario's last run. EARLIER_PACKAGE names the package of the last release, whose program and script
# also go into an image.
set -euo pipefail
if [ $# -lt 3 ] || [ "$(id -u)/$(uname -m)" != 0/x86_64 ]; then
    echo "usage, as root on x86-64: $0 PROGRAM SOURCE DIRECTORY [SCENARIO...]" >&2
    exit 2
fi
program=$(realpath -e "$1")
source=$(realpath -e "$2")
directory=$(realpath -m "$3")
shift 3
cd "$(dirname "$0")/../.."
[ $# != 0 ] || set -- podman docker package units
for scenario; do
    if [ ! -e "tests/machine/scenarios/$scenario.sh" ]; then
        echo "unknown scenario $scenario: must be podman, docker, package or units" >&2
        exit 2
    fi
done

mkdir -p "$directory"
BASE_DISK=$(tests/machine/make-base.sh "$directory")
IMAGE=ovn-ic-db-test:machine-$$
base=$(tests/kit/setup/make-bases.sh product)
BASE=$base "$source/docker/make-image.sh" "$program" $IMAGE >/dev/null
context=$(mktemp -d)
trap 'rm -r "$context"; docker image rm --force $IMAGE-next $IMAGE-previous $IMAGE >/dev/null' EXIT
printf 'FROM %s\nLABEL next=yes\n' $IMAGE | docker build --quiet --tag $IMAGE-next - >/dev/null
dpkg-deb --fsys-tarfile "$EARLIER_PACKAGE" | tar --extract --directory "$context" ./usr/bin ./usr/sbin
printf 'FROM %s\nCOPY usr /usr\n' $IMAGE >"$context/Dockerfile"
docker build --quiet --tag $IMAGE-previous "$context" >/dev/null
OLD_IMAGE=$(tests/kit/setup/make-old-image.sh)
PACKAGE=$(DPKG_DEB_COMPRESSOR_TYPE=none "$source/packaging/make-deb.sh" "$program" "$directory")
export BASE_DISK IMAGE OLD_IMAGE PACKAGE

for scenario; do
    export WORK=$directory/$scenario
    rm -rf "$WORK"
    mkdir "$WORK"
    # All processes, mounts and network devices of a scenario end with its namespaces.
    if ! unshare --net --pid --mount-proc --kill-child bash -euo pipefail "tests/machine/scenarios/$scenario.sh" </dev/null; then
        echo "FAILED: $scenario; the guest's disk and the logs are in $WORK" >&2
        exit 1
    fi
    rm "$WORK/disk.raw"
    echo "passed: $scenario"
done
