#!/bin/bash
# Functions for takeover.rs. They run in the directory of one set-up, with a network and process IDs of their own.
export OVS_SYSLOG_METHOD=null

# Prints a text once for each database, with the values of DB and PORT. A word after `nb/` or `sb/` is only for that one.
expand() {
    local db port
    for db in ${2:-nb sb}; do
        if [ "$db" = nb ]; then port=6645; else port=6646; fi
        sed -E "s,\b$db/,,g; s,\b[ns]b/\S*,,g; s,DB,$db,g; s,PORT,$port,g; s,@,$PWD/,g" <<<"$1"
    done | xargs
}

# Takes the options of ovn-ctl, the targets, and the CA of the row SSL. The rows exist before the servers start.
start_old() {
    local db target ca rows links ssl options
    for ca in a b; do "$PROGRAM" pki $ca; done
    for db in nb sb; do
        rows='' links='' ssl=''
        for target in $(expand "$2" $db); do
            rows+='{"op":"insert","table":"Connection","uuid-name":"c'${#links}'","row":{"target":"'$target'"}},'
            links+=',["named-uuid","c'${#links}'"]'
        done
        for ca in $(expand "$3" $db); do
            rows+='{"op":"insert","table":"SSL","uuid-name":"s","row":{"private_key":"'$PWD'/a/key",'
            rows+='"certificate":"'$PWD'/a/cert","ca_cert":"'$PWD/$ca'/cacert"}},'
            ssl='["named-uuid","s"]'
        done
        rows+='{"op":"insert","table":"IC_'${db^^}'_Global",'
        rows+='"row":{"connections":["set",['${links#,}']],"ssl":["set",['$ssl']]}}'
        ovsdb-tool create ovn_ic_${db}_db.db /usr/share/ovn/ovn-ic-$db.ovsschema
        ovsdb-tool transact ovn_ic_${db}_db.db "[\"$(ovsdb-tool db-name ovn_ic_${db}_db.db)\",$rows]"
    done
    options=$(expand "${1%%-- *}")
    [[ $1 != *'-- '* ]] || options+=" -- $(expand "${1#*-- }" nb)"
    echo "OVN_CTL_OPTS=\"$options\"" >options
    printf '%s\n' OVN_{DB,RUN,LOG}DIR="$PWD" >settings
    # shellcheck disable=SC2086
    env OV{N,S}_{DB,RUN,LOG,SYSCONF}DIR="$PWD" /usr/share/ovn/scripts/ovn-ctl start_ic_ovsdb $options &>old.log
}

set_targets() {
    local db targets
    for db in nb sb; do
        read -ra targets < <(expand "$1" $db)
        ovn-ic-${db}ctl --timeout=120 --db="unix:$PWD/ovn_ic_${db}_db.sock" set-connection "${targets[@]}"
    done
}

stop_old() {
    local db pid
    for db in nb sb; do
        pid=$(<ovn_ic_${db}_db.pid)
        ovs-appctl -t "$PWD/ovn_ic_${db}_db.ctl" exit
        timeout 120 tail --pid="$pid" --sleep-interval=0.05 --follow /dev/null
    done
}

# Prints a line for each client that can write, by database, address and CA.
print_writers() {
    local database name table port address ca remote
    for database in Northbound:NB:6645 Southbound:SB:6646; do
        IFS=: read -r name table port <<<$database
        for address in 127.0.0.1 192.0.2.1 192.0.2.2 ${IPV6_ADDRESS:+"$IPV6_ADDRESS"}; do
            for ca in plaintext a b; do
                remote=(-p "$ca/key" -c "$ca/cert" -C a/cacert "ssl:$address:$port")
                [ $ca != plaintext ] || remote=("tcp:$address:$port")
                ovsdb-client --timeout=120 transact "${remote[@]}" '["OVN_IC_'"$name"'",{"op":"update","where":[],
                    "table":"IC_'"$table"'_Global","row":{"external_ids":["map",[["by","'$ca'"]]]}}]' 2>/dev/null |
                    sed -n "s/.*\"count\":1.*/$table $address $ca/p"
            done
        done
    done
}

# Takes over from a container of Kube-OVN. The argument says whether it runs.
migrate_container() {
    ovn-ic-db-node options local <<END
{"Id": "1", "Path": "bash", "Args": ["start-ic-db.sh"], "State": {"Running": $1}, "HostConfig": {"NetworkMode": "host"}}
END
}

# Runs a command that cannot connect to this host, as behind a firewall.
without_loopback() {
    local status=0
    ip link set lo down
    "$@" || status=$?
    ip link set lo up
    return $status
}

# Takes over from the units below a directory, as a package has them.
migrate_units() {
    local units=root/usr/lib/systemd/system
    mkdir -p $units root/etc/default
    cp "$1"/ovn-{ic-db,ovsdb-server-ic-nb,ovsdb-server-ic-sb}.service $units
    cp options root/etc/default/ovn-ic
    sh -c "$(ovn-ic-db-node old-settings)" sh "$PWD/root" | ovn-ic-db-node migrate
}

# The node script passes these verbs to the helper.
ovn-ic-db-node() {
    "$PROGRAM" node-helper settings "$@"
}
