#!/bin/sh
# Builds the missing base images of the tests, and prints their names: tests/kit/setup/make-bases.sh [BASE...]
#
#   product                   the base of the image under test, from docker/make-base.sh
#   bookworm, trixie          a small Debian that starts systemd
#   bookworm-ovn, trixie-ovn  the same with logrotate, and with the programs and schemas of OVN, but without its services
#
# Without arguments, it builds those that `make test` needs. DEBIAN_MIRROR names where packages come from.
set -eu
repository=$(cd "$(dirname "$0")/../../.." && pwd)
# A change of this script gives the images new names.
version=$(sha256sum <"$0" | cut -c 1-12)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

name_of() {
    echo "ovn-ic-db-test-debian:$1-$version"
}

exists() {
    docker image inspect "$(name_of "$1")" >/dev/null 2>&1
}

make_debian() {
    if ! command -v mmdebstrap >/dev/null; then
        echo "mmdebstrap is missing: apt-get install mmdebstrap" >&2
        exit 1
    fi
    cat >"$work/prepare.sh" <<'END'
# A local repository has the packages that tests install. So they need no network, and apt does not spend seconds of each
# command on the list of all of Debian's packages.
apt-get clean
apt-get install --yes --quiet=2 --download-only logrotate openvswitch-common ovn-common ovn-ic ovn-ic-db ovn-central \
    openvswitch-switch ovn-host
mkdir /srv/packages
cd /srv/packages
for file in /var/cache/apt/archives/*.deb; do
    name=$(basename "${file%%_*}").deb
    mv "$file" "$name"
    dpkg-deb --field "$name"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$name" "$(stat --format=%s "$name")" "$(sha256sum "$name")"
done >Packages
rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/* /var/cache/apt/*.bin
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
apt-get update --quiet=2
# With dpkg's path-exclude instead, mmdebstrap would start Python for each package.
rm -rf /usr/share/locale/*
# In a privileged container, these units would act on the machine's kernel, disks and consoles.
systemctl --quiet mask systemd-sysctl.service systemd-binfmt.service systemd-modules-load.service systemd-pstore.service \
    proc-sys-fs-binfmt_misc.automount modprobe@.service getty.target fstrim.timer
# These would take the lock of apt at a random time.
systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer
END
    if [ "$(id -u)" = 0 ]; then mode=root; else mode=unshare; fi
    # shellcheck disable=SC2016
    mmdebstrap --quiet --mode=$mode --variant=essential --include=apt,iproute2,systemd-sysv --skip=cleanup/apt \
        --dpkgopt=force-unsafe-io \
        --customize-hook="upload $work/prepare.sh /tmp/prepare.sh" \
        --customize-hook='chroot "$1" sh -eu /tmp/prepare.sh' \
        "$1" "$work/base.tar" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >&2
    docker import "$work/base.tar" "$(name_of "$1")" >/dev/null
}

add_ovn() {
    exists "$1" || make_debian "$1"
    docker build --quiet --force-rm --network=none --tag "$(name_of "$1-ovn")" - >/dev/null <<END
FROM $(name_of "$1")
RUN DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet=2 logrotate openvswitch-common ovn-common \
    && dpkg-deb --fsys-tarfile /srv/packages/ovn-ic-db.deb | tar --extract --wildcards '*.ovsschema'
END
}

# Tests run this script side by side. One builds, and the others wait for it.
exec 9<"$0"
flock 9
[ $# != 0 ] || set -- product bookworm bookworm-ovn trixie
for base in "$@"; do
    case $base in
    product)
        RELEASE=trixie "$repository/docker/make-base.sh"
        continue
        ;;
    bookworm | trixie) exists "$base" || make_debian "$base" ;;
    bookworm-ovn | trixie-ovn) exists "$base" || add_ovn "${base%-ovn}" ;;
    *)
        echo "unknown base $base: must be product, bookworm, trixie, bookworm-ovn or trixie-ovn" >&2
        exit 2
        ;;
    esac
    name_of "$base"
done
