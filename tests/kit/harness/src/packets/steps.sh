# shellcheck shell=bash source=/dev/null disable=SC2016,SC2153 # Variables come from files, or expand at another host.
# The environment of each shell at a host, and the steps that build and change the world. Each step acts at the host
# where it is called, and must be called under `set -e`.
#
# A host with the number N has 198.51.100.N on the network `mgmt`, over which ovn-ic reaches the database. A gateway also
# has the tunnel addresses 192.0.2.N and 2001:db8::N on `wan`. Two networks, as TCP through the userspace datapath would
# need checksum offload turned off.

set -a
. /run/world/variables
export OVS_RUNDIR=$HOME OVS_DBDIR=$HOME OVS_LOGDIR=$HOME OVS_SYSCONFDIR=$HOME
export OVN_RUNDIR=$HOME OVN_DBDIR=$HOME OVN_LOGDIR=$HOME OVN_SYSCONFDIR=$HOME
export OVS_SYSLOG_METHOD=null
# At a node, the tools use its Unix sockets.
[[ $HOST == db* ]] || OVN_IC_NB_DB=$NB_REMOTES OVN_IC_SB_DB=$SB_REMOTES
# Under the guard, the hosts of a zone have its certificate, and leave the administration of the databases to a node.
if [[ ${KEYS-} && $HOST == az* ]]; then
    OVN_IC_NB_DB=${NB_REMOTES//tcp:/ssl:} OVN_IC_SB_DB=${SB_REMOTES//tcp:/ssl:}
    IC_KEYS="-p $KEYS/${HOST:0:3}.key -c $KEYS/${HOST:0:3}.cert -C $KEYS/cacert"
    ovn-ic-nbctl() { on db1 ovn-ic-nbctl --no-leader-only "$@"; }
    ovn-ic-sbctl() { on db1 ovn-ic-sbctl --no-leader-only "$@"; }
fi
[ ! -e "$HOME/variables" ] || . "$HOME/variables"
set +a
[[ $- != *i* ]] || PS1="$HOST\$ "

. /run/world/kube_ovn.sh
. /run/world/production.sh

# Repeats a command until it succeeds. The caller of the shell has a deadline. The pause grows to about half a second, so
# that a long wait leaves the CPUs to the daemons.
await() {
    local pause_ms=50
    until "$@" >/dev/null 2>&1; do
        sleep "${pause_ms}e-3"
        ((pause_ms > 400)) || ((pause_ms += pause_ms / 2))
    done
}

not() {
    ! "$@"
}

# remember NAME=VALUE...: sets variables for this and all later shells at this host.
remember() {
    local assignment
    for assignment; do
        printf '%s=%q\n' "${assignment%%=*}" "${assignment#*=}" >>"$HOME/variables"
        export "${assignment?}"
    done
}

### Hosts

# new_namespace NAME
new_namespace() {
    mkdir "/run/hosts/$1"
    # `ip netns add` would change the propagation of mounts.
    touch "/run/netns/$1"
    unshare --net="/run/netns/$1" sh -c 'ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad'
}

# plug NETWORK: connects this host to `mgmt` or `wan`, by a link of that name.
plug() {
    ip link add "$1" up type veth peer name "$1$NUMBER" netns internet
    nsenter --net=/run/netns/internet ip link set "$1$NUMBER" master "$1" up
}

# add_host NAME NUMBER
add_host() {
    new_namespace "$1"
    printf 'NUMBER=%s\n' "$2" >"/run/hosts/$1/variables"
    on "$1" bash -ec 'plug mgmt; ip address add "198.51.100.$NUMBER/24" dev mgmt'
}

### Daemons

# daemon NAME PROGRAM ARGUMENTS...: returns when the daemon has started.
daemon() {
    "${@:2}" --detach --no-chdir -vconsole:off --pidfile="$HOME/$1.pid" --log-file="$HOME/$1.log"
}

# stop NAME [SIGNAL]: ends a daemon, and waits for its end.
stop() {
    local pid
    pid=$(<"$HOME/$1.pid")
    kill "-${2:-TERM}" "$pid"
    await not kill -0 "$pid"
    rm -f "$HOME/$1.pid"
}

# serve NAME SCHEMA: an ovsdb-server at NAME.sock, where the tools look by default.
serve() {
    ovsdb-tool create "$1.db" "$2"
    daemon "$1" ovsdb-server --remote="punix:$HOME/$1.sock" "$1.db"
}

start_database() {
    setsid ovn-ic-db run </dev/null >>database.log 2>&1 &
    echo $! >database.pid
}

# Creates a node's files with ovsdb-tool. The first of NODE_IPS creates the cluster, and the others join it.
create_databases() {
    local database side port name file schema first=${NODE_IPS-}
    first=${first%%,*}
    for database in nb:6647:OVN_IC_Northbound sb:6648:OVN_IC_Southbound; do
        IFS=: read -r side port name <<<"$database"
        file=ovn_ic_${side}_db.db schema=$SCHEMAS/ovn/ovn-ic-$side.ovsschema
        if [ -z "$first" ]; then
            ovsdb-tool create "$file" "$schema"
        elif [ "$first" = "$LOCAL_IP" ]; then
            ovsdb-tool --election-timer="$OVN_IC_DB_ELECTION_TIMER" create-cluster "$file" "$schema" "tcp:$first:$port"
        else
            ovsdb-tool join-cluster "$file" "$name" "tcp:$LOCAL_IP:$port" "tcp:$first:$port"
        fi
    done
}

# Starts two ovsdb-servers on the files and ports of a node.
start_ovsdb_servers() {
    local side name
    for side in nb:6645 sb:6646; do
        name=ovn_ic_${side%:*}_db
        daemon "$name" ovsdb-server --remote="ptcp:${side#*:}" --remote="punix:$HOME/$name.sock" \
            --unixctl="$HOME/$name.ctl" "$name.db"
    done
}

stop_ovsdb_servers() {
    stop ovn_ic_nb_db
    stop ovn_ic_sb_db
}

# The debug lines of `ovsdb_cs` tell the tests how far each session has got.
start_ic() {
    # shellcheck disable=SC2086 # IC_KEYS is a list of options.
    daemon ovn-ic ovn-ic -vovsdb_cs:file:dbg --ic-nb-db="$OVN_IC_NB_DB" --ic-sb-db="$OVN_IC_SB_DB" ${IC_KEYS-}
}

# At a gateway. It reaches the servers as the zone's ovn-ic does.
start_publisher() {
    # shellcheck disable=SC2086 # IC_KEYS is a list of options.
    setsid ovn-ic-db ping --publish --nb "$OVN_IC_NB_DB" --sb "$OVN_IC_SB_DB" ${IC_KEYS-} </dev/null >>publisher.log 2>&1 &
    echo $! >publisher.pid
}

# Starts a publisher on each host with a running Open vSwitch that has none.
start_publishers() {
    local link
    for link in /run/hosts/*-gw; do
        on "$(readlink "$link")" bash -ec 'is_running publisher || ! is_running ovs-vswitchd || start_publisher'
    done
}

is_running() {
    [ -e "$HOME/$1.pid" ] && kill -0 "$(<"$HOME/$1.pid")" 2>/dev/null
}

# What remedies ask of the service manager.
systemctl() {
    case $* in
    "stop ovn-ic") stop ovn-ic ;;
    "stop ovn-controller") stop_controller ;;
    "restart ovn-ic") stop ovn-ic && start_ic ;;
    "start ovn-ic") is_running ovn-ic || start_ic ;;
    "start ovn-controller") is_running ovn-controller || start_controller ;;
    *) echo "the world has no systemctl $*" >&2 && false ;;
    esac
}

start_controller() {
    daemon ovn-controller ovn-controller
}

# The controller removes its chassis, as when the service is stopped.
stop_controller() {
    local pid
    pid=$(<"$HOME/ovn-controller.pid")
    ovn-appctl -t ovn-controller exit
    await not kill -0 "$pid"
}

# Makes each ovn-controller of the world compute its flows anew.
recompute() {
    local socket
    for socket in $(realpath /run/hosts/*/ovn-controller.*.ctl | sort -u); do
        ovn-appctl -t "$socket" inc-engine/recompute 2>/dev/null || true # It may have been killed.
    done
}

### The interconnection databases

# icsb ARGUMENTS...: ovn-ic-sbctl, also at a node that does not lead.
icsb() {
    ovn-ic-sbctl --no-leader-only "$@"
}

# add_switch NAME
add_switch() {
    ovn-ic-nbctl --no-leader-only --may-exist ts-add "$1"
}

### Zones

# add_zone NUMBER NAME: the host azNUMBER with a zone, the pod podNUMBER, and a port on `ts`. The port is made in the
# background, as a zone that the database refuses does not see the switch.
add_zone() {
    add_host "az$1" "$1"
    on "az$1" bash -ec "start_zone $2; start_ic; add_subnet pod$1 10.$((15 + $1)).0.1/16 10.$((15 + $1)).0.2
        join_switch ts 169.254.100.$1/24 >join.log 2>&1 &"
}

# start_zone NAME: the central part of a zone with the router `router`, and a gateway. Its ovn-ic is not started.
start_zone() {
    serve ovnnb_db "$SCHEMAS/ovn/ovn-nb.ovsschema"
    serve ovnsb_db "$SCHEMAS/ovn/ovn-sb.ovsschema"
    ovn-nbctl init -- set NB_Global . name="$1" options:ic-route-adv=true options:ic-route-learn=true -- lr-add router
    daemon ovn-northd ovn-northd
    start_gateway "$HOST"
}

# start_gateway ZONE_HOST: makes this host a gateway of a zone, with the chassis gw-HOST and the host name HOST-gw.
start_gateway() {
    start_chassis "$1" true
}

# start_chassis ZONE_HOST true|false: a gateway, or with `false` a worker.
start_chassis() {
    ln -s "$HOST" "/run/hosts/$HOST-gw"
    remember OVN_NB_DB="unix:/run/hosts/$1/ovnnb_db.sock" OVN_SB_DB="unix:/run/hosts/$1/ovnsb_db.sock"
    plug wan
    # Only the bridge may answer ARP and neighbour discovery, not the kernel on the link below it.
    ip link set wan arp off
    echo 1 >/proc/sys/net/ipv6/conf/wan/disable_ipv6
    serve db "$SCHEMAS/openvswitch/vswitch.ovsschema"
    ovs-vsctl --no-wait init
    daemon ovs-vswitchd ovs-vswitchd --disable-system
    # Without probes, a busy machine cannot make ovn-controller reconnect and replace its flows.
    ovs-vsctl set Open_vSwitch . external_ids:{system-id="gw-$HOST",hostname="$HOST-gw",ovn-remote="$OVN_SB_DB"} \
        external_ids:{ovn-encap-type=geneve,ovn-encap-ip="192.0.2.$NUMBER",ovn-is-interconn="$2"} \
        external_ids:{ovn-bridge-datapath-type=netdev,ovn-openflow-probe-interval=0,ovn-remote-probe-interval=0} \
        -- add-br br-int -- set Bridge br-int datapath_type=netdev fail_mode=secure \
        -- add-br br-phy -- set Bridge br-phy datapath_type=netdev -- add-port br-phy wan
    ip -batch - <<END
address add 192.0.2.$NUMBER/24 dev br-phy
address add 2001:db8::$NUMBER/64 dev br-phy
link set br-phy up
END
    start_controller
}

# Prints a MAC address that only this host and these words have.
mac() {
    local sum
    sum=$(md5sum <<<"$HOST $*")
    printf '02:%02x:%s:%s:%s:%s' "$NUMBER" "${sum:0:2}" "${sum:2:2}" "${sum:4:2}" "${sum:6:2}"
}

# attach SWITCH SWITCH_PORT ROUTER_PORT ADDRESS/LENGTH...: connects the router $ROUTER, by default `router`, to a switch.
attach() {
    ovn-nbctl lrp-add "${ROUTER:-router}" "$3" "$(mac "$3")" "${@:4}" -- lsp-add "$1" "$2" \
        -- lsp-set-type "$2" router -- lsp-set-addresses "$2" router -- lsp-set-options "$2" router-port="$3"
}

# join_switch SWITCH ADDRESS/LENGTH...: connects the router to a transit switch through this host's gateway. The ports
# are SWITCH-HOST and HOST-SWITCH.
join_switch() {
    ovn-nbctl wait-until Logical_Switch "$1"
    attach "$1" "$1-$HOST" "$HOST-$1" "${@:2}"
    ovn-nbctl lrp-set-gateway-chassis "$HOST-$1" "gw-$HOST" 10
}

# leave_switch SWITCH
leave_switch() {
    ovn-nbctl lsp-del "$1-$HOST" -- lrp-del "$HOST-$1"
}

# move_to_switch SWITCH ADDRESS/LENGTH: leaves `ts`. OVN 23.03 would leave the zone's routes behind there.
move_to_switch() {
    # Kube-OVN's controller would turn advertising on again.
    ! is_running controller || kill -STOP -- "-$(<controller.pid)"
    ovn-nbctl set NB_Global . options:ic-route-adv=false
    await not eval "icsb find Route nexthop=169.254.100.$NUMBER | grep ."
    leave_switch ts
    await not eval "icsb find Port_Binding logical_port=ts-$HOST | grep ."
    join_switch "$@"
    ovn-nbctl set NB_Global . options:ic-route-adv=true
    ! is_running controller || kill -CONT -- "-$(<controller.pid)"
}

# add_subnet POD ROUTER_ADDRESS/LENGTH POD_ADDRESS: a switch net-POD at the router's port to-POD, with one pod. The pod
# is a host of the world. IPv4 or IPv6.
add_subnet() {
    add_network "$@"
    plug_pod "$@"
}

# add_network POD ROUTER_ADDRESS/LENGTH POD_ADDRESS: the rows of add_subnet.
add_network() {
    ovn-nbctl ls-add "net-$1" -- lsp-add "net-$1" "$1" -- lsp-set-addresses "$1" "$(mac "$1") $3"
    attach "net-$1" "from-$1" "to-$1" "$2"
}

# plug_pod POD ROUTER_ADDRESS/LENGTH POD_ADDRESS: the pod of add_subnet. The userspace datapath can drop a tunnel packet
# while a device of its host changes, so call this before a test counts lost pings.
plug_pod() {
    local pod=$1 router=${2%/*} length=${2#*/} address=$3 mac
    mac=$(mac "$pod")
    new_namespace "$pod"
    echo "ADDRESS=$address" >"/run/hosts/$pod/variables"
    ip link add "$pod" up type veth peer name eth0 address "$mac" mtu 1400 netns "$pod"
    # By default the kernel drops the pod's packets if a stalled ovs-vswitchd does not answer ARP for three seconds.
    nsenter --net="/run/netns/$pod" ip -batch - <<END
ntable change name arp_cache dev eth0 ucast_probes 100 mcast_probes 100
link set eth0 up
address add $address/$length dev eth0
route add default via $router
END
    ovs-vsctl add-port br-int "$pod" -- set Interface "$pod" external_ids:iface-id="$pod"
}

# add_tenant NUMBER...: connects the routers `tenant` of these zones by a switch of that name. The pod tenantN has
# 10.11N.0.2.
add_tenant() {
    local number
    on db1 add_switch tenant
    for number; do
        on "az$number" bash -ec 'ovn-nbctl lr-add tenant; ROUTER=tenant
            add_subnet "tenant$NUMBER" "10.11$NUMBER.0.1/16" "10.11$NUMBER.0.2"; join_switch tenant "169.254.150.$NUMBER/24"'
    done
}

# add_vpc NAME SWITCH PORT_NUMBER A.B: a router NAME at 169.254.101.PORT_NUMBER on a transit switch, which other routers
# of the zone may share. Its pod has A.B.0.2, and is called NAME followed by the zone's number.
add_vpc() {
    local ROUTER=$1
    add_switch "$2"
    ovn-nbctl lr-add "$1"
    add_subnet "$1$NUMBER" "$4.0.1/16" "$4.0.2"
    ovn-nbctl wait-until Logical_Switch "$2"
    attach "$2" "$2-$1-$HOST" "$1-$2" "169.254.101.$3/24"
    ovn-nbctl lrp-set-gateway-chassis "$1-$2" "gw-$HOST"
}

# add_tagged_vpc NAME PORT_NUMBER A.B: as add_vpc on the switch `shared`. It uses and learns only the tag NAME.
add_tagged_vpc() {
    add_vpc "$1" shared "$2" "$3"
    ovn-nbctl set Logical_Router_Port "$1-shared" options:ic-route-tag="$1" options:ic-route-learn-tag-rules="allow:$1"
}

# learn_by_bgp PREFIX: adds the row that stands for a route from BGP, with the zone's first pod as the next hop.
learn_by_bgp() {
    ovn-nbctl --wait=sb set Logical_Router router options:dynamic-routing=true
    ovn-sbctl --id=@port get Port_Binding "to-pod$NUMBER" -- create Learned_Route logical_port=@port ip_prefix="$1" \
        nexthop="10.$((15 + NUMBER)).0.2" datapath="$(ovn-sbctl get Port_Binding "to-pod$NUMBER" datapath)"
}

# filter_routes PREFIXES: the zone neither advertises nor learns these. The option has its second name since OVN 24.09.
filter_routes() {
    ovn-nbctl set NB_Global . options:ic-route-{black,deny}list="\"$1\""
}

# route_by_hand NUMBER...: replaces automatic routes by static ones to the subnets of these zones.
route_by_hand() {
    local number
    ovn-nbctl set NB_Global . options:ic-route-{adv,learn}=false
    await not eval 'ovn-nbctl lr-route-list router | grep learned'
    for number; do
        ovn-nbctl lr-route-add router "10.$((15 + number)).0.0/16" "169.254.100.$number"
    done
}

### Features of newer releases

# use_vxlan: changes the tunnel type of this gateway.
use_vxlan() {
    ovs-vsctl set Open_vSwitch . external_ids:ovn-encap-type=vxlan
}

# await_vxlan: waits until this gateway has its tunnels to both other zones.
await_vxlan() {
    await eval 'ovs-vsctl --bare --columns=type list Interface | grep -c vxlan | grep -x 2'
}

# add_transit_port NAME ADDRESS/LENGTH [CHASSIS]: a port of the transit router `tr`, by default on this gateway.
add_transit_port() {
    ovn-ic-nbctl --may-exist tr-add tr
    ovn-ic-nbctl trp-add tr "$1" "$(mac "$1")" "$2" chassis="${3:-gw-$HOST}"
}

# add_transit_subnet POD ROUTER_ADDRESS/LENGTH POD_ADDRESS [CHASSIS]: as add_subnet, but on a port of the transit router.
add_transit_subnet() {
    add_transit_port "to-$1" "$2" "${4-}"
    ovn-nbctl ls-add "net-$1" -- lsp-add "net-$1" "$1" -- lsp-set-addresses "$1" "$(mac "$1") $3" \
        -- lsp-add-router-port "net-$1" "from-$1" "to-$1"
    plug_pod "${@:1:3}"
}

# join_transit_router: connects $ROUTER, at 100.65.N.2, to the transit router, at 100.65.N.1.
join_transit_router() {
    add_transit_port "tr-$HOST" "100.65.$NUMBER.1/30"
    ovn-nbctl wait-until Logical_Router_Port "tr-$HOST"
    ovn-nbctl lrp-add "${ROUTER:-router}" "$HOST-tr" "$(mac "$HOST-tr")" "100.65.$NUMBER.2/30" peer="tr-$HOST" \
        -- set Logical_Router_Port "tr-$HOST" peer="$HOST-tr"
}

# route_transit NUMBER=PREFIX...: in this zone's copy of the transit router, routes prefixes to these zones' routers.
route_transit() {
    local route
    for route; do
        ovn-nbctl lr-route-add tr "${route#*=}" "100.65.${route%=*}.2"
    done
}

# add_far_subnet: the pod farN with 10.40.N.2, behind a router that only the transit router connects to other zones.
add_far_subnet() {
    ovn-nbctl lr-add far
    ROUTER=far add_subnet "far$NUMBER" "10.40.$NUMBER.1/24" "10.40.$NUMBER.2"
    ROUTER=far join_transit_router
    ovn-nbctl lr-route-add far 10.40.0.0/16 "100.65.$NUMBER.1"
}

# add_vm NAME ADDRESS/LENGTH: a VM at this gateway, on a port of the transit switch `ts` from `tsp-add`.
add_vm() {
    ovn-ic-nbctl tsp-add ts "$1" chassis="gw-$HOST"
    ovn-ic-nbctl tsp-set-addr "$1" "$(mac "$1") ${2%/*}"
    plug_pod "$1" "${2%.*}.254/${2#*/}" "${2%/*}"
}

# join_tenants COUNT: gives this zone the routers t1 and so on, each on the transit switch of its name.
join_tenants() {
    local n words=()
    for ((n = 1; n <= $1; n++)); do
        words+=(-- wait-until Logical_Switch "t$n" -- lr-add "t$n"
            -- lrp-add "t$n" "$HOST-t$n" "$(mac "t$n")" "169.254.150.$NUMBER/24"
            -- lsp-add "t$n" "t$n-$HOST" -- set Logical_Switch_Port "t$n-$HOST" type=router addresses=router
            "options:router-port=$HOST-t$n" -- lrp-set-gateway-chassis "$HOST-t$n" "gw-$HOST")
    done
    ovn-nbctl "${words[@]}"
}

# join_spine: links a new switch `leaf` to the transit switch `spine`.
join_spine() {
    add_switch spine
    ovn-nbctl wait-until Logical_Switch spine
    ovn-nbctl ls-add leaf -- lsp-add leaf leaf-spine -- lsp-add spine "spine-$HOST" \
        -- lsp-set-type leaf-spine switch peer="spine-$HOST" -- lsp-set-type "spine-$HOST" switch peer=leaf-spine \
        -- lsp-set-options "spine-$HOST" requested-chassis="gw-$HOST"
}

# add_network_function SWITCH: the group `inspect`, whose only function is a cable between two ports of the switch.
add_network_function() {
    local port other=nf-out
    ip link add nf-in type veth peer name nf-out
    for port in nf-in nf-out; do
        ip link set "$port" up
        ovs-vsctl add-port br-int "$port" -- set Interface "$port" external_ids:iface-id="$port"
        ovn-nbctl lsp-add "$1" "$port" -- set Logical_Switch_Port "$port" options:{is-nf=true,nf-linked-port="$other"} \
            options:{receive_multicast,lsp_learn_fdb}=false
        other=$port
    done
    ovn-nbctl nf-add cable 1 nf-in nf-out
    ovn-nbctl nfg-add inspect 1 inline cable
}
