# shellcheck shell=bash
# The beginning of each scenario. run.sh provides the variables and the namespaces.

: "${WORK:?start scenarios with make machine-test}"
GUEST=192.0.2.1
MOUNTS='-v /etc/ovn:/etc/ovn -v /var/run/ovn:/var/run/ovn -v /var/log/ovn:/var/log/ovn'
# The arguments that create a stand-in for Kube-OVN's container.
# shellcheck disable=SC2034 # The scenarios use it.
OLD_CONTAINER="--name=ovn-ic-db --network=host --privileged $MOUNTS old:latest bash start-ic-db.sh"
# Only a hung test reaches this limit.
HANG_SECONDS=1200
# A path below WORK may be too long for a socket.
SOCKETS=$(mktemp -d)
trap 'rm -rf "$SOCKETS"' EXIT
trap 'exit 1' HUP INT TERM
# Messages also get past a redirection.
exec 3>&1

ip link set lo up
ip tuntap add lan mode tap
ip address add 192.0.2.254/24 dev lan
ip link set lan up

. tests/machine/disk.sh
. tests/machine/guest.sh
. tests/machine/zones.sh

say() {
    printf '%5d s  %s\n' $SECONDS "$*" >&3
}

fail() {
    say "error: $*"
    exit 1
}

eventually() {
    local end=$((SECONDS + HANG_SECONDS))
    until "$@" >"$WORK/attempt" 2>&1; do
        [ $SECONDS -lt $end ] || fail "gave up on $*: $(cat "$WORK/attempt")"
        sleep 0.5
    done
}

# Checks what a command prints in the guest: TEXT COMMAND...
expect_output() {
    local output
    output=$(guest "${@:2}")
    [ "$output" = "$1" ] || fail "${*:2} has printed \"$output\" instead of \"$1\""
}

# Checks the state of a unit: STATE UNIT
expect_state() {
    expect_output "$1" systemctl show --property=ActiveState --value "$2"
}

expect_said() {
    grep -qF -- "$1" "$WORK/output" || fail "the last command has not said \"$1\""
}

# Checks that an operator's command fails, and what it says: TEXT COMMAND...
expect_refusal() {
    ! enter "${@:2}" || fail "${*:2} has not refused"
    expect_said "$1"
}

# Runs the commands that the last one has printed.
follow_advice() {
    local command commands
    commands=$(sed -n 's/^  //p' "$WORK/output" | grep .) || fail "no commands were printed"
    while read -r command; do enter "$command"; done <<<"$commands"
}

# Prints when the container has last started. The argument is the engine.
started_at() {
    guest "$1 container inspect --format '{{.State.StartedAt}}' ovn-ic-db"
}

expect_no_server() {
    expect_output '' ss -Hltnp sport = 6645 or sport = 6646
}

expect_no_drop_ins() {
    expect_output '' "find /etc/systemd/system -path '*/ovn-*.service.d/*'"
}

# The argument is the engine.
install_tools() {
    enter "$1" run --rm -v /usr/local/sbin:/host ovn-ic-db:latest install /usr/bin/ovn-ic-db /usr/sbin/ovn-ic-db-node /host/
}

# Boots a host with Docker and Debian's service, and moves from that to our container. Any arguments are those of
# `use_docker`.
move_from_service_to_container() {
    open_disk
    use_docker "$@"
    close_disk
    power_on
    start_zones
    expect_server ovsdb-server

    install_tools docker
    enter systemctl stop ovn-ic-db
    enter ovn-ic-db-node start
    expect_said 'stay in /var/lib/ovn'
    expect_server ovn-ic-db
}
