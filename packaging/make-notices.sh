#!/bin/sh
# Prints the licences and notices of all that is compiled into the program: packaging/make-notices.sh >NOTICES
#
# It needs no network once the program is built. `cargo tree` resolves features as that build does, and unlike
# `cargo metadata` it needs no sources of the tests' dependencies.
set -eu
cd "$(dirname "$0")/.."
export LC_ALL=C
cargo=${CARGO:-cargo}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

heading() {
    printf '\n================================================================================\n'
    printf '%s\n' "$@"
}

# Prints the directory with the source of a crate: NAME VERSION
source_of() {
    for found in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$1-$2"; do
        [ ! -d "$found" ] || { echo "$found" && return; }
    done
    # Vendored sources are elsewhere.
    [ -e "$work/metadata" ] || $cargo metadata --frozen --format-version 1 >"$work/metadata"
    sed 's/{"name":"[^"]*","version":/\n&/g' "$work/metadata" | grep -F "{\"name\":\"$1\",\"version\":\"$2\"" |
        sed -n 's,.*"manifest_path":"\([^"]*\)/Cargo.toml".*,\1,p' | grep . ||
        { echo "$0: the source of $1 $2 is missing: run cargo fetch" >&2 && exit 1; }
}

# Prints the text of a file, unless an earlier file had the same: TITLE FILE
text_once() {
    sum=$(sha256sum <"$2")
    first=$work/${sum%% *}
    if [ -e "$first" ]; then
        read -r title <"$first"
        printf '\n--- %s: the same text as %s\n' "$1" "$title"
    else
        printf '%s\n' "$1" >"$first"
        printf '\n--- %s\n\n' "$1"
        tr -d '\r' <"$2"
    fi
}

# Crates of this workspace have their directory in parentheses.
$cargo tree --locked --offline --package ovn-ic-db --edges normal,no-proc-macro --color never --prefix none \
    --format '{p}|{l}|{r}|' >"$work/tree"
sed '/^$/d; /^[^|]*(\//d; s/ (\*)$//' "$work/tree" | sort -u >"$work/crates"

echo "ovn-ic-db is licensed under Apache-2.0. It contains the following works of others."
text_once "ovn-ic-db, LICENSE" LICENSE

heading "The database schemas of OVN" "Licence: Apache-2.0" "Source: https://github.com/ovn-org/ovn" \
    "Copyright: the authors of OVN, and Nicira, Inc. for Open vSwitch, from which OVN is derived" \
    "Changed: the southbound schema named compatible has another index on Datapath_Binding"
text_once "OVN, LICENSE" LICENSE

heading "The standard library of Rust" "Licence: MIT OR Apache-2.0; its Unicode data: Unicode-3.0" \
    "Source: https://github.com/rust-lang/rust" "Copyright: The Rust Project Developers"
# Toolchains of distributions keep these texts elsewhere.
texts=$(${RUSTC:-rustc} --print sysroot)/share/doc/rust/licenses
for name in MIT Unicode-3.0; do
    [ ! -e "$texts/$name.txt" ] || text_once "Rust, $name" "$texts/$name.txt"
done

while IFS='|' read -r package licence repository _; do
    name=${package%% *}
    version=${package#* v}
    version=${version%% *}
    directory=$(source_of "$name" "$version")
    heading "$name $version" "Licence: $licence" "Source: ${repository:-the crate $name $version}"
    # Subdirectories have the notices of bundled C libraries, such as jemalloc and AWS-LC.
    (cd "$directory" && find . -type f ! -name '*.rs' ! -name '*.toml' -printf '%P\n') |
        grep -iE '(^|/)((un)?licen[cs]e|copying|copyright|notice)[^/]*$' | sort >"$work/files"
    while read -r file; do
        text_once "$name $version, $file" "$directory/$file"
    done <"$work/files"
    [ ! -s "$work/files" ] || continue
    case $licence in
    *" AND "*) ;;
    *Apache-2.0*) text_once "$name $version, used under Apache-2.0" LICENSE && continue ;;
    esac
    echo "$0: $name $version has no file with its licence ($licence)" >&2
    exit 1
done <"$work/crates"
