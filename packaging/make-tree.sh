#!/bin/sh
# Puts the files that the Debian package and the archive share below a directory: packaging/make-tree.sh PROGRAM ROOT
set -eu
# The modes must not depend on the user who builds.
umask 022
here=$(cd "$(dirname "$0")" && pwd)
program=$1 root=$2

# Lines of the source stay, for reports of a failure.
install -d "$root/usr/bin"
objcopy --strip-debug "$program" "$root/usr/bin/ovn-ic-db"
chmod 755 "$root/usr/bin/ovn-ic-db"
install -D -m 755 -t "$root/usr/sbin" "$here/ovn-ic-db-node"
install -D -m 644 -t "$root/usr/lib/systemd/system" "$here"/*.service "$here"/*.timer
install -D -m 644 "$here/sysusers.conf" "$root/usr/lib/sysusers.d/ovn-ic-db.conf"
install -D -m 644 "$here/logrotate" "$root/usr/share/ovn-ic-db/logrotate"

mkdir -p "$root/usr/share/doc/ovn-ic-db-server" "$root/usr/share/man/man8"
"$here/make-notices.sh" >"$root/usr/share/doc/ovn-ic-db-server/NOTICES"
"$here/install-manual.sh" "$root"
"$program" man "$root/usr/share/man/man1"
"$here/make-node-page.sh" >"$root/usr/share/man/man8/ovn-ic-db-node.8"
gzip -9n "$root/usr/share/doc/ovn-ic-db-server/NOTICES" "$root"/usr/share/man/man?/*

completions() {
    mkdir -p "$root/usr/share/$2"
    "$program" completions "$1" >"$root/usr/share/$2/$3"
}
completions bash bash-completion/completions ovn-ic-db
completions zsh zsh/vendor-completions _ovn-ic-db
completions fish fish/vendor_completions.d ovn-ic-db.fish
