#!/bin/sh
# Sets the default image of a release's Helm chart, and updates the checksums: .github/set-chart-image.sh CHART IMAGE
set -eu
image=$2 chart=$(basename "$1")
cd "$(dirname "$1")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
values=$work/ovn-ic-db/values.yaml

tar --extract --file "$chart" --directory "$work"
grep -q '^image: ' "$values" || { echo "$0: $chart has no value image" >&2 && exit 1; }
sed -i "s|^image: .*|image: $image|" "$values"
tar --create --gzip --file "$chart" --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX \
    --directory "$work" ovn-ic-db

rm SHA256SUMS
sums=$(sha256sum -- *)
printf '%s\n' "$sums" >SHA256SUMS
