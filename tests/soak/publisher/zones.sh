#!/bin/bash
# Builds two zones and a server on one host with systemd, and changes them: zones.sh FUNCTION [ARGUMENTS...]
#
# The host itself is the gateway of az1, and reaches the server at 192.168.65.3 from 192.168.1.20. The server, az2 and
# each ovn-ic have network namespaces, so that the guard can shut out a publisher without its zone.
set -eu
export OVS_SYSLOG_METHOD=null
# The directory that the test shares with the machine. Its link `switch` leads to the sockets of az1's Open vSwitch.
shared=/srv/shared

# enter NUMBER: makes the following commands act on that zone.
enter() {
    number=$1 home=/srv/az$1
    export OVN_RUNDIR=$home OVS_RUNDIR=$home
    network=(ip netns exec "az$1")
    if [ "$1" = 1 ]; then network=() OVS_RUNDIR=$(readlink $shared/switch); fi
    install -d -o nobody "$home" "$OVS_RUNDIR"
}

# daemon NAME PROGRAM ARGUMENTS...: as in Kube-OVN, the daemons run as nobody, so root is not the owner of the sockets.
daemon() {
    local rights=+net_admin,+net_raw,+dac_override
    "${network[@]}" setpriv --reuid=nobody --regid=nogroup --clear-groups --inh-caps=$rights --ambient-caps=$rights \
        "${@:2}" --detach -vconsole:off --pidfile="$home/$1.pid" --log-file="$home/$1.log" >/dev/null
}

# serve NAME SOCKET OPTIONS...
serve() {
    daemon "$1" ovsdb-server --remote="punix:$2" "$home/$1.db" "${@:3}"
}

# The debug lines show what a publisher asks.
start_switch() {
    enter "$1"
    serve switch "$OVS_RUNDIR/db.sock" -vjsonrpc:file:dbg
    ovs-vsctl --no-wait init
    daemon vswitchd ovs-vswitchd --disable-system -vvconn:file:dbg
    ovs-vsctl set Open_vSwitch . external_ids:{system-id="gw$number",ovn-remote="unix:$home/ovnsb_db.sock"} \
        external_ids:{ovn-encap-type=geneve,ovn-encap-ip="192.0.2.$number",ovn-is-interconn=true} \
        external_ids:{ovn-bridge-datapath-type=netdev,ovn-openflow-probe-interval=0,ovn-remote-probe-interval=0} \
        -- --may-exist add-br br-int -- set Bridge br-int datapath_type=netdev fail_mode=secure \
        -- --may-exist add-br br-phy -- set Bridge br-phy datapath_type=netdev -- --may-exist add-port br-phy wan
    "${network[@]}" ip -batch - <<END
link set wan up arp off
address replace 192.0.2.$number/24 dev br-phy
link set br-phy up
END
}

# Stops az1's Open vSwitch, and removes its logs.
stop_switch() {
    local name pid
    for name in vswitchd switch; do
        pid=$(</srv/az1/$name.pid)
        kill "$pid"
        while [ -e "/proc/$pid" ]; do sleep 0.1; done
        rm /srv/az1/$name.log
    done
}

# plug ADDRESS: connects the current network namespace to the server.
plug() {
    "${network[@]}" ip link add mgmt up type veth peer name "$1" netns db
    "${network[@]}" ip address add "$1/16" dev mgmt
    ip -netns db link set "$1" master mgmt up
}

start_zone() {
    enter "$1"
    local side mac=02:00:00:00:00:0$1
    ovsdb-tool create "$home/switch.db" /usr/share/openvswitch/vswitch.ovsschema
    for side in nb sb; do
        ovsdb-tool create "$home/$side.db" /usr/share/ovn/ovn-$side.ovsschema
        serve $side "$home/ovn${side}_db.sock"
    done
    ovn-nbctl init -- set NB_Global . name="az$1" options:ic-route-{adv,learn}=true -- lr-add router \
        -- lrp-add router pods "02:00:00:00:01:0$1" "10.$((15 + $1)).0.1/16"
    daemon northd ovn-northd
    start_switch "$1"
    daemon controller ovn-controller
    ip netns add "ic$1"
    network=(ip netns exec "ic$1")
    plug "192.168.$1.10"
    daemon ic ovn-ic --ic-nb-db=tcp:192.168.65.3:6645 --ic-sb-db=tcp:192.168.65.3:6646
    ovn-nbctl --timeout=120 wait-until Logical_Switch ts
    ovn-nbctl lrp-add router "az$1-ts" "$mac" "169.254.100.$1/24" -- lrp-set-gateway-chassis "az$1-ts" "gw$1" \
        -- lsp-add ts "ts-az$1" -- lsp-set-type "ts-az$1" router -- lsp-set-addresses "ts-az$1" router \
        -- lsp-set-options "ts-az$1" router-port="az$1-ts"
}

# The server offers TLS, and its guard does not know the gateway yet.
start_server() {
    ovn-ic-db pki $shared/pki --client az1
    mkdir /srv/db
    export OVN_DBDIR=/srv/db OVN_RUNDIR=/srv/db OVN_LOGDIR=/srv/db
    ENABLE_SSL=true setsid ip netns exec db ovn-ic-db run --private-key=$shared/pki/key \
        --certificate=$shared/pki/cert --ca-cert=$shared/pki/cacert >/srv/db/output 2>&1 &
    until ovn-ic-db health >/dev/null; do kill -0 $! && sleep 0.2 || exit; done
    ovn-ic-db guard zone az1 --from 192.168.1.10
    ovn-ic-db guard zone az2 --from 192.168.2.10
    ovn-ic-db guard enforce
}

# build DIRECTORY: the directory is for the sockets of az1's Open vSwitch.
build() {
    local package
    # An installation would start the packages' services, which load the kernel's module.
    for package in openvswitch-switch ovn-central ovn-host ovn-ic; do
        dpkg-deb --fsys-tarfile /srv/packages/$package.deb | tar --extract --directory / --wildcards './usr/*'
    done
    ln -s /usr/lib/openvswitch-switch/ovs-vswitchd /usr/local/sbin/
    chmod 755 $shared
    ln -s "$1" $shared/switch
    ip netns add db
    ip netns add az2
    ip link add wan type veth peer name wan netns az2
    ip -netns db link add mgmt address 02:00:00:00:02:01 up type bridge
    ip -netns db address add 192.168.65.3/16 dev mgmt
    network=()
    plug 192.168.1.20
    (start_server)
    start_zone 1
    start_zone 2
}

"$@"
