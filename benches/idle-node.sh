#!/bin/bash
# Measures the nodes of an idle cluster with ten real zones. As root: benches/idle-node.sh PROGRAM
#
# PROGRAM is an ovn-ic-db, or a program named ovsdb-server, which ovn-ctl then starts.
set -euo pipefail
if [ $# != 1 ] || [ ! -x "$1" ]; then
    echo "usage, as root: $0 PROGRAM" >&2
    exit 2
fi
# All daemons and hosts end with these namespaces.
if [ $$ != 1 ]; then
    # Pages of a file in a tmpfs are always resident, so the copies of the program go to a disk.
    work=$(mktemp -d -p /var/tmp)
    trap 'rm -rf "$work"' EXIT
    work=$work unshare --net --pid --mount-proc --kill-child "$0" "$1"
    exit
fi
program=$(realpath "$1")
name=${program##*/}
net=192.0.2
seconds=30
declare -A databases=([nb]=OVN_IC_Northbound [sb]=OVN_IC_Southbound)

# Runs a command on the host whose address ends with $1.
on() {
    local directory=$work/$1
    ip netns exec "$1" env {OVS,OVN}_{RUN,LOG,DB,SYSCONF}DIR="$directory" PATH="$directory/bin:$PATH" "${@:2}"
}

await() {
    local end=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { echo "no success within 120 s: $*" >&2; exit 1; }
        sleep 0.2
    done
}

add_host() {
    mkdir -p "$work/$1/bin"
    ip netns add "$1"
    ip link add "host$1" up master lan type veth peer name eth0 netns "$1"
    on "$1" sh -c "ip link set lo up; ip link set eth0 up; ip address add $net.$1/24 dev eth0"
}

remotes() {
    echo "tcp:$net.1:$1,tcp:$net.2:$1,tcp:$net.3:$1"
}

# Takes a node, nb or sb, a command and its arguments.
cluster() {
    ovs-appctl -t "$work/$1/ovn_ic_$2_db.ctl" "cluster/$3" "${databases[$2]}" "${@:4}"
}

has_status() {
    cluster "$1" "$2" status | grep -x "$3" >/dev/null
}

# Each node reads its own copy of the program and its libraries from the disk, so that it shares no page with another.
start_node() {
    local bin=$work/$1/bin options=()
    ldd "$program" | awk '$2 == "=>" { print $3 }' | xargs cp -L -t "$bin" "$program"
    sync "$bin"/*
    for file in "$bin"/*; do dd if="$file" iflag=nocache count=0 status=none; done
    if [ "$name" != ovsdb-server ]; then
        on "$1" LD_LIBRARY_PATH="$bin" LOCAL_IP="$net.$1" NODE_IPS=$net.1,$net.2,$net.3 "$name" run &
        return
    fi
    [ "$1" = 1 ] || options=(--db-ic-{nb,sb}-cluster-remote-addr="$net.1")
    on "$1" LD_LIBRARY_PATH="$bin" /usr/share/ovn/scripts/ovn-ctl "${options[@]}" \
        --db-ic-{nb,sb}-{create-insecure-remote=yes,cluster-local-addr="$net.$1"} start_ic_ovsdb
    [ "$1" = 1 ] || return 0
    # ovsdb-server lets the timer at most double.
    for change in {nb,sb}:{2000,4000,5000}; do
        await cluster 1 "${change%:*}" change-election-timer "${change#*:}"
        await has_status 1 "${change%:*}" "Election timer: ${change#*:}"
    done
}

start_zone() {
    for db in nb sb; do
        ovsdb-tool create "$work/$1/$db.db" "/usr/share/ovn/ovn-$db.ovsschema"
        on "$1" ovsdb-server --detach --remote="punix:$work/$1/ovn${db}_db.sock" "$work/$1/$db.db"
        on "$1" "ovn-${db}ctl" init
    done
    on "$1" ovn-nbctl set NB_Global . "name=az$1" options:ic-route-{adv,learn}=true
    on "$1" ovn-sbctl chassis-add "gw$1" geneve "$net.$1" -- set Chassis "gw$1" other_config:is-interconn=true
    on "$1" ovn-northd --detach
    on "$1" ovn-ic --detach --ic-nb-db="$(remotes 6645)" --ic-sb-db="$(remotes 6646)"
    await on "$1" ovn-nbctl lr-add router -- lrp-add router pods "02:00:00:00:01:$1" "10.$1.0.1/24" \
        -- lrp-add router uplink "02:00:00:00:02:$1" "169.254.100.$1/24" -- lrp-set-gateway-chassis uplink "gw$1" \
        -- lsp-add ts "ts-az$1" -- set Logical_Switch_Port "ts-az$1" type=router addresses=router options:router-port=uplink
    await on "$1" ovn-sbctl lsp-bind cr-uplink "gw$1"
}

# Prints the sums over a node's processes: their number, threads, RSS, PSS, anonymous memory, wake-ups and CPU time.
sample() {
    for pid in $(ip netns pids "$1"); do
        cat "/proc/$pid/smaps_rollup" "/proc/$pid"/task/*/{status,schedstat}
    done | awk '{ count[$1]++; sum[$1] += $2 } /^[0-9]+ [0-9]+ [0-9]+$/ { cpu += $1 / 1e9 }
        END { printf "%d %d %d %d %d %d %f\n", count["Rss:"], count["Pid:"], sum["Rss:"], sum["Pss:"], sum["Pss_Anon:"],
            sum["voluntary_ctxt_switches:"], cpu }'
}

mount -t tmpfs tmpfs /run
ip link add lan up type bridge
trap 'tail "$work/log" >&3' EXIT
exec 3>&2
{
    for host in {1..3} {11..20}; do add_host "$host"; done
    for node in {1..3}; do start_node "$node"; done
    for member in {1..3}:{nb,sb}; do await has_status "${member%:*}" "${member#*:}" 'Status: cluster member'; done
    await on 11 ovn-ic-nbctl --db="$(remotes 6645)" --may-exist ts-add ts
    for zone in {11..20}; do start_zone "$zone"; done
    await on 11 sh -c 'ovn-nbctl lr-route-list router | grep -F 10.20.0.'
} >"$work/log" 2>&1
trap - EXIT

# The zones move to the leader meanwhile.
sleep $seconds
for node in {1..3}; do sample "$node" >"$work/$node/before"; done
sleep $seconds
echo "node leads processes threads RSS/MiB PSS/MiB anonymous/MiB wake-ups/s CPU/%"
for node in {1..3}; do
    samples="$(sample "$node") $(cat "$work/$node/before")"
    leads=$(for db in nb sb; do ! has_status "$node" $db 'Role: leader' || echo $db; done | paste -sd ,)
    echo "$samples" | awk -v node="$node" -v leads="${leads:--}" -v seconds=$seconds '{
        printf "%4d %5s %9d %7d %7.1f %7.1f %13.1f %10.1f %5.2f\n", node, leads, $1, $2, $3 / 1024, $4 / 1024, $5 / 1024,
            ($6 - $13) / seconds, 100 * ($7 - $14) / seconds }'
done
