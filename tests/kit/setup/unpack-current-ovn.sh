#!/bin/sh
# Unpacks OVN 26.03 and its Open vSwitch from Debian's unstable suite, with their libraries, into the target directory.
# That suite changes over time, so only the slow tests use it. The machine's installed packages are not changed. Does
# nothing if all programs are unpacked already.
#
#   DEBIAN_MIRROR  where packages come from [where apt gets those of Debian]
set -eu
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kit/setup/wrap-programs.sh
. tests/kit/setup/wrap-programs.sh
place=$(realpath -m "${CARGO_TARGET_DIR:-target}")/ovn-26.03
if has_programs "$place"; then exit 0; fi
# shellcheck disable=SC2016
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | head -n 1)}
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update, or set DEBIAN_MIRROR" >&2 && exit 1; }
mkdir -p "$(dirname "$place")"
work=$(mktemp -d "$place.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"

# apt gets its own sources, lists and cache. With an empty status file, it also downloads every library.
apt=$work/apt
mkdir -p "$apt/sources" "$apt/lists/partial" "$apt/cache/archives/partial"
: >"$apt/status"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror sid main" >"$apt/sources.list"
private_apt() {
    apt-get -qq -o Dir::Etc::SourceList="$apt/sources.list" -o Dir::Etc::SourceParts="$apt/sources" \
        -o Dir::State::Lists="$apt/lists" -o Dir::State::status="$apt/status" \
        -o Dir::State::extended_states="$apt/extended_states" -o Dir::Cache="$apt/cache" "$@"
}
private_apt update --error-on=any
# shellcheck disable=SC2086
private_apt install --yes --download-only --no-install-recommends $packages
for package in "$apt"/cache/archives/*.deb; do
    dpkg-deb --extract "$package" "$work/root"
done
rm -rf "$apt"
wrap_programs "$work" "$place"
"$place/ovn-ic" --version | grep -q ' 26\.03\.' ||
    echo "note: Debian's unstable suite has moved on; the tests that ask for OVN 26.03 get the release above" >&2
