#!/bin/sh
# Installs QEMU's emulator of x86 machines. A qemu-utils from Debian's backports conflicts with the emulator of the main
# suite, so the emulator then comes from the backports too. The machine's own sources of packages are not changed.
#
#   DEBIAN_MIRROR  where the backports come from [where apt gets the packages of Debian]
set -eu
! command -v qemu-system-x86_64 >/dev/null || exit 0

if dpkg-query -W -f '${Status} ${Version}' qemu-utils 2>/dev/null | grep -q ' installed .*~bpo'; then
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # A broken source may be another one than Debian's.
    [ -n "${DEBIAN_MIRROR-}" ] || apt-get update -qq || true
    # shellcheck disable=SC2016
    mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed q)}
    [ -n "$mirror" ] || { echo "apt knows no mirror of Debian: set DEBIAN_MIRROR" >&2; exit 1; }

    # The machine may have dropped that suite since, so apt gets its own sources and lists.
    apt=$(mktemp -d)
    trap 'rm -rf "$apt"' EXIT
    chmod 755 "$apt"
    mkdir -p "$apt/sources" "$apt/lists/partial"
    for suite in "$release" "$release-backports"; do
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
    done >"$apt/sources.list"
    export APT_CONFIG="$apt/apt.conf"
    cat >"$APT_CONFIG" <<END
Dir::Etc::SourceList "$apt/sources.list";
Dir::Etc::SourceParts "$apt/sources";
Dir::State::Lists "$apt/lists";
APT::Default-Release "$release-backports";
END
fi
"$(dirname "$0")/install-packages.sh" qemu-system-x86
