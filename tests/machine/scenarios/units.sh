# shellcheck shell=bash
# Units that the host gets from others: an operator's own, and those of Debian's package when it is installed late.
. tests/machine/common.sh

servers=(ovn-ovsdb-server-ic-{nb,sb})

# Starts Debian's servers beside ours, as on a host on which version 0.7.0 has written no drop-ins.
start_waiting_servers() {
    enter 'rm -r /etc/systemd/system/ovn-*.service.d && systemctl daemon-reload'
    eventually guest "systemctl reset-failed; systemctl start ovn-ic-db ${servers[*]}; sleep 3
        [ \$(pgrep -cx ovsdb-server) = 2 ]"
}

follow_way_out() {
    local before
    before=$(started_at docker)
    expect_refusal 'old servers are active' ovn-ic-db-node roll-back
    expect_refusal 'Stop this server anyway' "echo n | script -qec 'ovn-ic-db-node stop' /dev/null"
    expect_refusal "$1" ovn-ic-db-node start
    follow_advice
    ! guest pgrep -x ovsdb-server || fail "an old server still runs"
    [ "$(started_at docker)" = "$before" ] || fail "the way out has restarted our server"
    enter ovn-ic-db-node start
    expect_server ovn-ic-db
}

open_disk
use_docker "$OLD_IMAGE" old:latest
remove_packages ovn-ic-db
printf '%s\n' '#!/bin/sh' 'docker start ovn-ic-db' | install /dev/stdin "$root/usr/local/bin/start-ic.sh"
printf '%s\n' '[Unit]' After=docker.service '[Service]' Type=oneshot RemainAfterExit=yes \
    ExecStart=/usr/local/bin/start-ic.sh '[Install]' WantedBy=multi-user.target >"$root/etc/systemd/system/ovn-ic-db.service"
close_disk
power_on
start_zones
install_tools docker

enter docker create "$OLD_CONTAINER"
enter systemctl enable --now ovn-ic-db
expect_server ovsdb-server
enter ovn-ic-db-node start
# The operator's unit is still active, but has no old server.
enter ovn-ic-db-node start --if-changed
expect_server ovn-ic-db

enter ovn-ic-db-node roll-back
expect_said 'nothing starts it at boot'
enter "$(grep -o 'systemctl enable [a-z-]*' "$WORK/output")"
reboot_guest
expect_server ovsdb-server

enter 'systemctl disable --now ovn-ic-db && rm -r /etc/systemd/system/ovn-* && systemctl daemon-reload'
enter ovn-ic-db-node start
enter apt-get install --yes ovn-ic-db
for unit in ovn-ic-db "${servers[@]}"; do expect_state inactive "$unit"; done
enter ovn-ic-db-node start
expect_server ovn-ic-db

start_waiting_servers
follow_way_out 'systemctl mask'

# This is what `systemctl edit --full` does.
enter "cp /usr/lib/systemd/system/${servers[0]}.service /etc/systemd/system/"
start_waiting_servers
follow_way_out ExecStop=

reboot_guest
expect_server ovn-ic-db
