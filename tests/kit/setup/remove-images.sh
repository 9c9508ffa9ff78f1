#!/bin/sh
# Removes the images of the tests from Docker, and the containers, networks and volumes that killed tests have left.
set -eu
if ! docker version >/dev/null 2>&1; then
    echo "Docker is not reachable, so no images are removed."
    exit 0
fi

label=label=ovn-ic-db-test
docker container ls --all --quiet --filter $label | xargs --no-run-if-empty docker rm --force --volumes >/dev/null
docker network ls --quiet --filter $label | xargs --no-run-if-empty docker network rm >/dev/null
docker volume ls --quiet --filter $label | xargs --no-run-if-empty docker volume rm >/dev/null

# Images are removed by name and without force, so an image of `make image` keeps the layers of its base. Versions
# before 0.3.0 used the name dist-test-systemd.
names='ovn-ic-db-(test|test-debian|base|plain-debian|plain-rust|from-nothing(-[0-9]+)?)|dist-test-systemd'
docker image ls --format '{{.Repository}}:{{.Tag}}' | grep -E "^($names):[^<]" | while read -r image; do
    docker image rm "$image" >/dev/null || echo "The image $image stays." >&2
done
