#!/bin/bash
# Runs a test scenario for engines.rs, which starts this script in new namespaces: engines.sh PROGRAM docker|podman
# shellcheck source=tests/soak/own-host.sh
. "$(dirname "$0")/own-host.sh"
program=$1 engine=$2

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

"${engine}_scenario"
