# shellcheck shell=bash
# From Debian's service to our container and back. In between, someone restarts the old service out of habit.
. tests/machine/common.sh

# The units ovn-db@ic* exist only in OVN's RPM packages.
old_units=(ovn-ic-db ovn-ovsdb-server-ic-{nb,sb})

expect_old_units_to_refuse() {
    local unit
    for unit in "${old_units[@]}"; do
        ! enter systemctl restart "$unit" || fail "$unit has started, although its databases are outdated"
        expect_output inactive systemctl show --property=ActiveState --value "$unit"
    done
}

move_from_service_to_container

expect_old_units_to_refuse
expect_server ovn-ic-db

enter docker stop ovn-ic-db
expect_old_units_to_refuse
expect_no_server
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
