#!/bin/sh
# Compiles the program in the build stage of the Dockerfile, and collects the images' files: docker/compile.sh DIRECTORY
set -eu
cd "$(dirname "$0")/.."

# Rust's slim image has no `make`, which builds the allocator.
missing=
for need in make:make cc:gcc objcopy:binutils; do
    command -v "${need%:*}" >/dev/null || missing="$missing ${need#*:}"
done
if [ -n "$missing" ]; then
    apt-get update -qq
    # shellcheck disable=SC2086
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends libc6-dev $missing
fi

# The allocator is built for pages of one size or smaller ones. Kernels for ARM have 4, 16 or 64 KiB.
if [ "$(uname -m)" = aarch64 ]; then
    export JEMALLOC_SYS_WITH_LG_PAGE=16
fi
export CARGO_TARGET_DIR="$PWD/target"
cargo build --release --locked -p ovn-ic-db
sh docker/collect.sh target/release/ovn-ic-db "$1"
# Docker would keep it in its cache, where no later build can use it.
rm -rf target
