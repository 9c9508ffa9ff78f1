#!/bin/sh
# Prints the version of Cargo.toml, or fails with each place that disagrees: packaging/check-version.sh [DIRECTORY]
#
# It checks the sources and these variables, or with DIRECTORY the files that make-dist.sh has put there.
#
#   RELEASE_TAG  the git tag that is being released, which must be `v` and the version [none]
#   PROGRAM      see make-dist.sh
#   IMAGE        see make-dist.sh
#   VERSION      see make-deb.sh; it may add a Debian revision, as in 1.2.3-1
set -eu
cd "$(dirname "$0")/.."
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version *= *"\([^"]*\)".*/\1/p' Cargo.toml)
debian_version=$(echo "$version" | tr - '~')
status=0

refuse() {
    echo "$1" >&2
    status=1
}

# Takes PLACE VALUE [EXPECTED]. An empty value disagrees too, so a file whose layout has changed does not pass unread.
check() {
    expected=${3:-$version}
    if [ "$expected" = "$version" ]; then note=; else note=" (expected here: $expected)"; fi
    [ "$2" = "$expected" ] || refuse "$1 is ${2:-missing}, but Cargo.toml has version $version$note"
}

# Prints the values of a key in YAML or in a Debian control file: KEY <FILE
values_of() {
    sed -n "s/^ *$1: *[\"']\{0,1\}\([^\"' ]*\).*/\1/p"
}

# Takes PLACE and lines with names of images. Each release has the tag latest, too.
check_images() {
    for name in ${2:-missing}; do
        case ${name%\}} in
        *:latest | *:latest-minimal | *:"$version" | *:"$version"-minimal) ;;
        *) refuse "$1 is $name, but Cargo.toml has version $version" ;;
        esac
    done
}

# Takes PLACE, and the texts of Chart.yaml and values.yaml.
check_chart() {
    for key in version appVersion; do
        check "$1/Chart.yaml: $key" "$(echo "$2" | grep -v '^ ' | values_of $key)"
    done
    check_images "$1/values.yaml: image" "$(echo "$3" | values_of image)"
}

check_debian_version() {
    case $2 in
    "$debian_version"-[0-9]*) ;;
    *) check "$1" "$2" "$debian_version" ;;
    esac
}

# Takes PLACE and the command that runs a program.
check_program() {
    place=$1
    shift
    check "$place: the program's version" "$("$@" --version | cut -d ' ' -f 2)"
}

# The examples name images and release files. Any other version in a page is that of a past release.
check_examples() {
    examples=$(grep -HnoE 'ovn-ic-db(:|-|-server_)[0-9]+\.[0-9]+\.[0-9]+[-~.A-Za-z0-9]*' "$@" |
        sed -E 's/(-(x86|aarch64|image|minimal|NOTICES)|\.(tgz|cdx)).*//; s/\.$//')
    for example in $examples; do
        place="${example%%:ovn-ic-db*}: the example's version"
        case $example in
        *-server_*) check_debian_version "$place" "${example#*-server_}" ;;
        *) check "$place" "${example#*:ovn-ic-db?}" ;;
        esac
    done
}

check_sources() {
    # Packages of this workspace have no source. The fuzzers' own package is not released.
    for file in Cargo.lock fuzz/Cargo.lock; do
        # With a separator of one character, POSIX also splits the fields at line ends.
        packages=$(awk -v RS= -F '"+' '/^\[\[package/ && !/\nsource = / && $2 != "ovsdb-fuzz" { print $2 "=" $4 }' $file)
        for package in ${packages:-the_workspace=}; do
            check "$file: ${package%=*}" "${package#*=}"
        done
    done
    for file in crates/*/Cargo.toml; do
        own=$(sed -n '/^\[package\]/,/^\[/s/^version *= *"\([^"]*\)".*/\1/p' "$file")
        [ -z "$own" ] || check "$file: version" "$own"
    done

    check_chart packaging/chart "$(cat packaging/chart/Chart.yaml)" "$(cat packaging/chart/values.yaml)"
    for file in docker/kubernetes/ovn-ic-db.yaml docker/kubernetes/ovn-ic-db-publisher.yaml compose.yaml \
        docker/compose.yaml; do
        check_images "$file: image" "$(values_of image <$file)"
    done
    # The annotation ends in Helm's revision.
    check "docker/kubernetes/ovn-ic-db.yaml: ovn-ic-db/release" \
        "$(values_of 'ovn-ic-db\/release' <docker/kubernetes/ovn-ic-db.yaml | sed 's/-[0-9]*$//')"
    check "UPGRADING.md: the first version" \
        "$(grep -oE '[0-9]+\.[0-9]+\.[0-9]+(-[-.A-Za-z0-9]*[A-Za-z0-9])?' UPGRADING.md | head -n 1)"
    check_examples README.md docs/user/*.md
    check_images "Makefile: IMAGE" "$(sed -n 's/^IMAGE ?= //p' Makefile)"
    labels=$(sed -n 's/.*org\.opencontainers\.image\.version="\{0,1\}\([^" ]*\).*/\1/p' Dockerfile)
    for label in $labels; do
        check "Dockerfile: the version label" "$label"
    done
    check_debian_version "packaging/deb/control: Version" \
        "$(values_of Version <packaging/deb/control | sed "s/@VERSION@/$debian_version/")"

    [ -z "${RELEASE_TAG:-}" ] || check RELEASE_TAG "$RELEASE_TAG" "v$version"
    [ -z "${VERSION:-}" ] || check_debian_version VERSION "$VERSION"
    [ -z "${PROGRAM:-}" ] || check_program "PROGRAM=$PROGRAM" "$(realpath "$PROGRAM")"
    # A colon before the last slash belongs to a registry's port.
    case ${image##*/} in
    *:*) refuse "IMAGE is $image, but must have no tag: the images get the tags $version and latest" ;;
    esac
}

check_release() {
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    prefix=$1/ovn-ic-db-$version

    for package in "$1"/*.deb; do
        # Only a tagged release must have the package and the images.
        [ -e "$package" ] || [ -n "${RELEASE_TAG:-}" ] || continue
        check_debian_version "$package: Version" "$(dpkg-deb --field "$package" Version)"
        dpkg-deb --extract "$package" "$work"
        check_program "$package" "$work/usr/bin/ovn-ic-db"
    done

    tar --extract --file "$prefix-$(uname -m).tar.gz" --directory "$work"
    check_program "$prefix-$(uname -m).tar.gz" "$work/ovn-ic-db-$version/usr/bin/ovn-ic-db"

    for kind in '' -minimal; do
        archive=$prefix-image$kind.tar
        [ -e "$archive" ] || [ -n "${RELEASE_TAG:-}" ] || continue
        manifest=$(tar -xOf "$archive" manifest.json)
        tags=$(echo "$manifest" | jq -r '[.[].RepoTags[] | sub(".*:"; "")] | sort | join(" and ")')
        check "$archive: the tag" "$tags" "$version$kind and latest$kind"
        label=$(tar -xOf "$archive" "$(echo "$manifest" | jq -r '.[0].Config')" |
            jq -r '.config.Labels["org.opencontainers.image.version"] // ""')
        check "$archive: the version label" "$label"
        check_program "$image:$version$kind" docker run --rm --pull=never --network=none "$image:$version$kind" ovn-ic-db
    done

    check_chart "$prefix.tgz" "$(tar -xOf "$prefix.tgz" ovn-ic-db/Chart.yaml)" \
        "$(tar -xOf "$prefix.tgz" ovn-ic-db/values.yaml)"
    check_images "$1/ovn-ic-db-publisher.yaml: image" "$(values_of image <"$1/ovn-ic-db-publisher.yaml")"
    check "$prefix.cdx.json: version" "$(jq -r .metadata.component.version "$prefix.cdx.json")"
}

image=${IMAGE:-ovn-ic-db}
if [ $# = 0 ]; then check_sources; else check_release "$1"; fi
[ $status != 0 ] || echo "$version"
exit $status
