#!/bin/sh
# Functions that write and remove the drop-ins on the host. The helper appends their calls. The standard output names
# the installed old units that got a drop-in, and each failure is only a warning.
set -u
umask 022
# The directory that stands for /. Only tests have another one.
root=${1-}
written='' must_reload=''

warn() {
    echo "ovn-ic-db-node: warning: $*" >&2
}

drop_in_of() {
    echo "$root/etc/systemd/system/$1.service.d/zz-ovn-ic-db.conf"
}

# Prints the first file of a unit, or of its template, below the other arguments.
print_unit_file() {
    name=$1
    shift
    for directory; do
        for file in "$name" "${name%@*}@"; do
            ! cat "$root$directory/systemd/system/$file.service" 2>/dev/null || return 0
        done
    done
    return 1
}

# Fails if the unit is not installed. systemd need not run during an installation.
print_unit() {
    systemctl cat "$1.service" 2>/dev/null | grep . || print_unit_file "$1" /etc /run /usr/local/lib /usr/lib /lib
}

# The operator may start this server with a unit of an old name. Our own condition names a directory, and no program.
# The expression is also in `old_service_state` of ovn-ic-db-node.
runs_this_server() {
    grep -v ^ExecCondition= | grep -E '^\s*Exec.*(docker|podman|[/=]ovn-ic-db(-node)?(\s|$))' >/dev/null
}

# Takes the text of a unit. Neither our own unit, nor a mask, nor a drop-in without its unit starts old servers.
is_old_unit() {
    printf '%s\n' "$1" | grep -v '^ExecStart=/usr/bin/ovn-ic-db\b' | grep '^\s*ExecStart\s*=\s*\S' >/dev/null
}

has_dpkg() {
    command -v dpkg >/dev/null
}

unblock() {
    drop_in=$(drop_in_of "$1")
    [ -e "$drop_in" ] || return 0
    must_reload=yes
    rm -f "$drop_in" || warn "$drop_in cannot be removed"
    rmdir "${drop_in%/*}" 2>/dev/null
    [ ! -e "$drop_in" ]
}

# Takes a unit, the text of its drop-in, and a command that succeeds if it gets one even while it is not installed.
block() {
    drop_in=$(drop_in_of "$1")
    if ! unit=$(print_unit "$1"); then
        $3 || [ -e "$drop_in" ] || return 0
    elif ! printf '%s\n' "$unit" | runs_this_server; then
        # Its commands use the control sockets and pid files of our server.
        ! systemctl --quiet is-active "$1.service" 2>/dev/null ||
            warn "the old unit $1 is active, and stopping it can end ovn-ic-db too: run \"systemctl stop $1\" only if" \
                "ovn-ic-db is stopped already"
    elif [ "$1" = ovn-ic-db ] && printf '%s\n' "$unit" | grep '^ExecStart=/usr/bin/ovn-ic-db\b' >/dev/null; then
        # The drop-in lets our own unit start. It is for the unit that has this name once ours is uninstalled.
        unit=$(print_unit_file "$1" /usr/lib) || $3 || [ -e "$drop_in" ] || return 0
    else
        unblock "$1"
        return
    fi
    # An interrupted command may have written the file.
    must_reload=yes
    [ "$(cat "$drop_in" 2>/dev/null)" != "$2" ] || return 0
    if mkdir -p "${drop_in%/*}" && printf '%s\n' "$2" >"$drop_in.new" && sync "$drop_in.new" &&
        mv "$drop_in.new" "$drop_in" && sync "${drop_in%/*}" "${drop_in%/*/*}"; then
        ! is_old_unit "$unit" || written="${written:+$written, }$1"
    else
        warn "$drop_in cannot be written, so the old unit $1 can still serve outdated databases"
    fi
}

finish() {
    [ -z "$must_reload" ] || systemctl daemon-reload >/dev/null 2>&1 || [ ! -d "$root/run/systemd/system" ] ||
        warn 'the drop-ins of the old units may not be in effect: run "systemctl daemon-reload"'
    [ -z "$written" ] || echo "Drop-ins keep these units from starting the old servers until a rollback: $written."
}
