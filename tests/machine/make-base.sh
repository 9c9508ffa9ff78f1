#!/bin/sh
# Makes a disk with Debian 13 unless it exists, and prints its name: tests/machine/make-base.sh DIRECTORY
#
# The disk has nothing of ours, so it lasts until this script changes. DEBIAN_MIRROR names where packages come from.
set -eu
disk=$1/base-$(sha256sum <"$0" | cut -c 1-12).raw
echo "$disk"
[ ! -e "$disk" ] || exit 0
exec >&2
echo "Installing Debian for the guest."
root=$1/root
rm -rf --one-file-system "$root" "$1"/base-*

# The guest boots without an initrd, which would take long to make.
# shellcheck disable=SC2016 # The hook expands its argument.
INITRD=No mmdebstrap --quiet --mode=root --variant=minbase \
    --include=linux-image-cloud-amd64,systemd-sysv,dbus,apparmor,openssh-server,iproute2,procps,logrotate \
    --include=docker.io,docker-cli,podman,crun,nftables,ovn-ic-db \
    --customize-hook='chroot "$1" sh -c "cd /srv && apt-get --quiet=2 -o APT::Sandbox::User=root download ovn-ic-db"' \
    trixie "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}

# The guest reaches no mirror, and the way back from our package installs Debian's again.
(cd "$root/srv" && dpkg-scanpackages . >Packages)
echo 'deb [trusted=yes] file:/srv ./' >"$root/etc/apt/sources.list"
chroot "$root" apt-get --quiet=2 update

mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" "$disk.new" 4G
mv "$disk.new" "$disk"
rm -rf --one-file-system "$root"
