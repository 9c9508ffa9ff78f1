#!/bin/sh
# Runs a command of this repository as root in Debian 12 with Rust and Docker: .github/in-debian.sh COMMAND...
#
# GitHub's runners have Ubuntu. The tests need Debian 12's packages, and a release must not need a newer C library than
# Debian 12 has. The container has a Docker daemon of its own, as the tests give their containers directories and ports
# of the machine that they run on. It is privileged, so use this script only on a machine that is discarded afterwards.
set -eu
cd "$(dirname "$0")/.."

if [ -z "${IN_DEBIAN:-}" ]; then
    rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    # Tests wait until killed processes are gone, which needs an init. Overlay file systems cannot be nested, so the
    # images are in volumes. The tests keep their files in /dev/shm only if it has 6 GiB free and permits execution.
    exec docker run --rm --privileged --cgroupns=private --init --tmpfs=/dev/shm:exec,size=8g \
        --volume /var/lib/docker --volume /var/lib/containerd --volume "$PWD:/source" \
        --env IN_DEBIAN=1 --env MAINTAINER --env RELEASE_TAG \
        "rust:$rust-bookworm" /source/.github/in-debian.sh "$@"
fi

apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends docker.io jq
# The checkout belongs to the runner's user. Git would refuse to name its commit for the program and the images.
git config --global --add safe.directory /source

# A control group that has processes cannot pass its controllers on to the groups of containers.
mkdir /sys/fs/cgroup/main
processes=$(cat /sys/fs/cgroup/cgroup.procs)
for process in $processes; do
    # The `cat` above is in the list, and has exited.
    echo "$process" 2>/dev/null >/sys/fs/cgroup/main/cgroup.procs || :
done
sed 's/[^ ]\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
# As under systemd, so that mounts of the daemon reach its containers.
mount --make-rshared /

dockerd >/var/log/dockerd.log 2>&1 &
if ! timeout 60 sh -c 'until docker version >/dev/null 2>&1; do sleep 1; done'; then
    cat /var/log/dockerd.log >&2
    echo "$0: the Docker daemon did not start within 60 s" >&2
    exit 1
fi
"$@"
