#!/bin/sh
# Cross-compiles the program for arm64, and prints a command that runs it: tests/kit/setup/build-arm64.sh [FLAG...]
#
# The flags are passed to Cargo. Without any, rustup installs the standard library for arm64.
set -eu
cd "$(dirname "$0")/../../.."
target=aarch64-unknown-linux-gnu
# A directory of its own keeps the native build scripts of the tests from being compiled again.
build=$(realpath -m "${CARGO_TARGET_DIR:-target}")/arm64
tests/kit/setup/install-packages.sh gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user >&2
[ $# != 0 ] || rustup target add $target >&2

# The Makefile sets the same page size for a build on arm64.
JEMALLOC_SYS_WITH_LG_PAGE=16 CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
    "${CARGO:-cargo}" build --locked --package ovn-ic-db --target $target --target-dir "$build" "$@"

cat >"$build/ovn-ic-db" <<END
#!/bin/sh
exec qemu-aarch64 -L /usr/aarch64-linux-gnu '$build/$target/debug/ovn-ic-db' "\$@"
END
chmod +x "$build/ovn-ic-db"
echo "$build/ovn-ic-db"
