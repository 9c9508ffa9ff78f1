# shellcheck shell=bash
# Prepares a scenario's copy of Debian's disk. The guest's programs run natively here, which is far faster than emulated.

root=$WORK/root

# Mounts the copy at `root`, until `close_disk`.
open_disk() {
    cp --sparse=always "$BASE_DISK" "$WORK/disk.raw"
    mkdir "$root"
    mount -o loop "$WORK/disk.raw" "$root"
    for directory in /dev /proc /sys; do mount --rbind $directory "$root$directory"; done
    mount -t tmpfs run "$root/run"
    cp "$root"/boot/vmlinuz-* "$WORK/kernel"
    cp "$PACKAGE" "$EARLIER_PACKAGE" "$root/root/"
    echo 'OVN_CTL_OPTS="--db-ic-nb-create-insecure-remote=yes --db-ic-sb-create-insecure-remote=yes"' \
        >"$root/etc/default/ovn-ic"
    echo 'Dpkg::Use-Pty false;' >"$root/etc/apt/apt.conf.d/no-progress"
    configure_access
    shorten_boot
}

close_disk() {
    sync --file-system "$root"
    umount --recursive "$root"
}

on_disk() {
    env --ignore-environment PATH=/usr/sbin:/usr/bin HOME=/root PODMAN_IGNORE_CGROUPSV1_WARNING=1 chroot "$root" "$@"
}

mask() {
    on_disk systemctl --quiet mask "$@"
}

configure_access() {
    echo guest >"$root/etc/hostname"
    echo '127.0.0.1 localhost guest' >"$root/etc/hosts"
    : >"$root/etc/resolv.conf"
    cat >"$root/etc/systemd/system/lan.service" <<END
[Unit]
Wants=network.target
Before=network.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec "modprobe virtio_net; ip address add $GUEST/24 dev eth0; ip link set eth0 up"
END
    on_disk systemctl --quiet add-wants multi-user.target lan.service
    ssh-keygen -q -t ed25519 -N '' -f "$WORK/key"
    install -D -m 600 "$WORK/key.pub" "$root/root/.ssh/authorized_keys"
    echo 'UsePAM no' >"$root/etc/ssh/sshd_config.d/test.conf"
}

# Leaves out what neither a server nor an engine needs, such as udev, consoles and the profiles of desktop programs.
shorten_boot() {
    on_disk systemd-machine-id-setup 2>/dev/null
    find "$root/etc/apparmor.d" -maxdepth 1 -type f ! -name runc ! -name crun ! -name podman -delete
    rm "$root"/usr/lib/systemd/system-generators/*
    mask {getty,timers}.target e2scrub_reap ldconfig modprobe@.service kmod-static-nodes \
        sys-{kernel-{config,debug,tracing},fs-fuse-connections}.mount systemd-udevd-{control,kernel}.socket \
        systemd-{udevd,udev-trigger,udev-load-credentials,logind,hwdb-update,journal-catalog-update,binfmt} \
        systemd-{modules-load,random-seed,tmpfiles-setup-dev,tmpfiles-setup-dev-early,remount-fs}
}

# Copies an image of this machine to the disk: ENGINE IMAGE NAME_IN_THE_GUEST
load_image() {
    docker save "$2" | on_disk "$1" load --quiet >/dev/null
    on_disk "$1" tag "$2" "$3"
}

remove_packages() {
    on_disk dpkg --purge "$@" >>"$WORK/dpkg.log" 2>&1
}

use_podman() {
    remove_packages docker.io docker-cli containerd runc
    load_image podman "$IMAGE" ovn-ic-db:latest
}

# Any arguments are a further image, and its name in the guest.
use_docker() {
    remove_packages podman
    on_disk dockerd --iptables=false --bridge=none >"$WORK/dockerd.log" 2>&1 &
    eventually on_disk docker version
    load_image docker "$IMAGE" ovn-ic-db:latest
    [ $# = 0 ] || load_image docker "$@"
    kill "$(cat "$root/run/docker.pid")"
    wait $!
}
