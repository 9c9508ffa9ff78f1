# shellcheck shell=sh disable=SC2034 # The scripts that include this file use `packages`.
# Shared functions for the scripts that unpack the Open vSwitch and OVN of another Debian release.

packages="openvswitch-switch ovn-central ovn-host ovn-ic ovn-ic-db"
programs="sbin/ovsdb-server lib/openvswitch-switch/ovs-vswitchd bin/ovsdb-tool bin/ovs-vsctl bin/ovs-appctl
    bin/ovn-northd bin/ovn-controller bin/ovn-ic bin/ovn-appctl bin/ovn-nbctl bin/ovn-sbctl bin/ovn-ic-nbctl
    bin/ovn-ic-sbctl bin/ovn-trace"

# has_programs PLACE
has_programs() {
    for program in $programs; do
        [ -x "$1/${program##*/}" ] || return 1
    done
}

# wrap_programs WORK PLACE: writes a wrapper for each program below WORK/root, and renames WORK to PLACE.
wrap_programs() {
    # The release's own dynamic loader brings its own C library.
    loader=$(cd "$1/root" && set -- usr/lib/*/ld-linux*.so.* && echo "$1")
    for program in $programs; do
        [ -x "$1/root/usr/$program" ] || { echo "the packages lack /usr/$program" >&2; exit 1; }
        cat >"$1/${program##*/}" <<END
#!/bin/sh
root=\${0%/*}/root
exec "\$root/$loader" --library-path "\$root/${loader%/*}" "\$root/usr/$program" "\$@"
END
        chmod 755 "$1/${program##*/}"
    done
    rm -rf "$2" "$1/root/dev" "$1/root/var" "$1/root/usr/share/doc" "$1/root/usr/share/man"
    mv "$1" "$2"
    "$2/ovsdb-server" --version | head -n 1
    "$2/ovn-ic" --version | head -n 1
}
