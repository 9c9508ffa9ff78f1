#!/bin/sh
# Makes a Debian host resemble one with OVN's RPM packages, whose units run the real ovn-ctl for the user openvswitch.
set -eu
useradd --system openvswitch
mkdir -p /etc/sysconfig /var/lib/ovn
echo 'OVN_USER_ID="openvswitch:openvswitch"' >/etc/sysconfig/ovn
for package in ovn-central ovn-ic; do
    dpkg-deb --fsys-tarfile /srv/packages/$package.deb | tar --extract --directory / ./usr/bin ./usr/share
done

# Takes the unit's name, what ovn-ctl calls its daemons, the variable with its options, and any unit that starts first.
add_unit() {
    cat >"/usr/lib/systemd/system/$1.service" <<END
[Unit]
After=${4-}
[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=-/etc/sysconfig/$1
ExecStart=/usr/share/ovn/scripts/ovn-ctl --ovn-user=openvswitch:openvswitch start_$2 \$$3
ExecStop=/usr/share/ovn/scripts/ovn-ctl stop_$2
[Install]
WantedBy=multi-user.target
END
}

add_unit ovn-ic-db ic_ovsdb OVN_IC_DB_OPTS
add_unit ovn-northd ovsdb OVN_NORTHD_OPTS
add_unit ovn-ic ic OVN_IC_OPTS ovn-northd.service
systemctl daemon-reload
systemctl start ovn-northd ovn-ic || { journalctl --lines=20 && exit 1; }
ovn-nbctl set NB_Global . name=az1
