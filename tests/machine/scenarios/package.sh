# shellcheck shell=bash
# From our container to our package, through a power cut, and back to Debian's package. From there to our package,
# first directly and then by way of the last release.
. tests/machine/common.sh

# Adds keys to the database nb or sb until the power is cut, and prints those that the server has acknowledged.
write_keys() {
    local count=0
    until is_off; do
        if "ovn-ic-$1ctl" set "IC_${1^^}_Global" . "external_ids:key$((++count))=x"; then echo "key$count=x"; fi
    done
}

has_many_keys() {
    [ "$(wc -l <"$WORK/$1.keys")" -ge 100 ]
}

expect_keys() {
    "ovn-ic-$1ctl" --bare --columns=external_ids list "IC_${1^^}_Global" | tr ' ' '\n' >"$WORK/found"
    ! grep -vxFf "$WORK/found" "$WORK/$1.keys" || fail "$1 has lost these acknowledged writes"
    say "ok: $1 has all $(wc -l <"$WORK/$1.keys") acknowledged writes"
}

# shellcheck disable=SC2119 # This host needs no further image.
move_from_service_to_container

enter docker update --restart=no ovn-ic-db
enter docker stop ovn-ic-db
enter apt-get install --yes "./${PACKAGE##*/}"
enter "grep '^[A-Z]' /etc/ovn/ovn-ic-db.env | xargs ovn-ic-db-node set"
enter ovn-ic-db-node start
# Our unit has the name of the old one, and so it also has that unit's drop-in.
enter 'systemctl cat ovn-ic-db | grep ^Assert'
enter systemctl is-active ovn-ic-db
expect_server ovn-ic-db

writers=()
for side in nb sb; do
    write_keys $side >"$WORK/$side.keys" 2>>"$WORK/writers.log" &
    writers+=($!)
done
for side in nb sb; do eventually has_many_keys $side; done
cut_power
power_on_again
wait "${writers[@]}"
expect_server ovn-ic-db
for side in nb sb; do expect_keys $side; done

enter ovn-ic-db-node roll-back
follow_advice
expect_no_drop_ins
expect_server ovsdb-server

reboot_guest
expect_server ovsdb-server

# A container with later data stops the installer. Without that data, it only loses its restart policy.
enter 'mkdir /srv/ic && cp /var/lib/ovn/ovn_ic_?b_db.db /srv/ic/ && touch --date=tomorrow /srv/ic/*'
enter docker create --name=forgotten --restart=always --network=host -v /srv/ic:/etc/ovn ovn-ic-db:latest
enter apt-get install --yes "./${PACKAGE##*/}"
expect_said 'the container forgotten does not use'
expect_no_server
enter 'touch --date=yesterday /srv/ic/* && dpkg-reconfigure ovn-ic-db-server'
expect_said 'The databases stay in /var/lib/ovn'
expect_said 'forgotten had the restart policy always, and now has none'
expect_refusal 'no installation candidate' apt-get install --yes ovn-ic-db
expect_server ovn-ic-db
enter apt-get install --yes --allow-downgrades "./${EARLIER_PACKAGE##*/}"
reboot_guest
expect_server ovn-ic-db
enter ovn-ic-db-node start "./${PACKAGE##*/}"
enter ovn-ic-db-node roll-back
follow_advice
expect_server ovsdb-server

enter dpkg --purge ovn-ic-db-server
enter apt-get install --yes "./${EARLIER_PACKAGE##*/}"
expect_server ovn-ic-db
enter ovn-ic-db-node start "./${PACKAGE##*/}"
reboot_guest
expect_server ovn-ic-db
enter ovn-ic-db-node roll-back
follow_advice
expect_no_drop_ins
expect_server ovsdb-server
