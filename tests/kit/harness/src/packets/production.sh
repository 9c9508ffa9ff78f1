# shellcheck shell=bash disable=SC2016,SC2153 # Variables come from files, or expand at another host.
# Zones as Kube-OVN builds them in production. Zone N has the gateways azN and azNb, and its pods on the worker azNw.
# Its subnet has 10.(15+N).0.0/16 and fd00:N::/64.

TRANSIT_SWITCHES=(ts ts1 ts2)

# add_production_zone NUMBER OTHER_NUMBER
add_production_zone() {
    add_host "az$1" "$1"
    add_host "az$1b" "1$1"
    add_host "az$1w" "2$1"
    on "az$1" bash -ec "start_zone az$1; add_pod_network $2"
    on "az$1b" bash -ec "start_gateway az$1"
    on "az$1w" bash -ec "start_chassis az$1 false; add_pod pod$1 2; add_pod vault$1 3
        isolate 'ip4.src == 10.$((15 + $1)).0.0/16' vault$1"
    on "az$1" bash -ec 'start_ic; join_all_switches'
}

# add_pod_network OTHER_NUMBER: the switches `pods` and `join`, and the router's policies. These send all that pods send
# to their node, unless it is for a subnet of this zone or of the other one.
add_pod_network() {
    local four=10.$((15 + NUMBER)).0 six=fd00:$NUMBER:
    filter_routes 100.64.0.0/16,fd00:100:64::/112
    # With the default of three missed BFD packets, a busy machine would cause failovers.
    ovn-nbctl set NB_Global . options:bfd-mult=10 -- set Logical_Router router external_ids:vendor=kube-ovn \
        -- ls-add pods -- ls-add join -- lsp-add join node -- lsp-set-addresses node "$(mac node) 100.64.0.2 fd00:100:64::2"
    attach pods from-pods to-pods "$four.1/16" "$six:1/64"
    attach join from-join to-join 100.64.0.1/16 fd00:100:64::1/112
    add_policies ip4 "$four.0/16" "10.$((15 + $1)).0.0/16" 100.64.0.2
    add_policies ip6 "$six:/64" "fd00:$1::/64" fd00:100:64::2
    ovn-nbctl lr-route-add router 0.0.0.0/0 100.64.0.1 -- lr-route-add router ::/0 fd00:100:64::1
}

# add_policies FAMILY OWN_SUBNET OTHER_SUBNET NODE_ADDRESS
add_policies() {
    ovn-nbctl lr-policy-add router 31000 "$1.dst == $2" allow -- lr-policy-add router 29500 "$1.dst == $3" allow \
        -- lr-policy-add router 29000 "$1.src == $2" reroute "$4"
}

# The second gateway is active for `ts1`, and the first one for the others.
join_all_switches() {
    local index switch
    for index in "${!TRANSIT_SWITCHES[@]}"; do
        switch=${TRANSIT_SWITCHES[index]}
        join_switch "$switch" "169.254.10$index.$NUMBER/24" "fe80:a9fe:$((64 + index))::$NUMBER/112"
        ovn-nbctl lrp-set-gateway-chassis "$HOST-$switch" "gw-${HOST}b" $((index == 1 ? 20 : 5))
    done
    await_active "$HOST" ts ts2
    await_active "${HOST}b" ts1
}

# await_active GATEWAY SWITCH...: waits until the interconnection has ports of these switches at a gateway.
await_active() {
    local switch
    for switch in "${@:2}"; do
        await eval "icsb find Port_Binding transit_switch=$switch gateway=gw-$1 | grep ."
    done
}

# Makes this zone's second gateway a standby for all switches.
demote_second_gateway() {
    ovn-nbctl lrp-set-gateway-chassis "$HOST-ts1" "gw-${HOST}b" 5
    await_active "$HOST" ts1
}

# add_pod NAME LAST_BYTE: at a worker, a pod with both families that echoes at TCP port 80.
add_pod() {
    local four=10.$((15 + NUMBER % 10)).0 six=fd00:$((NUMBER % 10)):
    ovn-nbctl lsp-add pods "$1" -- lsp-set-addresses "$1" "$(mac "$1") $four.$2 $six:$2"
    plug_pod "$1" "$four.1/16" "$four.$2"
    # The userspace datapath does not fill in offloaded checksums.
    on "$1" bash -ec "ethtool -K eth0 tx off; ip address add $six:$2/64 dev eth0; ip route add ::/0 via $six:1
        setsid python3 /run/world/tcp.py </dev/null >tcp.log 2>&1 &"
}

# isolate MATCH POD...: a network policy that admits only what matches. It is stateless, as the userspace connection
# tracker of Open vSwitch 3.1.0 can abort on a failed assertion.
isolate() {
    local group=policy_$2
    ovn-nbctl pg-add "$group" "${@:2}"
    ovn-nbctl acl-add "$group" to-lport 2000 "outport == @$group && ip" drop \
        -- acl-add "$group" to-lport 2001 "outport == @$group && $1" allow
}

# add_checked_service ZONE: the load balancer 10.96.0.5:80 for the pods pod2 and web, which that zone is asked to check.
add_checked_service() {
    ovn-nbctl lb-add service 10.96.0.5:80 10.17.0.2:80,10.17.0.4:80 tcp -- ls-lb-add pods service
    ovn-nbctl --id=@check create Load_Balancer_Health_Check 'vip="10.96.0.5:80"' \
        options:{interval=1,timeout=2,success_count=1,failure_count=2} -- set Load_Balancer service health_check=@check
    map_backends "$1"
}

# map_backends ZONE
map_backends() {
    ovn-nbctl set Load_Balancer service ip_port_mappings:{10.17.0.2=pod2,10.17.0.4=web}":10.17.0.250:$1"
}

# await_health POD online|offline: waits until this zone knows the result of the pod's health check.
await_health() {
    await eval "ovn-sbctl find Service_Monitor logical_port=$1 status=$2 | grep ."
}

# drop MATCH: at `internet`, drops the packets between hosts that match, until `nft flush ruleset`.
drop() {
    nft "add table bridge faults; add chain bridge faults links { type filter hook forward priority 0; }
        add rule bridge faults links $* drop"
}

# At az1: moves the hosts of az2 behind a router, which this gateway reaches from a second address.
route_by_second_address() {
    local host
    on internet bash -ec 'for net in 192.0.2 198.18.0 203.0.113; do ip address add $net.254/24 dev wan; done
        sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.{all,wan}.send_redirects=0'
    add_route 203.0.113 198.18.0.0/24
    for host in az2{,b,w}; do
        on "$host" bash -ec 'ip -4 address flush br-phy; add_route 198.18.0 default
            ovs-vsctl set Open_vSwitch . external_ids:ovn-encap-ip=198.18.0.$NUMBER'
    done
    await eval 'ovs-vsctl show | grep -c 198.18.0 | grep -x 2'
}

# add_route NETWORK DESTINATION: gives this host an address in NETWORK.0/24, and a route through NETWORK.254.
add_route() {
    ip address add "$1.$NUMBER/24" dev br-phy
    await eval "ovs-appctl ovs/route/show | grep $1"
    ip route add "$2" via "$1.254"
}

# set_tunnel_port PORT: sets the UDP port of this zone's three hosts.
set_tunnel_port() {
    local chassis
    for chassis in "gw-$HOST"{,b,w}; do
        ovn-sbctl set Encap "$(ovn-sbctl --bare --columns=encaps list Chassis "$chassis")" options:dst_port="$1"
    done
}

# Ends this gateway without notice. The zone's central programs keep running.
crash_gateway() {
    stop ovn-controller KILL
    stop ovs-vswitchd KILL
    ip link set wan down
}

# ic_ping ARGUMENTS...: at a gateway.
ic_ping() {
    ovn-ic-db ping --host 198.51.100.101 "$@"
}

# with_zones doctor|trace ARGUMENTS...: at a node, with a look into both zones.
with_zones() {
    ovn-ic-db "$@" --zone-nb=unix:/run/hosts/az{1,2}/ovnnb_db.sock --zone-sb=unix:/run/hosts/az{1,2}/ovnsb_db.sock
}
