#!/bin/bash
# Functions for later_rows.rs. Node N of NODES has the directory nN, the network netN, and the addresses A (192.0.2.N),
# B (198.51.100.N) and fd00::N.
export OVS_SYSLOG_METHOD=null
declare -A PORTS=([nb]=6645 [sb]=6646) NAMES=([nb]=OVN_IC_Northbound [sb]=OVN_IC_Southbound)

create_nodes() {
    local n
    "$PROGRAM" pki keys
    ip link add lan up type bridge
    for n in $NODES; do
        mkdir "n$n"
        touch "net$n"
        unshare --net="net$n" true
        ip link add "v$n" master lan up type veth peer name eth0 netns "$PWD/net$n"
        printf '%s\n' 'link set lo up' 'link set eth0 up' "address add 192.0.2.$n/24 dev eth0" \
            "address add 198.51.100.$n/24 dev eth0" "address add fd00::$n/64 dev eth0 nodad" | on "$n" ip -batch -
    done
}

# Runs a command on a node, where it finds that node's sockets.
on() {
    local directory=$PWD/n$1
    nsenter --net="net$1" env OV{N,S}_{DB,RUN,LOG,SYSCONF}DIR="$directory" "${@:2}"
}

# Runs ovn-ic-db on a node, with its settings.
ic() {
    nsenter --net="net$1" env OVN_IC_DB_CONFIG="$PWD/n$1/settings" "$PROGRAM" "${@:2}"
}

helper() {
    nsenter --net="net$1" "$PROGRAM" node-helper "n$1/settings" "${@:2}"
}

ctl() {
    on "$1" "ovn-ic-$2ctl" --timeout=120 --no-leader-only "${@:3}"
}

# Prints the targets of a database. OTHER is a second port, and a row with A or B stands for one for each node.
targets() {
    local row n rows
    read -ra rows <<<"${2//PORT/${PORTS[$1]}}"
    for row in "${rows[@]//OTHER/$((PORTS[$1] + 1000))}"; do
        for n in $NODES; do
            row=${row/%:A/:192.0.2.@}
            row=${row/%:B/:198.51.100.@}
            echo "${row/@/$n}"
        done
    done | sort -u
}

# Waits until all nodes have these rows. The last request follows the turn of ovsdb-server's loop that has applied them.
wait_for_rows() {
    local n db
    for n in $NODES; do
        for db in nb sb; do
            until [ "$(ctl "$n" $db get-connection 2>/dev/null | sort)" = "$(targets $db "$1")" ] &&
                ovsdb-client --timeout=120 wait "unix:$PWD/n$n/ovn_ic_${db}_db.sock" "${NAMES[$db]}" connected 2>/dev/null; do
                [ $SECONDS -lt 300 ] || return 1
                sleep 0.2
            done
        done
    done
}

set_rows() {
    local db all
    for db in nb sb; do
        mapfile -t all < <(targets $db "$1")
        if [ -n "$1" ]; then ctl 1 $db set-connection "${all[@]}"; else ctl 1 $db del-connection; fi
    done
    wait_for_rows "$1"
}

set_ssl() {
    local db
    for db in nb sb; do ctl 1 $db set-ssl "$PWD"/keys/{key,cert,cacert}; done
}

# Takes the options of ovn-ctl and the rows. Leaves the stopped hosts in the directory old.
create_old_hosts() {
    local n db own options
    for n in $NODES; do
        options=--no-monitor
        for db in nb sb; do
            own=${1//DB/$db}
            options+=" ${own//@/$PWD/keys/}"
            [ "$NODES" = 1 ] || options+=" --db-ic-$db-cluster-local-addr=192.0.2.$n"
            [ "$n" = 1 ] || options+=" --db-ic-$db-cluster-remote-addr=192.0.2.1"
        done
        echo "OVN_CTL_OPTS=\"$options\"" >"n$n/options"
        read -ra options <<<"$options"
        on "$n" /usr/share/ovn/scripts/ovn-ctl start_ic_ovsdb "${options[@]}" &>"n$n/old.log"
    done
    wait_for_rows ''
    set_rows "$2"
    for n in $NODES; do
        for db in nb sb; do cat "/proc/$(<"n$n/ovn_ic_${db}_db.pid")/cmdline" >"n$n/$db.command"; done
    done
    stop
    mkdir old
    cp -a n? old
}

restore_old_hosts() {
    rm -r n?
    cp -a old/n? .
}

# Repeats the commands of ovn-ctl, which would itself wait for a quorum.
start_old() {
    local n db command
    for n in $NODES; do
        for db in nb sb; do
            mapfile -d '' command <"n$n/$db.command"
            on "$n" "${command[@]}" &>>"n$n/old.log"
        done
    done
}

new_settings() {
    printf '%s\n' OVN_{DB,RUN,LOG}DIR="$PWD/n$1" "${@:2}" >"n$1/settings"
}

take_over() {
    local n
    for n in $NODES; do
        new_settings "$n"
        helper "$n" migrate <"n$n/options"
    done
}

# Keeps the schemas. A conversion would disconnect a command that happens to be connecting, as it does in ovsdb-server.
start_new() {
    local n
    for n in $NODES; do OVN_IC_DB_SCHEMA_UPGRADE=false ic "$n" run &>>"n$n/new.log" & done
}

# Stops the servers of either program.
stop() {
    local n pid pids=()
    for n in $NODES; do mapfile -t -O ${#pids[@]} pids < <(sort -u "n$n"/*.pid); done
    kill "${pids[@]}"
    for pid in "${pids[@]}"; do
        # The first process of this namespace does not reap orphans.
        while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.05; done
    done
}

# Returns whether a client without TLS can read a database at an address and port, within WAIT seconds.
reads_plain() (
    exec 3<>"/dev/tcp/$2/$3" || exit
    printf '{"id":0,"method":"transact","params":["%s",{"op":"select","table":"Connection","where":[]}]}' "$1" >&3
    read -r -t "${WAIT:-120}" -d ']' reply <&3 && [[ $reply == *'"rows"'* ]]
) 2>/dev/null

reads_tls() {
    (exec 3<>"/dev/tcp/$2/$3") 2>/dev/null || return
    ovsdb-client --timeout=120 --no-leader-only -p keys/key -c keys/cert -C keys/cacert transact "ssl:[$2]:$3" \
        "[\"$1\"]" &>/dev/null
}

# Prints where a database admits clients, as in `plain PORT lo A; tls OTHER B`. It must run on the node.
print_own_clients() {
    local protocol port address found line=
    local -A ports=([PORT]=$3 [OTHER]=$(($3 + 1000))) addresses=([lo]=127.0.0.1 [A]=192.0.2.$1 [B]=198.51.100.$1 [v6]=fd00::$1)
    for protocol in plain tls; do
        for port in PORT OTHER; do
            found=
            for address in lo A B v6; do
                ! "reads_$protocol" "$2" "${addresses[$address]}" "${ports[$port]}" || found+=" $address"
            done
            [ -z "$found" ] || line+="; $protocol $port$found"
        done
    done
    echo "${line#; }"
}
export -f reads_plain reads_tls print_own_clients

# Prints that line for each node and database.
print_clients() {
    local n db
    for n in $NODES; do
        for db in nb sb; do on "$n" bash -c "print_own_clients $n ${NAMES[$db]} ${PORTS[$db]}"; done
    done
}
