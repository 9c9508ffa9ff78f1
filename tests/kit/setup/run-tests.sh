#!/bin/sh
# The steps of `make test`: run-tests.sh RUNNER...
#
# Says what the machine lacks, installs what it can, and runs the lints and all tests that the machine supports. RUNNER
# is the command line of nextest. With REQUIRE_ALL=1, a machine that lacks anything is a failure.
set -eu
cd "$(dirname "$0")/../../.."
setup=tests/kit/setup
make=${MAKE:-make}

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

# Records a need that is not met, and the directories of tests/system that depend on it. Each directory includes the
# needs of those before it, so the first call names the most.
lacking=
left_out=
lacks() {
    lacking="$lacking
  $1"
    left_out=${left_out:-$2}
}

missing=$($setup/install-packages.sh --missing)
if [ -n "$missing" ] && ! { is_root && command -v apt-get >/dev/null; }; then
    lacks "Debian packages, which 'make packages' installs as root:$missing" "ovn namespaces root docker"
fi
has_namespaces || lacks "namespaces: 'unshare' is not permitted" "namespaces root docker"
is_root || lacks "root" "root docker"
[ -c /dev/net/tun ] || lacks "the device /dev/net/tun" "root docker"
timeout 30 docker version >/dev/null 2>&1 || lacks "Docker: 'docker version' reaches no daemon" "docker"

report() {
    echo "This machine lacks:$lacking"
    printf 'Left out:'
    for directory in $left_out; do printf ' tests/system/%s' "$directory"; done
    echo
}

runs() {
    case " $left_out " in *" $1 "*) return 1 ;; esac
}

if [ -z "$left_out" ]; then
    echo "This machine has root, namespaces and Docker: no test is left out."
else
    report
    if [ "${REQUIRE_ALL:-0}" != 0 ]; then
        echo "error: with REQUIRE_ALL, no test may be left out" >&2
        exit 1
    fi
fi

# Installing waits for the network and the disk, so it runs alongside the lints.
preparations=test-runner
if runs ovn; then preparations="packages $preparations"; fi
if runs docker; then preparations="base-images $preparations"; fi
# A shell makes its background jobs ignore Ctrl-C.
# shellcheck disable=SC2086
env --default-signal=INT $make --no-print-directory $preparations &
status=0
$make --no-print-directory lint || status=$?
wait $!
[ $status = 0 ] || exit $status

filter='all()'
for directory in $left_out; do
    filter="$filter - (binary(system) & test(/^$directory::/))"
done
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
# Most system tests wait for timers of real programs, so several share a CPU. The limit bounds their memory.
threads=$(($(nproc) * 4))
[ $threads -le 24 ] || threads=24
# nextest runs no doctests. They come first, so that its summary is the last line.
$make --no-print-directory doctests || status=$?
"$@" --workspace --no-fail-fast --test-threads "${NEXTEST_TEST_THREADS:-$threads}" --filterset "$filter" || status=$?
[ -z "$left_out" ] || report
exit $status
