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

if ! docker image inspect "$debian" >/dev/null 2>&1; then
    if ! command -v mmdebstrap >/dev/null; then
        echo "mmdebstrap is missing: apt-get install mmdebstrap" >&2
        exit 1
    fi
    if [ "$(id -u)" = 0 ]; then mode=root; else mode=unshare; fi
    mmdebstrap --quiet --mode=$mode --variant=minbase \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        trixie "$work/base.tar" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >&2
    docker import --change 'CMD ["bash"]' "$work/base.tar" "$debian" >/dev/null
    rm "$work/base.tar"
fi

if ! docker image inspect "$rust" >/dev/null 2>&1; then
    local=$work/local
    mkdir -p "$local/bin" "$local/lib/rustlib" "$local/cargo/registry" "$local/share/ca-certificates"
    cp "$sysroot/bin/cargo" "$sysroot/bin/rustc" "$local/bin/"
    cp -a "$sysroot"/lib/*.so* "$local/lib/"
    cp -a "$sysroot/lib/rustlib/$(rustc -vV | sed -n 's/^host: //p')" "$local/lib/rustlib/"
    for name in config.toml registry/index registry/cache; do
        [ ! -e "$cargo_home/$name" ] || cp -a "$cargo_home/$name" "$local/cargo/$name"
    done
    [ ! -d /usr/local/share/ca-certificates ] || cp -rL /usr/local/share/ca-certificates "$local/share/"
    cat >"$work/Dockerfile" <<END
FROM $debian
COPY local /usr/local
RUN apt-get update -qq && apt-get install -y -qq --no-install-recommends ca-certificates gcc libc6-dev \\
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
ENV CARGO_HOME=/usr/local/cargo
END
    docker build --quiet --force-rm --tag "$rust" "$work" >/dev/null
fi
echo "$debian $rust"
