# shellcheck shell=bash
# `ovn-ic-db-node` for nodes that are plain processes. A node's settings are its `variables`.

ovn-ic-db-node() {
    case $1 in
    set) remember "${@:2}" ;;
    stop) ! is_running database || stop database ;;
    start)
        ovn-ic-db-node stop
        start_database
        await eval 'ovn-ic-db health >health.txt'
        cat health.txt
        ;;
    copy-to)
        local address number
        for address in "${@:2}"; do
            number=${address##*.}
            sed "s/^NUMBER=.*/NUMBER=$number/; s/^LOCAL_IP=.*/LOCAL_IP=$address/" "$HOME/variables" \
                >"/run/hosts/db$((number - 100))/variables"
        done
        ;;
    *) echo "the world has no ovn-ic-db-node $*" >&2 && false ;;
    esac
}
