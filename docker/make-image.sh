#!/bin/sh
# Makes the image: docker/make-image.sh [--minimal] PROGRAM TAG...
#
#   --minimal  without a shell and OVN's client programs
#   BASE       the image to build upon [the one that find-base.sh names]
set -eu
file=Dockerfile
if [ "${1:-}" = --minimal ]; then
    file=minimal.Dockerfile
    shift
fi
if [ $# -lt 2 ] || [ ! -f "$1" ]; then
    echo "usage: $0 [--minimal] PROGRAM TAG...; PROGRAM is the built ovn-ic-db" >&2
    exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
program=$1
shift
BASE=$("$here/find-base.sh")
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
for name in packages dpkg-excludes slim.sh start-ic-db.sh ovn-ic-healthcheck.sh clean-ic-az-db.sh; do
    cp -p "$here/$name" "$context/"
done
# Lines of its source stay for reports of a failure; in a test build that is most of the file.
objcopy --strip-debug "$program" "$context/ovn-ic-db"
chmod 755 "$context"/*.sh "$context/ovn-ic-db"
version=$("$program" --version | cut -d ' ' -f 2)
revision=$(git -C "$here" rev-parse HEAD 2>/dev/null || echo unknown)
label() {
    printf -- '--label org.opencontainers.image.%s=%s ' "$1" "$2"
}
options="$(label title ovn-ic-db)$(label licenses Apache-2.0)$(label version "$version")$(label revision "$revision")"
options="$options$(label created "$(date -u +%Y-%m-%dT%H:%M:%SZ)")"
for tag in "$@"; do options="$options --tag $tag"; done
# shellcheck disable=SC2086
docker build --quiet --file "$here/$file" --build-arg BASE="$BASE" $options \
    --label "org.opencontainers.image.description=The OVN interconnection databases as one program" \
    "$context" >/dev/null
docker image prune --force --filter label=ovn-ic-db.stage=files >/dev/null
docker image ls --format '{{.Repository}}:{{.Tag}} {{.Size}}' "$1"
