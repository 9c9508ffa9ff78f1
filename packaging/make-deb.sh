#!/bin/sh
# Makes the Debian package, and prints its name: packaging/make-deb.sh PROGRAM DIRECTORY
#
#   VERSION     [the program's, with 1.0.0-rc.1 written as 1.0.0~rc.1]
#   MAINTAINER  NAME <ADDRESS> [an address that receives no mail]
set -eu
# The modes in the package must not depend on the user who builds it.
umask 022
if [ $# != 2 ] || [ ! -x "$1" ]; then
    echo "usage: $0 PROGRAM DIRECTORY; PROGRAM is the built ovn-ic-db" >&2
    exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
target=$2
# Debian takes what follows a hyphen for a revision, which would sort above the final release.
version=${VERSION:-$("$program" --version | cut -d ' ' -f 2 | tr - '~')}
maintainer=${MAINTAINER:-The developers of ovn-ic-db <ovn-ic-db@example.org>}
architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
root=$work/root

"$here/make-tree.sh" "$program" "$root"
install -D -m 644 "$here/default" "$root/etc/default/ovn-ic-db"
install -D -m 644 "$here/ovn-ic-db.service" "$root/usr/share/ovn-ic-db/unit"
install -D -m 644 "$here/deb/lintian-overrides" "$root/usr/share/lintian/overrides/ovn-ic-db-server"
install -D -m 644 "$here/deb/apt-pin" "$root/usr/share/ovn-ic-db/apt-pin"
# A link is no conffile, so the pin ends with a removal.
mkdir -p "$root/etc/apt/preferences.d"
ln -s /usr/share/ovn-ic-db/apt-pin "$root/etc/apt/preferences.d/ovn-ic-db-server"
documents=$root/usr/share/doc/ovn-ic-db-server
install -D -m 644 "$here/deb/copyright" "$documents/copyright"
# Debian's name for the changelog depends on whether the version has a revision.
case $version in
*-*) changelog=changelog.Debian ;;
*) changelog=changelog ;;
esac
cat >"$documents/$changelog" <<END
ovn-ic-db-server ($version) unstable; urgency=medium

  * Package of $("$program" --version).

 -- $maintainer  $(date --rfc-email --utc --date="@${SOURCE_DATE_EPOCH:-$(date +%s)}")
END
gzip -9n "$documents/$changelog"

control=$root/DEBIAN
mkdir "$control"
install -m 755 "$here/deb/postinst" "$here/deb/prerm" "$here/deb/postrm" "$control/"
install -m 644 "$here/deb/templates" "$control/"
(cd "$root" && find etc -type f -printf '/%p\n' | sort) >"$control/conffiles"
libc=$(objdump -T "$program" | grep -o 'GLIBC_[0-9.]*' | sort -uV | tail -n 1)
size=$(du -sk --exclude=DEBIAN "$root" | cut -f 1)
sed "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/; s/@LIBC@/${libc#GLIBC_}/" \
    "$here/deb/control" >"$control/control"
printf 'Maintainer: %s\n' "$maintainer" >>"$control/control"
(cd "$root" && find usr -type f -exec md5sum {} +) >"$control/md5sums"
mkdir -p "$target"
package=$target/ovn-ic-db-server_${version}_$architecture.deb
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "$package"
