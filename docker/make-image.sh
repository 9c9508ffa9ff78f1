#!/bin/sh
# Makes an image of a program that is built already: docker/make-image.sh [--minimal] PROGRAM TAG...
#
#   --minimal  without a shell and OVN's client programs
#   BASE       the image to build upon [the one that find-base.sh names]
set -eu
target=full
if [ "${1:-}" = --minimal ]; then
    target=minimal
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
mkdir "$context/docker"
cp "$here/../Dockerfile" "$context/"
cp "$here/packages" "$here/dpkg-excludes" "$here/slim.sh" "$context/docker/"
"$here/collect.sh" "$program" "$context/built"
version=$("$program" --version | cut -d ' ' -f 2)
revision=$(git -C "$here" rev-parse HEAD 2>/dev/null || echo unknown)
label() {
    printf -- '--label org.opencontainers.image.%s=%s ' "$1" "$2"
}
options="$(label version "$version")$(label revision "$revision")$(label created "$(date -u +%Y-%m-%dT%H:%M:%SZ)")"
for tag in "$@"; do options="$options --tag $tag"; done
# The build stage compiles nothing here, so it needs no Rust.
# shellcheck disable=SC2086
docker build --quiet --target $target --build-arg BASE="$BASE" --build-arg BUILD_BASE="$BASE" $options \
    "$context" >/dev/null
docker image prune --force --filter "label=ovn-ic-db.stage-of=$BASE" >/dev/null
docker image ls --format '{{.Repository}}:{{.Tag}} {{.Size}}' "$1"
