#!/bin/sh
# The steps of `make test`: run-tests.sh NEXTEST [FLAG of cargo...]
#
# Installs what it can, runs all tests that the machine then supports, and ends by naming those that it left out. With
# REQUIRE_ALL=1, a machine that lacks anything is a failure.
set -eu
cd "$(dirname "$0")/../../.."
setup=tests/kit/setup
make="${MAKE:-make} --no-print-directory"
cargo=${CARGO:-cargo}
nextest=$1
shift

is_root() {
    [ "$(id -u)" = 0 ]
}

has_namespaces() {
    if is_root; then user=; else user=--map-root-user; fi
    unshare $user --net --mount --pid --fork --mount-proc true 2>/dev/null
}

# Whether /dev/shm has 6 GiB free, and allows the scripts that tests write.
has_memory_for_files() {
    free=$(findmnt --noheadings --first-only --bytes --output AVAIL --options +rw /dev/shm) &&
        [ "$free" -ge $((6 << 30)) ] && ! findmnt --options +noexec /dev/shm >/dev/null
}

# Takes a description, and the needs of needs.txt that are not met. Adds their tests to `left_out`.
lacking=
left_out=
lacks() {
    if [ "${REQUIRE_ALL:-0}" != 0 ]; then
        echo "error: with REQUIRE_ALL, no test may be left out, but this machine lacks $1" >&2
        exit 1
    fi
    lacking="$lacking
  $1"
    shift
    for need; do
        lines=$(grep -E "^$need( |\$)" $setup/needs.txt || echo "$need ovn:: namespaces:: root:: docker::")
        left_out="$left_out $(echo "$lines" | sed 's/^[^ ]*//')"
    done
    # One prefix on each line, without those that a shorter one covers.
    left_out=$(echo "$left_out" | tr ' ' '\n' | LC_ALL=C sort |
        awk 'NF && (last == "" || index($0, last) != 1) { print; last = $0 }')
}

runs() {
    ! echo "$left_out" | grep -qx "$1::"
}

report() {
    [ -z "$lacking" ] || echo "This machine lacks:$lacking"
    [ -z "$left_out" ] || printf 'Tests that are left out:\n%s\n' "$(echo "$left_out" | sed 's/.*/  &*/')"
}

has_namespaces || lacks "namespaces: 'unshare' is not permitted" namespaces
is_root || lacks root root
[ -c /dev/net/tun ] || lacks "the device /dev/net/tun" tun
grep -qs '^0*1 ' /proc/net/if_inet6 || lacks "the IPv6 address ::1" ipv6
timeout 30 docker version >/dev/null 2>&1 || lacks "Docker: 'docker version' reaches no daemon" docker

if is_root && command -v apt-get >/dev/null; then $setup/install-packages.sh || true; fi
missing=$($setup/install-packages.sh --missing)
# shellcheck disable=SC2086
[ -z "$missing" ] || lacks "Debian packages, which 'make packages' installs as root:$missing" $missing
if runs ovn; then
    ovn-ic --version | grep -qF ' 23.03.' || lacks "OVN 23.03, as in Debian 12" ovn-23.03
    openssl version | grep -qF 'OpenSSL 3.0.' || lacks "OpenSSL 3.0, as in Debian 12" openssl-3.0
    $setup/install-python.sh || lacks "packages from PyPI: $setup/install-python.sh failed" python
    $setup/unpack-newer-ovsdb.sh || lacks "OVN 25.03: $setup/unpack-newer-ovsdb.sh failed" newer-ovn
fi
! runs docker || $setup/make-bases.sh >/dev/null || lacks "base images: $setup/make-bases.sh failed" docker
if ! $make test-runner >/dev/null; then
    lacks "cargo-nextest: 'make test-runner' failed, so 'cargo test' runs the tests"
    nextest=
fi
report

if [ -z "${TMPDIR:-}" ] && has_memory_for_files; then
    # While one test writes an image or a snapshot, a disk delays the fsync of all others, and their clusters lose leaders.
    TMPDIR=$(mktemp -d /dev/shm/XXXX)
    trap 'rm -rf --one-file-system "$TMPDIR"' EXIT
    trap 'exit 130' INT TERM
    # Some tests run as other users.
    chmod 1777 "$TMPDIR"
    export TMPDIR
fi
# The tests of clustered files then let ovsdb-tool check each file that they write.
if runs ovn; then export TEST_WITH_OVSDB_TOOL=1; fi
# A plain `cargo test` plays only the first seeds of each simulation.
export TEST_ALL_SEEDS=1
# Most system tests wait for timers of real programs, so several share a CPU. The limit bounds their memory.
threads=$(($(nproc) * 4))
[ $threads -le 24 ] || threads=24
threads=${NEXTEST_TEST_THREADS:-$threads}
pattern="^($(echo "$left_out" | paste -sd '|'))"
status=0
if [ -n "$nextest" ]; then
    # nextest runs no doctests. They come first, so that its summary is the last line.
    $make doctests || status=$?
    "$nextest" nextest run "$@" --workspace --no-fail-fast --test-threads "$threads" \
        --filterset "all()${left_out:+ - test(/$pattern/)}" || status=$?
else
    skipped=
    [ -z "$left_out" ] || skipped=$($cargo test "$@" --workspace --tests -- --list |
        sed -En "/$pattern/s/(.*): test\$/--skip=\\1/p")
    # shellcheck disable=SC2086
    $cargo test "$@" --workspace --no-fail-fast -- --test-threads "$threads" --exact $skipped || status=$?
fi
report
exit $status
