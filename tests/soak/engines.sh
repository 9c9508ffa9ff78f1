#!/bin/bash
# Runs a test scenario for engines.rs, which starts this script in new namespaces: engines.sh PROGRAM SCENARIO
# shellcheck source=tests/soak/own-host.sh
. "$(dirname "$0")/own-host.sh"
program=$1 engine=docker
[ "$2" != podman ] || engine=podman

# Imports an image that has only the two commands. Each call gives it another ID.
make_image() {
    install -D "$program" $work/image/usr/bin/ovn-ic-db
    install -D "$repository/packaging/ovn-ic-db-node" $work/image/usr/sbin/ovn-ic-db-node
    ldd "$program" | grep -o '/[^ ]* (' | tr -d '(' | xargs cp -L --parents -t $work/image
    echo x >>$work/image/build
    tar -C $work/image -c . | "$engine" import -c 'LABEL org.opencontainers.image.title=ovn-ic-db' \
        -c 'CMD ["ovn-ic-db","run"]' -c 'ENV PATH=/usr/bin' -c 'ENV OVN_IC_DB_HTTP=127.0.0.1:6649' \
        - ovn-ic-db:latest
    cp $work/image/usr/*bin/* /usr/local/sbin/
}

# Runs the README's commands between the build and the status. The arguments are further options of the container.
quick_start() {
    sed -n '/^    docker build/,/^    docker exec/p' "$repository/README.md" |
        sed "/docker exec/,\$d; /docker build/d; s/docker run/$engine run $*/" | sh -e
}

# Runs the commands of the unit, if it is enabled, after all that a reboot deletes is gone.
reboot() {
    podman stop ovn-ic-db
    rm -rf /run/ovn /run/tls
    ! systemctl --quiet is-enabled ovn-ic-db-container ||
        sed -n 's/^ExecStart=//p' /etc/systemd/system/ovn-ic-db-container.service | sh -e
}

podman_scenario() {
    trap 'podman rm --all --force --time=1' EXIT
    export PODMAN_IGNORE_CGROUPSV1_WARNING=1 SYSTEMD_OFFLINE=1
    mkdir -p /etc/containers /run/systemd/system
    echo '{"default":[{"type":"insecureAcceptAnything"}]}' >/etc/containers/policy.json
    rm -f /usr/bin/docker /usr/local/bin/docker
    make_image

    quick_start --memory=900m -e TS_NUM=2
    eventually ovn-ic-db health
    says ^healthy ovn-ic-db-node start
    says 943718400 podman inspect --format '{{.HostConfig.Memory}}' ovn-ic-db
    says TS_NUM=2 ovn-ic-db-node set
    says ^unchanged ovn-ic-db-node start --if-changed
    systemd-analyze verify /etc/systemd/system/ovn-ic-db-container.service
    reboot
    eventually ovn-ic-db health
    ovn-ic-db-node stop
    reboot
    says exited podman inspect --format '{{.State.Status}}' ovn-ic-db

    # A new host, which has the package podman-docker.
    podman rm ovn-ic-db
    rm -rf /etc/ovn /run/ovn /run/tls /var/log/ovn
    printf '#!/bin/sh\necho "Emulate Docker CLI using podman." >&2\nexec podman "$@"\n' >/usr/bin/docker
    chmod +x /usr/bin/docker
    says ^healthy ovn-ic-db-node start
    says ^healthy ovn-ic-db-node start
}

is_between_restarts() {
    says '^\([6-9]\|[1-9][0-9]\) restarting' docker inspect --format '{{.RestartCount}} {{.State.Status}}' ovn-ic-db
}

docker_scenario() {
    start_docker
    make_image

    quick_start -e TS_NUM=many
    eventually is_between_restarts
    ovn-ic-db-node set TS_NUM=2
    says ^healthy ovn-ic-db-node start

    # The containerd image store removes the old image by itself.
    ovn-ic-db-node stop
    docker image rm --force "$(docker inspect --format '{{.Image}}' ovn-ic-db)"
    make_image
    says 'another image' ovn-ic-db-node start
    ovn-ic-db health

    mkdir -p /run/tls
    openssl req -batch -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout /run/tls/key -out /run/tls/cert 2>/dev/null
    cp /run/tls/cert /run/tls/cacert
    ovn-ic-db-node set ENABLE_SSL=true
    says 'tls/key is lost at a reboot' ovn-ic-db config check
}

# Imports an image whose start-ic-db.sh serves /etc/ovn with ovsdb-server, at the address in ADDRESS.
make_old_image() {
    local tools
    mapfile -t tools < <(type -P sh ovsdb-server ovsdb-tool ovn-ic-nbctl ovn-ic-sbctl)
    install -D -t $work/old/usr/bin "${tools[@]}"
    ldd "${tools[@]}" | grep -o '/[^ ]* (' | tr -d '(' | sort -u | xargs cp -L --parents -t $work/old
    cp /usr/share/ovn/ovn-ic-?b.ovsschema $work/old/
    mkdir $work/old/{tmp,var}
    ln -s ../run $work/old/var/run
    cat >$work/old/start-ic-db.sh <<'END'
cd /etc/ovn
for db in nb sb; do [ -e ovn_ic_${db}_db.db ] || ovsdb-tool create ovn_ic_${db}_db.db /ovn-ic-$db.ovsschema; done
exec ovsdb-server --unixctl=/tmp/ctl --remote=ptcp:${PORT:-6645}:$ADDRESS --remote=ptcp:$((${PORT:-6645} + 1)):$ADDRESS \
    --remote=punix:/run/ovn/ovn_ic_nb_db.sock --remote=punix:/run/ovn/ovn_ic_sb_db.sock ovn_ic_nb_db.db ovn_ic_sb_db.db
END
    tar -C $work/old -c . | docker import -c 'ENV PATH=/usr/bin' - old:latest
}

# Takes a name, the host's directory, and further options.
run_old() {
    docker run --detach --name="$1" --restart=always --network=host -v "$2:/etc/ovn" --tmpfs=/run/ovn \
        -e ADDRESS=0.0.0.0 "${@:3}" old:latest sh /start-ic-db.sh
}

nbctl() {
    ovn-ic-nbctl --timeout=10 --db=tcp:127.0.0.1:6645 "$@"
}

has_policy() {
    says "^$2\$" docker inspect --format '{{.HostConfig.RestartPolicy.Name}}' "$1"
}

clear_host() {
    docker ps --all --quiet --filter name=ic | xargs docker rm --force
    rm -rf /etc/ovn
}

old_containers_scenario() {
    start_docker
    make_image
    make_old_image
    run_old lab /var/lib/lab -e PORT=7645

    # The old server has another directory, so a rollback must not start it.
    run_old ic /var/lib/site
    eventually nbctl ts-add first
    says "container ic does not use the host's /etc/ovn" sh -c '! ovn-ic-db-node start'
    docker stop ic
    mkdir -p /etc/ovn
    cp -p /var/lib/site/ovn_ic_?b_db.db /etc/ovn/
    ovn-ic-db-node set OVN_IC_DB_LISTEN=0.0.0.0
    ovn-ic-db-node start
    nbctl list Transit_Switch first
    has_policy ic no
    says 'create it again' sh -c '! ovn-ic-db-node roll-back'
    clear_host

    # It has our directory.
    run_old ic /etc/ovn
    eventually nbctl ts-add first
    says 'docker rename ic ovn-ic-db' sh -c '! ovn-ic-db-node start'
    docker stop ic
    ovn-ic-db-node set OVN_IC_DB_LISTEN=0.0.0.0
    ovn-ic-db-node start
    has_policy ic no
    nbctl ts-add second
    ovn-ic-db-node roll-back
    has_policy ic always
    nbctl list Transit_Switch first second
    clear_host

    # It has the distribution's directory, and only `stop` sees its addresses.
    run_old ovn-ic-db /var/lib/ovn -e ADDRESS=127.0.0.1
    eventually nbctl ts-add first
    ovn-ic-db-node stop
    ovn-ic-db-node start
    says OVN_IC_DB_LISTEN=127.0.0.1 ovn-ic-db-node set
    nbctl ts-add second
    ovn-ic-db-node roll-back
    nbctl list Transit_Switch first second
    has_policy ovn-ic-db always

    has_policy lab always
    says '^0 running' docker inspect --format '{{.RestartCount}} {{.State.Status}}' lab
}

"$2_scenario"
