#!/bin/sh
# Pushes the images of a release, each for both architectures under one tag: .github/push-images.sh DIRECTORY NAME VERSION
#
# DIRECTORY is the result of merge-dist.sh. NAME includes the registry, to which Docker must be logged in.
# The Helm chart and the publisher's manifest in DIRECTORY get the pushed image as their default. The working directory
# must be a clone with all tags.
set -eu
directory=$1 version=$3
# Unlike the name of a GitHub repository, that of an image cannot have capitals.
name=$(printf %s "$2" | tr '[:upper:]' '[:lower:]')

# A release candidate, or a fix for an older version, must not move the tag latest.
releases=$(git tag --list 'v*')
highest=$(printf '%s\n' "$releases" "v$version" | grep -Ex 'v[0-9]+\.[0-9]+\.[0-9]+' | sort --version-sort | tail -n 1)
if [ "$highest" = "v$version" ]; then latest=$name:latest; else latest=; fi

# Takes ARCHIVE, the architecture that it must have, and the tag to push it as.
push() {
    loaded=$(docker load --input "$1" | sed -n 's/^Loaded image: //p' | head -n 1)
    found=$(docker image inspect --format '{{.Architecture}}' "$loaded")
    [ "$found" = "$2" ] || { echo "$0: $1 is for $found, not for $2" >&2 && exit 1; }
    docker tag "$loaded" "$3"
    docker push --quiet "$3"
}

for kind in '' -minimal; do
    archive=$directory/ovn-ic-db-$version-image$kind image=$name:$version$kind
    push "$archive.tar" amd64 "$image-amd64"
    push "$archive-aarch64.tar" arm64 "$image-arm64"
    for tag in "$image" ${latest:+"$latest$kind"}; do
        docker manifest create --amend "$tag" "$image-amd64" "$image-arm64"
        docker manifest push --purge "$tag"
    done
done
sed -i "s|^\( *image:\) .*|\1 $name:$version|" "$directory/ovn-ic-db-publisher.yaml"
# This also updates the checksum of the manifest.
"$(dirname "$0")/set-chart-image.sh" "$directory/ovn-ic-db-$version.tgz" "$name:$version"
