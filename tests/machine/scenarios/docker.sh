# shellcheck shell=bash
# From Debian's service to our container and back. In between, someone restarts the old service out of habit. Then
# the same by way of the last release.
. tests/machine/common.sh

old_units=(ovn-ic-db ovn-ovsdb-server-ic-{nb,sb})
record=/etc/ovn/ovn-ic-db.derived

expect_old_units_to_refuse() {
    local unit
    for unit in "${old_units[@]}"; do
        ! enter systemctl restart "$unit" || fail "$unit has started, although its databases are outdated"
        expect_state inactive "$unit"
    done
}

move_from_service_to_container "$IMAGE-previous" ovn-ic-db:previous

expect_old_units_to_refuse
expect_server ovn-ic-db

enter docker stop ovn-ic-db
expect_old_units_to_refuse
expect_no_server
# Only OVN's RPM packages have this template.
enter "printf '%s\\n' [Service] ExecStart=/bin/true >/etc/systemd/system/ovn-db@.service"
old_units+=(ovn-db@ic{,_nb,_sb})
enter ovn-ic-db-node start
expect_server ovn-ic-db

reboot_guest
expect_old_units_to_refuse
expect_server ovn-ic-db

enter ovn-ic-db-node roll-back
expect_no_drop_ins
expect_server ovsdb-server

reboot_guest
expect_server ovsdb-server

enter systemctl stop ovn-ic-db
enter ovn-ic-db-node start
expect_said 'stay in /var/lib/ovn'
expect_server ovn-ic-db
enter ovn-ic-db-node start ovn-ic-db:previous
expect_server ovn-ic-db
enter ovn-ic-db-node start
reboot_guest
expect_old_units_to_refuse
expect_server ovn-ic-db
enter ovn-ic-db-node roll-back
enter test ! -e $record
expect_server ovsdb-server

# The host now has the last release's tools. The record of their take-over must outlast an upgrade.
enter systemctl stop ovn-ic-db
enter ovn-ic-db-node start
expect_said 'stay in /var/lib/ovn'
expect_server ovn-ic-db
enter ovn-ic-db-node start ovn-ic-db:latest
expect_server ovn-ic-db
enter ovn-ic-db-node start --if-changed
enter grep -x OVN_DBDIR=/var/lib/ovn $record
reboot_guest
expect_server ovn-ic-db
enter ovn-ic-db-node roll-back
enter test ! -e $record
expect_server ovsdb-server

# An automatic restart skips the assertion. Only the helper itself writes the drop-ins while the old servers run.
helper='ovn-ic-db node-helper /etc/ovn/ovn-ic-db.env'
enter "touch \$($helper directory)/ovn_ic_events.jsonl && $helper old-units block container | sh"
enter systemctl kill --signal=KILL ovn-ovsdb-server-ic-{nb,sb}
for unit in ovn-ovsdb-server-ic-{nb,sb}; do
    eventually guest "journalctl --boot --unit=$unit | grep exec-condition"
done
expect_no_server
