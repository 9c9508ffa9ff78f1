#!/bin/sh
# Adds the files of `make dist` on arm64 to those of x86-64: .github/merge-dist.sh X86_DIRECTORY ARM_DIRECTORY
#
# If a file's name has no architecture in it, the x86-64 file keeps the name and the arm64 file gets a suffix.
set -eu
for directory in "$1" "$2"; do (cd "$directory" && sha256sum --check --quiet SHA256SUMS); done

for file in "$2"/*; do
    name=${file##*/}
    case $name in
    SHA256SUMS | *.tgz | *.service | *.yaml) continue ;;
    *.cdx.json) name=${name%.cdx.json}-aarch64.cdx.json ;;
    *.tar | *.txt) name=${name%.*}-aarch64.${name##*.} ;;
    esac
    [ ! -e "$1/$name" ] || { echo "$0: both builds have $name" >&2 && exit 1; }
    cp "$file" "$1/$name"
done
cd "$1"
# GitHub replaces the tilde of a release candidate's package when it is uploaded, and the checksums must find the file.
for file in *~*; do
    [ ! -e "$file" ] || mv "$file" "$(echo "$file" | tr '~' .)"
done
rm SHA256SUMS
sums=$(sha256sum -- *)
printf '%s\n' "$sums" >SHA256SUMS
