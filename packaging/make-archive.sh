#!/bin/sh
# Makes the archive for any Linux with systemd, and prints its name: packaging/make-archive.sh PROGRAM DIRECTORY
set -eu
umask 022
if [ $# != 2 ] || [ ! -x "$1" ]; then
    echo "usage: $0 PROGRAM DIRECTORY; PROGRAM is the built ovn-ic-db" >&2
    exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
name=ovn-ic-db-$("$program" --version | cut -d ' ' -f 2)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/$name

"$here/make-tree.sh" "$program" "$root"
install -m 644 "$here/default" "$root/usr/share/ovn-ic-db/default"
install -m 644 "$here/../LICENSE" "$root/usr/share/doc/ovn-ic-db-server/"
install -m 755 "$here/archive/uninstall" "$root/usr/share/ovn-ic-db/"
install -m 755 "$here/archive/install" "$root/"
mkdir -p "$2"
archive=$2/$name-$(uname -m).tar.gz
tar --create --gzip --file "$archive" --sort=name --owner=0 --group=0 --numeric-owner --directory "$work" "$name"
echo "$archive"
