#!/bin/sh
# Prints the packages that are compiled into the program, or to build it, as CycloneDX 1.5: packaging/make-sbom.sh
#
# `cargo tree` resolves features as the program's build does. `cargo metadata` would add those of the tests.
set -eu
cd "$(dirname "$0")/.."
tree=$(${CARGO:-cargo} tree --locked --package ovn-ic-db --edges normal,build --color never \
    --prefix depth --format '|{p}|{l}|')
printf '%s\n' "$tree" | jq --null-input --raw-input --rawfile lock Cargo.lock '
    def purl: "pkg:cargo/\(.name)@\(.version | @uri)";

    # Packages of this workspace have no checksum.
    ([$lock | split("[[package]]")[]
        | capture("name = \"(?<name>.*)\"\nversion = \"(?<version>.*)\"\nsource = .*\nchecksum = \"(?<sum>.*)\"")
        | {key: purl, value: .sum}] | from_entries) as $checksums

    | def component: {
        type: (if .depth == 0 then "application" else "library" end),
        "bom-ref": purl, name, version, purl: purl,
        # Older manifests separate alternatives by a slash.
        licenses: [.license | select(. != "") | {expression: gsub(" */ *"; " OR ")}],
        hashes: [$checksums[purl] // empty | {alg: "SHA-256", content: .}]
    };

    [inputs | capture("^(?<depth>[0-9]+)[|](?<name>[^ ]+) v(?<version>[^ |]+).*[|](?<license>[^|]*)[|]")
        | .depth |= tonumber] as $packages

    # A package is a dependency of the last one before it with a smaller depth.
    | (reduce $packages[] as $package ({path: [], uses: {}};
        .path = .path[:$package.depth] + [$package | purl]
        | .uses[.path[-1]] += []
        | if $package.depth > 0 then .uses[.path[-2]] += [.path[-1]] else . end)).uses as $uses

    | {
        bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
        metadata: {component: ($packages[0] | component)},
        components: ($packages[1:] | unique_by(purl) | map(component)),
        dependencies: [$uses | to_entries[] | {ref: .key, dependsOn: (.value | unique)}]
    }'
