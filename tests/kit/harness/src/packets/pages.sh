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
        local number=${2##*.}
        sed "s/^NUMBER=.*/NUMBER=$number/; s/^LOCAL_IP=.*/LOCAL_IP=$2/" "$HOME/variables" \
            >"/run/hosts/db$((number - 100))/variables"
        ;;
    *) echo "the world has no ovn-ic-db-node $*" >&2 && false ;;
    esac
}
