# shellcheck shell=bash
# Two zones with a real ovn-ic each, which run beside the guest and use its databases.

export OVN_IC_NB_DB=tcp:$GUEST:6645 OVN_IC_SB_DB=tcp:$GUEST:6646
export OVS_RUNDIR=$SOCKETS OVN_RUNDIR=$SOCKETS OVS_SYSLOG_METHOD=null OVS_CTL_TIMEOUT=60
ovn_ic=() switches=() probes=0

# Runs ovn-nbctl in a zone: ZONE ARGUMENT...
nbctl() {
    ovn-nbctl --db="unix:$SOCKETS/az$1" "${@:2}"
}

start_ovn_ic() {
    ovn-ic --ovn{nb,sb}-db="unix:$SOCKETS/az$1" 2>>"$WORK/az$1.log" &
    ovn_ic[$1]=$!
}

start_zones() {
    local zone side
    for zone in 1 2; do
        for side in nb sb; do ovsdb-tool create "$WORK/az$zone-$side.db" /usr/share/ovn/ovn-$side.ovsschema; done
        ovsdb-server "$WORK/az$zone"-{nb,sb}.db --remote="punix:$SOCKETS/az$zone" 2>>"$WORK/az$zone.log" &
        eventually ovn-sbctl --db="unix:$SOCKETS/az$zone" init
        nbctl $zone set NB_Global . name=az$zone -- lr-add router
        ovn-northd --ovn{nb,sb}-db="unix:$SOCKETS/az$zone" 2>>"$WORK/az$zone.log" &
        start_ovn_ic $zone
    done
}

# Adds a transit switch. Once a zone has it, that zone has also acted on the rest of the server's present data.
publish_switch() {
    eventually ovn-ic-nbctl --may-exist ts-add "$1"
    eventually nbctl 1 lsp-list "$1"
    eventually nbctl 2 lsp-list "$1"
}

# Connects both zones to a new transit switch, which all earlier copies of the databases lack.
add_switch() {
    local zone number=$((${#switches[@]} + 10))
    local switch=switch$number
    publish_switch $switch
    for zone in 1 2; do
        local port=$switch-az$zone
        nbctl $zone lrp-add router to-$port 02:00:00:00:$number:0$zone 169.254.$number.$zone/24 \
            -- lsp-add $switch $port -- lsp-set-type $port router -- lsp-set-addresses $port router \
            -- lsp-set-options $port router-port=to-$port
    done
    switches+=("$switch")
}

# A zone deletes its port with a switch that the server lacks, and nothing brings that port back.
check_ports() {
    local switch zone
    publish_switch probe$((++probes))
    for switch in "${switches[@]}"; do
        for zone in 1 2; do
            nbctl $zone lsp-get-type "$switch-az$zone" >/dev/null || fail "az$zone has lost its port on $switch"
        done
        eventually nbctl 1 lsp-get-type "$switch-az2"
        eventually nbctl 2 lsp-get-type "$switch-az1"
    done
}

# Ends each step: checks that this program serves and that the zones keep their ports, and adds a switch for later steps.
expect_server() {
    local zone listeners
    add_switch
    check_ports
    for zone in 1 2; do
        kill "${ovn_ic[zone]}"
        wait "${ovn_ic[zone]}" || true
        start_ovn_ic $zone
    done
    check_ports
    listeners=$(guest ss -Hltnp sport = 6645 or sport = 6646)
    [ "$(grep -o '"[^"]*"' <<<"$listeners" | sort -u)" = "\"$1\"" ] || fail "$1 should serve: $listeners"
    say "ok: $1 serves, and the zones have their ports up to ${switches[-1]}"
}
