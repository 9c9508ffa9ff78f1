# shellcheck shell=sh
# Functions that describe the host's units to the helper, and change nothing. They follow those of install.sh. A record
# has a line with a name and facts, then a text, and ends with a zero byte.

# Takes a unit's name without its suffix, the text of its files, and any further facts.
describe_unit() {
    facts=
    if [ -n "$2" ]; then
        facts=$(systemctl is-active "$1.service") && facts=active
        ! printf '%s\n' "$2" | runs_this_server || facts="$facts spared"
    fi
    printf '%s %s\n%s\0' "$1" "$facts ${3-}" "$2"
}

# A unit may start its servers through a script, or have lost its file, so the processes count too. Those in
# another network cannot take our ports: they belong to a system container, whose units have the same names.
describe_old_units() {
    network=$(readlink "${root-}/proc/self/ns/net")
    groups=$(printf '%s\n' "${root-}"/proc/[0-9]*/comm | xargs grep -lx ovsdb-server | while read -r file; do
        [ "$(readlink "${file%/*}/ns/net")" != "$network" ] || cat "${file%/*}/cgroup"
    done)
    for name; do
        describe_unit "$name" "$(systemctl cat "$name.service")" \
            "$(printf '%s\n' "$groups" | grep "/$name\.service\$" >/dev/null && echo has-server)"
    done
}

describe_blocked_units() {
    for unit; do
        [ ! -e "$(drop_in_of "$unit")" ] || describe_unit "$unit" "$(print_unit "$unit")"
    done
}
