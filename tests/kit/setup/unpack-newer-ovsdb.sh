#!/bin/sh
# Unpacks Debian trixie's Open vSwitch 3.5 and OVN 25.03, with their libraries, into the target directory, for tests of
# mixed-version clusters and zones. The machine's installed packages are not changed. Does nothing if all programs are
# unpacked already.
#
#   DEBIAN_MIRROR  where packages come from [mmdebstrap's default]
set -eu
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kit/setup/wrap-programs.sh
. tests/kit/setup/wrap-programs.sh
place=$(realpath -m "${CARGO_TARGET_DIR:-target}")/ovsdb-3.5
if has_programs "$place"; then exit 0; fi
mkdir -p "$(dirname "$place")"
work=$(mktemp -d "$place.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
# Extracting runs no script of a package, so it needs no chroot.
if [ "$(id -u)" = 0 ]; then mode=root; else mode=chrootless; fi
mmdebstrap --quiet --mode=$mode --variant=extract --include="$packages" trixie "$work/root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
wrap_programs "$work" "$place"
