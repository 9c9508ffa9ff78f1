#!/bin/sh
# Makes stand-ins for the two images that the Dockerfile pulls, without a registry. Prints their names: first that for
# debian:trixie-slim, then that for Rust's slim image. Like those, they have nothing of this project, so the Dockerfile
# installs what it needs.
#
# The second has this machine's Rust toolchain, and what cargo needs here to get crates: its cache, its configuration and
# the CAs that were added to the machine.
set -eu
sysroot=$(rustc --print sysroot)
cargo_home=${CARGO_HOME:-$HOME/.cargo}
what=$({ cat "$0"; rustc -vV; } | sha256sum | cut -c 1-12)
debian=ovn-ic-db-plain-debian:$what
rust=ovn-ic-db-plain-rust:$what
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Makes a small Debian: RELEASE IMAGE [OPTION of mmdebstrap...]
make_image() {
    release=$1
    image=$2
    shift 2
    if ! command -v mmdebstrap >/dev/null; then
        echo "mmdebstrap is missing: apt-get install mmdebstrap" >&2
        exit 1
    fi
    if [ "$(id -u)" = 0 ]; then mode=root; else mode=unshare; fi
    mmdebstrap --quiet --mode=$mode --variant=minbase "$@" \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        "$release" "$work/base.tar" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >&2
    docker import --change 'CMD ["bash"]' "$work/base.tar" "$image" >/dev/null
}

docker image inspect "$debian" >/dev/null 2>&1 || make_image trixie "$debian"

if ! docker image inspect "$rust" >/dev/null 2>&1; then
    local=$work/root/usr/local
    home=$work/root/root/.cargo
    mkdir -p "$local/bin" "$local/lib/rustlib" "$home/registry" "$local/share/ca-certificates"
    cp "$sysroot/bin/cargo" "$sysroot/bin/rustc" "$local/bin/"
    cp -a "$sysroot"/lib/*.so* "$local/lib/"
    cp -a "$sysroot/lib/rustlib/$(rustc -vV | sed -n 's/^host: //p')" "$local/lib/rustlib/"
    for name in config.toml registry/index registry/cache; do
        [ ! -e "$cargo_home/$name" ] || cp -a "$cargo_home/$name" "$home/$name"
    done
    [ ! -d /usr/local/share/ca-certificates ] || cp -rL /usr/local/share/ca-certificates "$local/share/"
    # shellcheck disable=SC2016
    make_image bookworm "$rust" --include=ca-certificates,gcc,libc6-dev \
        --customize-hook="sync-in $work/root /" --customize-hook='chroot "$1" update-ca-certificates'
fi
echo "$debian $rust"
