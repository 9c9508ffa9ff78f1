# shellcheck shell=bash disable=SC2155 # The controller checks the exit statuses that matter.
# A model of Kube-OVN's ovn-ic-controller, and of the `kubectl` commands in remedies and in the manual. It follows the
# behaviour of the release lines `1.14`, `1.16` (from v1.15.24 on) and `1.17`, as far as remedies depend on it, for
# IPv4. The first two run OVN's tools, and `1.17` has the sessions of libovsdb.py.
#
# The file `configmap` of a zone's host stands for ovn-ic-config, and `private` lists the subnets that have
# disableInterConnection. The zone's subnets are the networks of its router's ports to-POD.

# start_kube_ovn LINE: hands a zone to a controller.
start_kube_ovn() {
    remember KUBE_OVN="$1"
    echo 100.64.0.0/16 >private
    configure enable-ic=true az-name="$(ovn-nbctl get NB_Global . name | xargs)" gw-nodes="$HOST-gw" auto-route=true \
        ic-db-host="$(tr , '\n' <<<"$NB_REMOTES" | cut -d: -f2 | paste -sd,)"
    # The ovn-ic of OVN 25.03.0 may have crashed, if its zone has a twin.
    stop ovn-ic || not is_running ovn-ic
    start_pod
    await test -e settled
}

# configure KEY=VALUE...: changes the ConfigMap.
configure() {
    local pair
    touch configmap
    for pair; do
        { sed "/^${pair%%=*}=/d" configmap; echo "$pair"; } | sort >configmap~
        mv configmap~ configmap
    done
}

# Waits until a controller that runs has made a whole round with the present ConfigMap.
await_round() {
    for _ in 1 2; do
        rm -f round
        ! is_running controller || await test -e round
    done
}

# Holds the controller between two rounds. A signal would stop it in the middle of one, whose programs would run on.
hold_controller() {
    rm -f held
    touch hold
    await test -e held
}

release_controller() {
    rm hold
}

start_pod() {
    setsid bash -c controller </dev/null >>controller.log 2>&1 &
    echo $! >controller.pid
}

stop_pod() {
    is_running controller || return 0
    kill -KILL -- "-$(<controller.pid)"
    rm -f controller.pid settled
    # Its ovn-ic has left the process group, and may not have written its ID yet.
    pkill -f -- "--pidfile=$HOME/ovn-ic.pid" || true
    await not pgrep -f -- "--pidfile=$HOME/ovn-ic.pid"
}

# `edit cm` sets what the comment of the line $TYPED says: `KEY: "VALUE"`, or a KEY whose value is in $EDITED.
kubectl() {
    local comment=${TYPED-}
    comment=${comment##*# }
    case $* in
    # Before v1.17, the plugin has only the forms without `exec`.
    "ko "*) echo "no command of the plugin works with all releases: kubectl $*" >&2 && false ;;
    *" exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only "*) "${@:8}" ;;
    *" get pod -l app in (ovs,ovs-dpdk) --field-selector spec.nodeName="*" -o name") echo "pod/ovs-ovn-${8#*=}" ;;
    *" exec pod/ovs-ovn-"*" -c openvswitch -- ovs-"*) on "${4#pod/ovs-ovn-}" "${@:8}" ;;
    *" scale deploy/ovn-ic-controller --replicas=0") stop_pod ;;
    *" scale deploy/ovn-ic-controller --replicas=1") start_pod ;;
    *" wait --for=delete pod -l app=ovn-ic-controller") not is_running controller ;;
    *" rollout restart deploy/ovn-ic-controller") stop_pod && start_pod ;;
    *" logs --tail=20 deploy/ovn-ic-controller") tail -20 controller.log ;;
    *" exec deploy/ovn-ic-controller -- "*) "${@:6}" ;;
    *" exec -i deploy/ovn-central -c ovn-central -- "*) TMPDIR=$HOME "${@:9}" ;;
    *" edit cm ovn-ic-config")
        [[ $comment == *:* ]] || comment+=": $EDITED"
        configure "${comment%%:*}=$(xargs <<<"${comment#*:}")"
        await_round
        ;;
    *" create cm ovn-ic-config --from-literal="*)
        [ ! -s configmap ] || { echo 'configmaps "ovn-ic-config" already exists' >&2 && return 1; }
        printf '%s\n' "${@:6}" | sed 's/^--from-literal=//' | sort >configmap~ && mv configmap~ configmap
        ;;
    *" delete cm ovn-ic-config") : >configmap ;;
    "apply -f "*) sed -En 's/^  ([a-z-]+): "(.*)"$/\1=\2/p' "$3" | sort >configmap~ && mv configmap~ configmap ;;
    "exec test -- "*) on "pod$NUMBER" "${@:4}" ;;
    "get subnet") own_subnets ;;
    *) echo "the world has no kubectl $*" >&2 && false ;;
    esac
}

### The servers

# add_kube_ovn_switch NAME SUBNET: at a node.
add_kube_ovn_switch() {
    ovn-ic-nbctl --no-leader-only --may-exist ts-add "$1" \
        -- set Transit_Switch "$1" external_ids:subnet="$2" external_ids:vendor=kube-ovn
}

# Adds the switches of TS_NUM, as Kube-OVN does beside ovsdb-server. Fails until this node serves both databases.
check_switches() {
    local index
    for ((index = 0; index < TS_NUM; index++)); do
        add_kube_ovn_switch "ts${index#0}" "169.254.$((100 + index)).0/24" || return
    done
    icsb show
}

### The sessions of v1.17

libovsdb() {
    python3 /run/world/libovsdb.py "$@"
}

# open_session nb|sb CONFIGMAP: keeps the session, unless the ConfigMap has other addresses.
open_session() {
    local hosts=$(setting ic-db-host "$2")
    [ "$hosts" != "${session_hosts[$1]-}" ] || return 0
    close_session "$1"
    python3 /run/world/libovsdb.py follow "$1" "$hosts" &
    session_pids[$1]=$! session_hosts[$1]=$hosts
}

# close_session nb|sb
close_session() {
    if [ "${session_pids[$1]-}" ]; then
        kill "${session_pids[$1]}"
        wait "${session_pids[$1]}"
    fi
    session_pids[$1]='' session_hosts[$1]=''
    [ "$1" != nb ] || rm -f switches
}

# Prints the lines of Kube-OVN's switches. While the monitor is unanswered, the controller waits here, and does nothing.
monitored_switches() {
    local all
    until all=$(cat switches 2>/dev/null); do sleep 0.2; done
    grep -w vendor=kube-ovn <<<"$all" | sort
    return 0
}

# is_stable NAMES: fails for an empty list, and for a new one until its third reading in a row.
is_stable() {
    [ "$1" = "$last_reading" ] || readings=0
    last_reading=$1
    [[ $1 && ($1 == "$known" || $((++readings)) -ge 3) ]]
}

### The controller

# setting KEY CONFIGMAP
setting() {
    local line
    while read -r line; do
        [[ $line != "$1"=* ]] || echo "${line#*=}"
    done <<<"$2"
}

# at_database nb|sb CONFIGMAP ARGUMENTS...
at_database() {
    "ovn-ic-$1ctl" --timeout=20 --db="$(remotes "$1" "$2")" "${@:3}"
}

# remotes nb|sb CONFIGMAP
remotes() {
    local port=6645
    [ "$1" = nb ] || port=6646
    setting ic-db-host "$2" | sed -E "s/[^,]+/tcp:&:$port/g"
}

# transit_switches CONFIGMAP: in the order in which the tool lists them, which v1.17 does not depend on.
transit_switches() {
    local marked=
    if [ "$KUBE_OVN" = 1.17 ]; then
        monitored_switches | cut -d' ' -f1 | xargs
        return
    fi
    [ "$KUBE_OVN" = 1.14 ] || marked=external_ids:vendor=kube-ovn
    at_database nb "$1" --bare --columns=name find Transit_Switch $marked | xargs
    return "${PIPESTATUS[0]}"
}

# switch_subnet CONFIGMAP NAME
switch_subnet() {
    if [ "$KUBE_OVN" = 1.17 ]; then
        monitored_switches | grep -oP "^$2 (.* )?subnet=\K\S+"
    else
        at_database nb "$1" get Transit_Switch "$2" external_ids:subnet | tr -d '"'
    fi
}

# network ADDRESS/LENGTH [LENGTH]: prints the network of an address.
network() {
    local a b c d length bits
    IFS=./ read -r a b c d length <<<"$1"
    length=${2:-$length}
    bits=$(((a << 24 | b << 16 | c << 8 | d) >> (32 - length) << (32 - length)))
    echo "$((bits >> 24)).$((bits >> 16 & 255)).$((bits >> 8 & 255)).$((bits & 255))/$length"
}

# overlap PREFIX PREFIX
overlap() {
    [[ $1$2 != *:* && ${1%%.*} == "${2%%.*}" ]] || return 1
    local shorter=$((${1#*/} < ${2#*/} ? ${1#*/} : ${2#*/}))
    [ "$(network "$1" "$shorter")" = "$(network "$2" "$shorter")" ]
}

own_subnets() {
    local address
    for address in $(ovn-nbctl -f csv -d bare --columns=name,networks list Logical_Router_Port | sed -n 's/^to-.*,//p'); do
        [[ $address == *:* ]] || network "$address"
    done
}

# After 1.14, it denies both sides of an overlap, and keeps each entry that overlaps an own subnet.
write_options() {
    local denied=$(<private) entries learned own other
    if [ "$(setting auto-route "$1")" != true ]; then
        ovn-nbctl remove NB_Global . options ic-route-{adv,learn,blacklist}
        return
    fi
    if [ "$KUBE_OVN" != 1.14 ]; then
        entries=$(ovn-nbctl --if-exists get NB_Global . options:ic-route-blacklist | tr '",' '  ')
        learned=$(ovn-nbctl --bare --columns=ip_prefix find Logical_Router_Static_Route 'external_ids:ic-learned-route!=""')
        for own in $(own_subnets); do
            for other in $entries; do ! overlap "$own" "$other" || denied+=" $other"; done
            for other in $learned; do ! overlap "$own" "$other" || denied+=" $own $other"; done
        done
    fi
    ovn-nbctl set NB_Global . options:ic-route-{adv,learn}=true \
        "options:ic-route-blacklist=\"$(sort -u <<<"${denied// /$'\n'}" | paste -sd,)\""
}

# mark_gateway true|false
mark_gateway() {
    ovs-vsctl set Open_vSwitch . "external_ids:ovn-is-interconn=$1"
}

# establish CONFIGMAP: makes what is missing, and sets `known` to the switches.
establish() {
    local zone=$(setting az-name "$1") chassis names switch subnet
    if [ "$KUBE_OVN" = 1.17 ]; then
        open_session nb "$1"
        await test -e switches
    fi
    ovn-nbctl set NB_Global . name="$zone"
    is_running ovn-ic || OVN_IC_NB_DB=$(remotes nb "$1") OVN_IC_SB_DB=$(remotes sb "$1") start_ic
    names=$(transit_switches "$1") || return
    chassis=$(ovn-sbctl --bare --columns=name find Chassis hostname="$(setting gw-nodes "$1")")
    if [ -z "$chassis" ]; then
        [ "$KUBE_OVN" = 1.14 ] || mark_gateway false
        echo "no node has the name in gw-nodes" && return 1
    fi
    for switch in $names; do
        mark_gateway true
        [ -z "$(ovn-nbctl --if-exists get Logical_Switch_Port "$switch-$zone" name)" ] || continue
        subnet=$(switch_subnet "$1" "$switch") || return
        subnet=${subnet%%,*}
        # The real one draws the address, so that zones may collide.
        attach "$switch" "$switch-$zone" "$zone-$switch" "${subnet%.*}.$((100 + NUMBER))/${subnet#*/}" || return
        ovn-nbctl lrp-set-gateway-chassis "$zone-$switch" "$chassis" 100
    done
    known=$names
}

# dismantle CONFIGMAP: removes the zone's ports, and its rows through the addresses of that ConfigMap.
dismantle() {
    local zone=$(setting az-name "$1") name row table
    echo "removing the zone"
    mark_gateway false
    ! is_running ovn-ic || stop ovn-ic
    for name in $(ovn-nbctl --bare --columns=name list Logical_Router_Port | sed -n "s/^$zone-//p"); do
        ovn-nbctl lrp-del "$zone-$name" -- --if-exists ls-del "$name"
    done
    for row in $(ovn-nbctl --bare --columns=_uuid find Logical_Router_Static_Route 'external_ids:ic-learned-route!=""'); do
        ovn-nbctl remove Logical_Router router static_routes "$row"
    done
    if [ "$KUBE_OVN" = 1.17 ]; then
        open_session sb "$1"
        libovsdb remove "$zone" "$(setting ic-db-host "$1")"
        return
    fi
    zone=$(at_database sb "$1" --bare --columns=_uuid find Availability_Zone name="$zone") || return
    [ -n "$zone" ] || return 0
    for table in Route Port_Binding Gateway; do
        for row in $(at_database sb "$1" --bare --columns=_uuid find "$table" availability_zone="$zone"); do
            at_database sb "$1" destroy "$table" "$row"
        done
    done
    at_database sb "$1" destroy Availability_Zone "$zone"
}

# One round. `applied` is the last ConfigMap that has worked, so a return to it is no change.
reconcile() {
    local wanted=$(<configmap) names
    if [ "$(setting enable-ic "$wanted")" != true ]; then
        [ -z "$applied" ] || { dismantle "$applied" && applied= && close_session nb && close_session sb; }
        return
    fi
    write_options "$wanted"
    if [[ $KUBE_OVN == 1.17 && (-z $applied || $wanted == "$applied") ]]; then
        open_session nb "$wanted"
        is_stable "$(transit_switches "$wanted")" || return
    fi
    if [ "$wanted" = "$applied" ]; then
        names=$(transit_switches "$wanted") || return
        [ "$names" != "$known" ] || return 0
        dismantle "$applied" || return
    elif [ -n "$applied" ]; then
        [[ $KUBE_OVN != 1.14 && $(grep -v ^gw-nodes <<<"$wanted") == "$(grep -v ^gw-nodes <<<"$applied")" ]] ||
            dismantle "$applied" || return
    fi
    establish "$wanted" && applied=$wanted && touch settled
}

# Succeeds if the last round is over, and no file that it depends on has changed since it began.
is_up_to_date() {
    local file
    for file in configmap private switches ovnnb_db.db ../db*/ovn_ic_nb_db.db; do
        [[ -e round && round-began -nt $file ]] || return
    done
}

# A round starts some twenty programs, so without a change or a failure there is only one in five seconds.
controller() {
    local applied='' known='' last_reading='' readings=0 pauses
    local -A session_pids=() session_hosts=()
    while true; do
        while [ -e hold ]; do : >held && sleep 0.5; done
        echo >round-began
        reconcile && pauses=9 || pauses=1
        : >round
        sleep 0.5
        while ((pauses--)) && is_up_to_date; do sleep 0.5; done
    done
}
