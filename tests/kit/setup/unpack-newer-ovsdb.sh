#!/bin/sh
# Unpacks Debian trixie's Open vSwitch 3.5 and OVN 25.03 with their libraries into the target folder, for tests of
# clusters and zones with several versions. Nothing of the machine's own Debian changes. Does nothing where all of the
# programs are there already.
#
#   DEBIAN_MIRROR  where packages come from [where apt gets those of the machine's own release]
set -eu
cd "$(dirname "$0")/../../.."
place=$(realpath -m "${CARGO_TARGET_DIR:-target}")/ovsdb-3.5
programs="sbin/ovsdb-server lib/openvswitch-switch/ovs-vswitchd bin/ovsdb-tool bin/ovs-vsctl bin/ovs-appctl
    bin/ovn-northd bin/ovn-controller bin/ovn-ic bin/ovn-appctl bin/ovn-nbctl bin/ovn-sbctl bin/ovn-ic-nbctl
    bin/ovn-ic-sbctl bin/ovn-trace"
missing=
for program in $programs; do
    [ -x "$place/${program##*/}" ] || missing=yes
done
[ -n "$missing" ] || exit 0
# shellcheck source=/dev/null
release=$(. /etc/os-release && echo "${VERSION_CODENAME:-stable}")
# shellcheck disable=SC2016
own=$(apt-get indextargets --format '$(RELEASE) $(COMPONENT) $(REPO_URI)' 'Created-By: Packages' |
    awk -v release="$release" '($1 == release || $1 == "stable") && $2 == "main" { print $3; exit }')
mirror=${DEBIAN_MIRROR:-$own}
mkdir -p "$(dirname "$place")"
work=$(mktemp -d "$place.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
# Extracting runs no script of a package, so it needs no chroot.
if [ "$(id -u)" = 0 ]; then mode=root; else mode=chrootless; fi
# shellcheck disable=SC2086
mmdebstrap --quiet --mode=$mode --variant=extract --include=openvswitch-switch,ovn-central,ovn-host,ovn-ic,ovn-ic-db \
    trixie "$work/root" $mirror
# Its own dynamic loader brings its own C library.
loader=$(cd "$work" && set -- root/usr/lib/*/ld-linux*.so.* && echo "$1")
for program in $programs; do
    [ -x "$work/root/usr/$program" ] || { echo "the packages lack /usr/$program" >&2; exit 1; }
    cat >"$work/${program##*/}" <<END
#!/bin/sh
root=\${0%/*}/root
exec "\$root/${loader#root/}" --library-path "\$root/$(dirname "${loader#root/}")" "\$root/usr/$program" "\$@"
END
    chmod 755 "$work/${program##*/}"
done
rm -rf "$place" "$work/root/dev" "$work/root/var" "$work/root/usr/share/doc" "$work/root/usr/share/man"
mv "$work" "$place"
"$place/ovsdb-server" --version | head -n 1
"$place/ovn-ic" --version | head -n 1
