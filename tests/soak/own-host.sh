# shellcheck shell=bash disable=SC2034
# Turns the new namespaces in which a script runs into an empty host, and defines functions for checks.
set -Eeuo pipefail
repository=$(cd "$(dirname "$0")/../.." && pwd)
trap 'echo "failed in line $LINENO: $BASH_COMMAND"' ERR
[ $$ = 1 ] || { echo "this needs namespaces of its own" >&2 && exit 2; }
PATH=/usr/local/sbin:$PATH
# The containers of this daemon are removed at the end, so no context of the user may select another one.
unset DOCKER_CONTEXT
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/run/docker-config

# Changes to /etc and /usr stay in this namespace.
for directory in /run /var/lib /var/log /var/backups; do mount -t tmpfs none $directory; done
work=/var/lib/test
mkdir $work
for directory in etc usr; do
    mkdir $work/$directory $work/$directory.work
    mount -t overlay none -o "lowerdir=/$directory,upperdir=$work/$directory,workdir=$work/$directory.work" /$directory
done
rm -rf /etc/ovn /etc/docker /etc/default/ovn-ic-db /usr/lib/sysusers.d/ovn-ic-db.conf
ip link set lo up

eventually() {
    for _ in $(seq 600); do
        ! "$@" >$work/said 2>&1 || return 0
        sleep 0.2
    done
    cat $work/said && false
}

# Runs a command that must succeed and print a text.
says() {
    "${@:2}" >$work/said 2>&1 && grep -q -- "$1" $work/said && return
    cat $work/said && false
}

start_docker() {
    dockerd --storage-driver=vfs --bridge=none --iptables=false --ip-forward=false --cgroup-parent=/ovn-ic-db-engines \
        >$work/dockerd.log 2>&1 &
    trap 'docker ps --all --quiet | xargs -r docker rm --force
        rmdir /sys/fs/cgroup/{,*/}ovn-ic-db-engines 2>/dev/null || true' EXIT
    eventually docker version
}
