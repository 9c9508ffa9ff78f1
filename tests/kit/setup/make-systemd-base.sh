#!/bin/sh
# Makes an image of a small Debian that starts systemd, and prints its name: tests/kit/setup/make-systemd-base.sh RELEASE
#
# apt's cache has the packages that the tests install, so that they need no network.
set -eu
release=$1
what=$(sha256sum "$0" | cut -c 1-12)
name=dist-test-systemd:$release-$what
if docker image inspect "$name" >/dev/null 2>&1; then
    echo "$name"
    exit 0
fi
if [ "$(id -u)" = 0 ]; then mode=root; else mode=unshare; fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck disable=SC2016
mmdebstrap --quiet --mode=$mode --variant=essential --include=apt,iproute2,systemd-sysv --skip=cleanup/apt \
    --customize-hook='chroot "$1" apt-get install --yes --quiet=2 --download-only logrotate ovn-ic-db ovn-common ovn-central' \
    --customize-hook='rm -f "$1/etc/apt/apt.conf.d/docker-clean"' \
    "$release" "$work/base.tar" >&2
docker import "$work/base.tar" "$name" >/dev/null
echo "$name"
