#!/bin/sh
# Makes an image of a program that is built already: docker/make-image.sh [--minimal | --both] PROGRAM TAG...
#
#   --minimal  without a shell and OVN's client programs
#   --both     the full image as TAG, and the minimal one as TAG-minimal; faster than two builds
#   BASE       the image to build upon [the one that find-base.sh names]
set -eu
kind=full
case ${1:-} in
--minimal | --both)
    kind=${1#--}
    shift
    ;;
esac
if [ $# -lt 2 ] || [ ! -f "$1" ]; then
    echo "usage: $0 [--minimal | --both] PROGRAM TAG...; PROGRAM is the built ovn-ic-db" >&2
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
# Builds one stage of the Dockerfile: TARGET SUFFIX TAG...
build() {
    target=$1
    suffix=$2
    shift 2
    tags=
    for tag in "$@"; do tags="$tags --tag $tag$suffix"; done
    # The build stage compiles nothing here, so it needs no Rust.
    # shellcheck disable=SC2086
    docker build --quiet --target "$target" --build-arg BASE="$BASE" --build-arg BUILD_BASE="$BASE" $options $tags \
        "$context" >/dev/null
}
if [ "$kind" = both ]; then
    build full '' "$@"
    build minimal -minimal "$@"
else
    build "$kind" '' "$@"
fi
docker image prune --force --filter "label=ovn-ic-db.stage-of=$BASE" >/dev/null
docker image ls --format '{{.Repository}}:{{.Tag}} {{.Size}}' "$1"
