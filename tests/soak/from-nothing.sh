#!/bin/sh
# Builds a new clone of the last commit as a newcomer would, and checks that the result serves: tests/soak/from-nothing.sh PART...
#
#   docker  `docker build` of both images, and `docker-compose up`; leaves ovn-ic-db-from-nothing:latest and :latest-minimal
#   path    `cargo install --locked --path`
#   git     `cargo install --locked --git`, with a local address
#
#   BASE, BUILD_BASE  the bases of the Dockerfile [those of tests/kit/setup/make-plain-bases.sh]
#   INSTALL_FLAGS     further flags of `cargo install`, such as --debug
set -eu
repository=$(cd "$(dirname "$0")/../.." && pwd)
commit=$(git -C "$repository" rev-parse HEAD)
work=$(mktemp -d)
image=ovn-ic-db-from-nothing
project=$image-$$
server=

compose() {
    (cd "$work/clone" && IMAGE=$project SUBNET=10.215.$(($$ % 250)) docker-compose --project-name "$project" "$@")
}

clean_up() {
    [ -z "$server" ] || kill "$server" || :
    if [ -e "$work/containers" ]; then
        # The other parts remove the clone, and with it the Compose file.
        { clone && compose down --volumes; } || :
        docker rm --force --volumes "$project-full" "$project-minimal" >/dev/null 2>&1 || :
        docker image rm "$project" >/dev/null 2>&1 || :
    fi
    rm -rf "$work"
}
trap clean_up EXIT
trap 'exit 1' INT TERM

fail() {
    echo "FAILED: $1" >&2
    exit 1
}

clone() {
    rm -rf "$work/clone"
    git clone --quiet "$repository" "$work/clone"
}

# Waits until a server is healthy, and checks its version. The arguments are the command that runs its program.
check_serves() {
    deadline=$(($(date +%s) + 120))
    until "$@" health >"$work/health" 2>&1; do
        [ "$(date +%s)" -lt $deadline ] || fail "$* health: $(cat "$work/health")"
        sleep 1
    done
    version=$("$@" --version)
    case $version in
    *" ($(echo "$commit" | cut -c 1-12))"*) echo "ok: $* serves, $version" ;;
    *) fail "$version does not name the commit $commit" ;;
    esac
}

build_images() {
    command -v docker-compose >/dev/null || fail "docker-compose is missing: apt-get install docker-compose"
    if [ -z "${BASE:-}" ] || [ -z "${BUILD_BASE:-}" ]; then
        bases=$("$repository/tests/kit/setup/make-plain-bases.sh")
        BASE=${BASE:-${bases% *}}
        BUILD_BASE=${BUILD_BASE:-${bases#* }}
    fi
    export BASE BUILD_BASE
    clone
    docker build --build-arg BASE --build-arg BUILD_BASE --tag $image:latest "$work/clone"
    docker build --build-arg BASE --build-arg BUILD_BASE --tag $image:latest-minimal --target minimal "$work/clone"
    touch "$work/containers"
    docker run --detach --name "$project-full" --network=none $image:latest bash start-ic-db.sh
    docker run --detach --name "$project-minimal" --network=none $image:latest-minimal
    for container in "$project-full" "$project-minimal"; do
        check_serves docker exec "$container" ovn-ic-db
        docker cp "$container:/usr/share/doc/ovn-ic-db/NOTICES" "$work/"
        grep -q '^openraft ' "$work/NOTICES" || fail "$container lacks the notices of the crates"
    done
    docker exec "$project-full" apt-get check
    docker exec "$project-full" ovn-ic-nbctl ts-add added
    # No image has this project's name yet, so Compose builds one, from Docker's cache.
    compose up --detach
    for node in node1 node2 node3; do
        check_serves docker exec "$(compose ps --quiet $node)" ovn-ic-db
    done
}

# Installs the program, removes its sources, and runs it from another directory.
install_program() {
    clone
    root=$work/$1
    mkdir "$root"
    shift
    # The two ways share compiled dependencies.
    # shellcheck disable=SC2086
    (cd "$root" && ${CARGO:-cargo} install --locked --root "$root" --target-dir "$work/target" ${INSTALL_FLAGS:-} "$@")
    rm -rf "$work/clone"
    cd "$root"
    export OVN_DBDIR="$root/db" OVN_RUNDIR="$root/run" OVN_LOGDIR="$root/log"
    mkdir db run log
    bin/ovn-ic-db --quiet --listen 127.0.0.1 --nb-port 0 --sb-port 0 &
    server=$!
    check_serves "$root/bin/ovn-ic-db"
    kill "$server"
    wait "$server"
    server=
}

[ $# != 0 ] || fail "name the parts to run: docker, path, git"
for part in "$@"; do
    case $part in
    docker) build_images ;;
    path) install_program path --path "$work/clone/crates/ovn-ic-db" ;;
    git) install_program git --git "file://$work/clone" ovn-ic-db ;;
    *) fail "unknown part $part: must be docker, path or git" ;;
    esac
done
