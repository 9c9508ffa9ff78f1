#!/bin/sh
# Unpacks OVN 26.03 from Debian's unstable suite and 26.09 from its experimental suite, each with Open vSwitch and all
# libraries, into the target directory. Those suites change over time, so only the slow tests use them. The machine's
# installed packages are not changed. Does nothing if all programs are unpacked already.
#
#   DEBIAN_MIRROR  where packages come from [where apt gets those of Debian]
set -eu
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kit/setup/wrap-programs.sh
. tests/kit/setup/wrap-programs.sh

# apt gets its own sources, lists and cache. With an empty status file, it also downloads every library.
private_apt() {
    apt-get -qq -o Dir::Etc::SourceList="$apt/sources.list" -o Dir::Etc::SourceParts="$apt/sources" \
        -o Dir::State::Lists="$apt/lists" -o Dir::State::status="$apt/status" \
        -o Dir::State::extended_states="$apt/extended_states" -o Dir::Cache="$apt/cache" "$@"
}

# unpack RELEASE SUITE: takes OVN's packages from SUITE, and all others from unstable.
unpack() {
    place=$(realpath -m "${CARGO_TARGET_DIR:-target}")/ovn-$1
    if has_programs "$place"; then return; fi
    # shellcheck disable=SC2016
    mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed q)}
    [ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update, or set DEBIAN_MIRROR" >&2; exit 1; }
    mkdir -p "$(dirname "$place")"
    work=$(mktemp -d "$place.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    chmod 755 "$work"

    apt=$work/apt
    mkdir -p "$apt/sources" "$apt/lists/partial" "$apt/cache/archives/partial"
    : >"$apt/status"
    for suite in sid "$2"; do
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
    done | uniq >"$apt/sources.list"
    private_apt update --error-on=any
    wanted=$(echo "$packages" | sed "s|ovn-[a-z-]*|&/$2|g")
    # shellcheck disable=SC2086
    private_apt install --yes --download-only --no-install-recommends $wanted
    for package in "$apt"/cache/archives/*.deb; do
        dpkg-deb --extract "$package" "$work/root"
    done
    rm -rf "$apt"
    wrap_programs "$work" "$place"
    "$place/ovn-ic" --version | grep -qF " $1." ||
        echo "note: Debian's suite $2 has moved on; the tests that ask for OVN $1 get the release above" >&2
}

unpack 26.03 sid
unpack 26.09 experimental
