#!/bin/sh
# Builds a release into dist/: programs, archive, Debian package, images, Helm chart, list of components, checksums.
#
#   PROGRAM      a built ovn-ic-db to use instead of a new release build
#   IMAGE        name of the images, without a tag [ovn-ic-db]
#   RELEASE_TAG  the git tag that is being released, to compare with the version [none]
#   MAINTAINER   see make-deb.sh; required with RELEASE_TAG
set -eu
cd "$(dirname "$0")/.."
umask 022
cargo=${CARGO:-cargo}

fail() {
    echo "make dist: $1" >&2
    exit 1
}

[ -z "${PROGRAM:-}" ] || [ -x "$PROGRAM" ] || fail "PROGRAM=$PROGRAM is not an executable file"
version=$(packaging/check-version.sh) || fail "the versions disagree: correct the places above; nothing was built"
[ -z "${RELEASE_TAG:-}" ] || [ -n "${MAINTAINER:-}" ] ||
    fail "a release must name the maintainer of its Debian package: set MAINTAINER to 'NAME <ADDRESS>'"

# All that is missing is named before the build, which takes minutes.
missing=
for need in cc:build-essential objcopy:binutils jq:jq; do
    command -v "${need%:*}" >/dev/null || missing="$missing ${need#*:}"
done
[ -z "$missing" ] || fail "programs are missing; their Debian packages are$missing"
command -v rustc >/dev/null || fail "Rust is missing: install it with rustup"
if docker version >/dev/null 2>&1; then
    BASE=$(docker/find-base.sh)
    export BASE
    has_docker=yes
elif [ -n "${RELEASE_TAG:-}" ]; then
    fail "a release needs images, but Docker cannot be reached: start it, or join the group docker"
else
    echo "No images, as Docker cannot be reached." >&2
    has_docker=
fi

build=$(realpath -m "${CARGO_TARGET_DIR:-target}")
machine=$(rustc -vV | sed -n 's/^host: //p')
rm -rf dist
mkdir dist

if [ -z "${PROGRAM:-}" ]; then
    $cargo build --release --locked -p ovn-ic-db
    PROGRAM=$build/release/ovn-ic-db
fi
name=dist/ovn-ic-db-$version
objcopy --strip-debug "$PROGRAM" "$name-${machine%%-*}"

# Other machines mostly are x86-64.
common=x86_64-unknown-linux-gnu
if [ "$machine" != $common ] && [ -d "$(rustc --print target-libdir --target $common)" ] &&
    command -v x86_64-linux-gnu-gcc >/dev/null; then
    CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=x86_64-linux-gnu-gcc \
        $cargo build --release --locked -p ovn-ic-db --target $common
    x86_64-linux-gnu-objcopy --strip-debug "$build/$common/release/ovn-ic-db" "$name-x86_64"
elif [ "$machine" != $common ]; then
    echo "No program for x86-64. It needs: rustup target add $common; apt-get install gcc-x86-64-linux-gnu" >&2
fi

packaging/make-archive.sh "$PROGRAM" dist
if command -v dpkg-deb >/dev/null; then
    packaging/make-deb.sh "$PROGRAM" dist
else
    echo "No Debian package, as dpkg-deb is missing." >&2
fi

image=${IMAGE:-ovn-ic-db}
for kind in '' -minimal; do
    [ -n "$has_docker" ] || break
    docker/make-image.sh ${kind:+-$kind} "$PROGRAM" "$image:$version$kind" "$image:latest$kind"
    # containerd takes no compressed archive.
    docker save "$image:$version$kind" "$image:latest$kind" >"$name-image$kind.tar"
done

tar --create --gzip --file "$name.tgz" --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX \
    --transform 's,^chart,ovn-ic-db,' --directory packaging chart

# A gateway gets these beside the program alone, as the package and the archive set up a server.
install -m 644 -t dist docker/kubernetes/ovn-ic-db-publisher.yaml packaging/gateway/ovn-ic-db-publisher.service

packaging/make-sbom.sh >"$name.cdx.json"
packaging/make-notices.sh >"$name-NOTICES.txt"

packaging/check-version.sh dist >/dev/null || fail "the files above have another version: do not publish dist/"
(cd dist && sha256sum -- * >SHA256SUMS)
ls -sh dist
