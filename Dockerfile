# The images of ovn-ic-db. The classic builder must understand this file too, so it has no mounts and no here-documents.
#
#   docker build -t ovn-ic-db .
#   docker build -t ovn-ic-db:latest-minimal --target minimal .    without a shell and OVN's client programs

# A Debian with Rust. The program needs a C library as new as this one's, so a copy from the image also runs on Debian 12.
# The name is qualified, because the Podman of Debian 12 has an alias for `debian`, but none for `rust`.
ARG BUILD_BASE=docker.io/library/rust:1.95-slim-bookworm
# The Debian that the images are made of.
ARG BASE=debian:trixie-slim

FROM ${BUILD_BASE} AS build
# By this label, docker/make-image.sh removes what its stages leave.
ARG BUILD_BASE
LABEL ovn-ic-db.stage-of=${BUILD_BASE}
COPY . /source
# Only the context of docker/make-image.sh has this directory, with a program that is built already.
RUN test -d /source/built || sh /source/docker/compile.sh /source/built

FROM ${BASE} AS minimal-files
ARG BUILD_BASE
LABEL ovn-ic-db.stage-of=${BUILD_BASE}
COPY --from=build /source/built/usr /image/usr
# The init container of the Helm chart runs `chown`. Without `multi on`, which Debian has in the full image, a name resolves
# only to its first line in /etc/hosts, often 127.0.1.1.
RUN set -eu; \
    cd /image; \
    cp "$(command -v chown)" usr/bin/; \
    ldd usr/bin/ovn-ic-db usr/bin/chown | grep -o '/[^ ]* (' | tr -d '(' | sort -u \
        | xargs cp --dereference --parents --target-directory=.; \
    mkdir -p etc/ovn var/run/ovn var/run/tls var/log/ovn; \
    chown 65534:65534 etc/ovn var/run/ovn var/log/ovn; \
    grep -E '^(root|nobody):' /etc/passwd >etc/passwd; \
    echo 'multi on' >etc/host.conf; \
    cp -rL --parents /usr/share/doc/coreutils/copyright /usr/share/doc/libc6/copyright \
        /usr/share/doc/libgcc-s1/copyright /usr/share/common-licenses .

FROM scratch AS minimal
COPY --from=minimal-files /image /
LABEL org.opencontainers.image.title=ovn-ic-db org.opencontainers.image.licenses=Apache-2.0 \
    org.opencontainers.image.description="The OVN interconnection databases as one program"
ENV PATH=/usr/bin OVN_IC_DB_HTTP=127.0.0.1:6649
# Without a mount, the databases would be lost whenever Compose creates the container again.
VOLUME /etc/ovn
EXPOSE 6645 6646 6647 6648
HEALTHCHECK --interval=15s --timeout=6s --start-period=30s --retries=3 CMD ["ovn-ic-db", "health"]
CMD ["ovn-ic-db", "run"]

FROM ${BASE} AS full
# A base of docker/make-base.sh has the packages, and needs no network here. `ovn-ctl` finds its libraries by its own path,
# so a link to it would fail.
COPY docker/packages docker/dpkg-excludes docker/slim.sh /tmp/build/
RUN set -eu; \
    if ! command -v ovn-ic-nbctl >/dev/null; then \
        cp /tmp/build/dpkg-excludes /etc/dpkg/dpkg.cfg.d/ovn-ic-db; \
        apt-get update -qq; \
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
            $(grep -v '^#' /tmp/build/packages); \
        sh /tmp/build/slim.sh; \
    fi; \
    rm -rf /tmp/build; \
    mkdir -p /etc/ovn /var/run/ovn /var/log/ovn /var/run/tls; \
    chown 65534:65534 /etc/ovn /var/run/ovn /var/log/ovn; \
    printf '#!/bin/sh\nexec /usr/share/ovn/scripts/ovn-ctl "$@"\n' >/usr/bin/ovn-ctl; \
    chmod 755 /usr/bin/ovn-ctl
COPY --from=build /source/built /
# `bash start-ic-db.sh` finds the script here.
WORKDIR /kube-ovn
LABEL org.opencontainers.image.title=ovn-ic-db org.opencontainers.image.licenses=Apache-2.0 \
    org.opencontainers.image.description="The OVN interconnection databases as one program"
ENV PATH=/kube-ovn:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin OVN_IC_DB_HTTP=127.0.0.1:6649
VOLUME /etc/ovn
EXPOSE 6645 6646 6647 6648
HEALTHCHECK --interval=15s --timeout=6s --start-period=30s --retries=3 CMD ["ovn-ic-db", "health"]
CMD ["ovn-ic-db", "run"]
