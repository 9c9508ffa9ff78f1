# The commands that the manual's procedures use, for nodes that are plain processes. A node's settings are its `variables`.

docker() {
    case "$1 $2" in
    "exec ovn-ic-db") "${@:3}" ;;
    "stop ovn-ic-db") stop database ;;
    "rm ovn-ic-db") not is_running database ;;
    *) echo "the world has no docker $*" >&2 && false ;;
    esac
}

start-ovn-ic-db() {
    ! is_running database || stop database
    start_database
    await ovn-ic-db health
    ovn-ic-db health
}

# copy-ovn-ic-db-settings ADDRESS
copy-ovn-ic-db-settings() {
    local number=${1##*.}
    sed "s/^NUMBER=.*/NUMBER=$number/; s/^LOCAL_IP=.*/LOCAL_IP=$1/" "$HOME/variables" \
        >"/run/hosts/db$((number - 100))/variables"
}
