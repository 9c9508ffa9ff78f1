#!/bin/sh
# Prints the units, drop-ins and environment files of the old servers, each after a header with its path. The caller runs
# it on the host, as the helper may be in a container. It does not ask systemd, where our unit may hide the old one.

# The directory that stands for /. Only tests have another one.
root=${1-}

print_files() {
    for path; do
        [ -f "$path" ] || continue
        printf '\n==> %s <==\n' "${path#"$root"}"
        cat "$path" || return
    done
}

print_units() {
    for directory in /lib/systemd/system /usr/lib/systemd/system /usr/local/lib/systemd/system /run/systemd/system \
        /etc/systemd/system /run/systemd/system.control /etc/systemd/system.control; do
        directory=$root$directory
        # The advice for a file that hides our unit gives it the suffix .old.
        for name in ovn- ovn-ic- ovn-ic-db ovn-ovsdb- ovn-ovsdb-server- ovn-ovsdb-server-ic- ovn-ovsdb-server-ic-nb \
            ovn-ovsdb-server-ic-sb ovn-db@ic ovn-db@ic_nb ovn-db@ic_sb; do
            unit=$directory/$name.service
            print_files "$unit" "$unit".d/*.conf || return
            [ $name != ovn-ic-db ] || print_files "$unit.old" "$unit".d/*.conf.old || return
        done
        for unit in "$directory"/*.wants/ovn-db@ic*.service; do
            [ ! -e "$unit" ] || print_files "$unit" "$root"/etc/systemd/system/ovn-db@.service.d/*.conf || return
        done
    done
    for unit in "$root"/etc/systemd/system/*.service; do
        case ${unit##*/} in ovn-ic-db.service | ovn-ovsdb-server-ic-?b.service) continue ;; esac
        ! grep -qsE '^[^#;]*(start|run)_ic_([ns]b_)?ovsdb' "$unit" || print_files "$unit" "$unit".d/*.conf || return
    done
}

units=$(print_units) || exit
printf '%s\n' "$units"
{
    printf '%s\n' /etc/default/ovn-ic /etc/sysconfig/ovn /etc/sysconfig/ovn-ic-db /etc/sysconfig/ovn-ic \
        /etc/sysconfig/ovn-ic_nb /etc/sysconfig/ovn-ic_sb
    printf '%s\n' "$units" | sed -n 's/\s*$//; s/^\s*EnvironmentFile\s*=\s*-\?//p'
} | awk '!seen[$0]++' | while read -r file; do print_files "$root$file" || exit; done
