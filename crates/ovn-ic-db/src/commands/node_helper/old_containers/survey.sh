# shellcheck shell=sh
# Functions that describe the host's containers to the helper, and change nothing. They follow those of
# old_units/survey.sh, and print records of the same form.

# Prints a directory that a container mounts: its identity, what it has, and the targets of any rows Connection.
describe_directory() {
    identity=$(stat -Lc %d:%i "$1") || return 0
    facts=$(grep -ahoE '"p(tcp|ssl):[^" ]*"' "$1/ovn_ic_nb_db.db" "$1/ovn_ic_sb_db.db" | sort -u | tr '"\n' '  ')
    [ ! -e "$1/ovn_ic_nb_db.db" ] && [ ! -e "$1/ovn_ic_sb_db.db" ] || facts="$facts has-databases"
    [ -z "$(find -L "$1/ovn_ic_sb_db.db" -newer /var/lib/ovn/ovn_ic_sb_db.db)" ] || facts="$facts is-newer"
    [ ! -e "$1/ovn-ic-db.env" ] || facts="$facts has-settings"
    printf '%s directory %s\n%s\0' "$identity" "$facts" "$1"
}

# Prints the IDs of an engine's containers, and fails if it does not answer.
list_containers() {
    # A question would start a Docker that waits at its socket.
    [ "$1" = podman ] || ! systemctl --quiet is-active docker.socket || systemctl --quiet is-active docker || return
    timeout 60 "$1" ps --all --quiet
}

# Describes the containers that mention these databases anywhere. The helper decides which of them are servers.
describe_containers() {
    for engine in podman docker; do
        if ! ids=$(list_containers $engine); then
            # The command also succeeds for states such as `static`, in which a unit does not start at boot by itself.
            [ $engine = podman ] || [ "$(systemctl is-enabled docker.service)" != enabled ] || printf 'docker silent\n\0'
            continue
        fi
        [ -n "$ids" ] || continue
        policy=
        [ $engine = docker ] || podman update --help | grep -e --restart >/dev/null || policy=fixed-policy
        # shellcheck disable=SC2086
        $engine container inspect --format '{{range .Mounts}}|{{.Source}}{{end}}|{{json .}}' $ids |
            grep -E 'ic-db|_ic_' | while read -r line; do
            sources=${line%%|\{*}
            printf '%s container %s\n%s\0' $engine "$policy" "${line#"$sources|"}"
            printf '%s\n' "$sources" | tr '|' '\n' | while read -r source; do describe_directory "$source"; done
        done
    done
}

# Describes the units and the Quadlet files that may start a container.
describe_starters() {
    for directory in /etc /run /usr/local/lib /usr/lib /lib; do
        grep -RlE --devices=skip 'docker|podman|[0-9a-f]{64}' "${root-}$directory/systemd/system"
    done | sed -n 's,\.d/[^/]*\.conf$,,; s,.*/,,; s,\.service$,,p' | sort -u | while read -r unit; do
        describe_unit "$unit" "$(print_unit "$unit")" "unit $(systemctl is-enabled "$unit.service")"
    done
    for directory in /etc /run /usr/share; do
        find -L "${root-}$directory/containers/systemd" -name '*.container' -type f
    done | while read -r file; do
        printf 'file quadlet\n%s\n%s\0' "$file" "$(cat "$file" "$file".d/*.conf)"
    done
}
