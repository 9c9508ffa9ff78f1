#!/bin/bash
# Runs the scripts of the release workflow on made-up builds, with a registry of its own. engines.rs starts it.
# shellcheck source=tests/soak/own-host.sh
. "$(dirname "$0")/own-host.sh"

start_docker
# At a loopback address, Docker would not use TLS as it does with a real registry.
ip address add 192.0.2.1 dev lo
registry=192.0.2.1:5000
mkdir -p /etc/docker/certs.d/$registry
openssl req -batch -x509 -newkey rsa:2048 -nodes -subj /CN=registry -addext subjectAltName=IP:192.0.2.1 \
    -keyout $work/key -out /etc/docker/certs.d/$registry/ca.crt 2>/dev/null
cat >$work/registry.yaml <<END
version: 0.1
storage: {filesystem: {rootdirectory: $work/registry}}
http: {addr: "$registry", tls: {key: $work/key, certificate: "/etc/docker/certs.d/$registry/ca.crt"}}
END
docker-registry serve $work/registry.yaml >$work/registry.log 2>&1 &
eventually grep 'listening on' $work/registry.log

# Prints the archive of an image: ARCHITECTURE TAG. `docker import` would give it this machine's architecture.
make_image() {
    tar -cf layer.tar registry.yaml
    printf '{"architecture":"%s","os":"linux","rootfs":{"type":"layers","diff_ids":["sha256:%.64s"]}}' \
        "$1" "$(sha256sum layer.tar)" >config.json
    printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$2" >manifest.json
    tar -c manifest.json config.json layer.tar
}

cd $work
for architecture in amd64 arm64; do
    mkdir $architecture
    for name in ovn-ic-db-1.2.3{.cdx.json,-NOTICES.txt} server_1.2.3~rc.1_$architecture.deb; do
        echo $architecture >"$architecture/$name"
    done
    tar -czf $architecture/ovn-ic-db-1.2.3.tgz --transform 's,^chart,ovn-ic-db,' -C "$repository/packaging" chart
    cp "$repository"/{docker/kubernetes/ovn-ic-db-publisher.yaml,packaging/gateway/*.service} $architecture/
    for kind in '' -minimal; do
        make_image $architecture "ovn-ic-db:1.2.3$kind" >"$architecture/ovn-ic-db-1.2.3-image$kind.tar"
    done
    (cd $architecture && sums=$(sha256sum -- *) && echo "$sums" >SHA256SUMS)
done

"$repository/.github/merge-dist.sh" amd64 arm64
(cd amd64 && sha256sum --check SHA256SUMS && says '^13 ' wc -l SHA256SUMS)
test -e amd64/server_1.2.3.rc.1_arm64.deb
git init --quiet
git -c user.name=test -c user.email=test@example.org commit --quiet --allow-empty --message test
for tag in v1.2.2 v1.2.3 v2.0.0-rc1; do git tag $tag; done
"$repository/.github/push-images.sh" amd64 $registry/Owner/ovn-ic-db 1.2.3
says "^image: $registry/owner/ovn-ic-db:1.2.3$" tar -xOf amd64/ovn-ic-db-1.2.3.tgz ovn-ic-db/values.yaml
says " image: $registry/owner/ovn-ic-db:1.2.3$" cat amd64/ovn-ic-db-publisher.yaml
(cd amd64 && sha256sum --check SHA256SUMS && says '^13 ' wc -l SHA256SUMS)
for tag in 1.2.3 latest 1.2.3-minimal latest-minimal; do
    for architecture in amd64 arm64; do
        docker pull --platform linux/$architecture $registry/owner/ovn-ic-db:$tag
        says "^$architecture$" docker image inspect --format '{{.Architecture}}' $registry/owner/ovn-ic-db:$tag
    done
done

git tag v1.10.0
for file in amd64/*-image*.tar amd64/*.tgz; do cp "$file" "${file/1.2.3/2.0.0-rc1}"; done
for version in 1.2.3 2.0.0-rc1; do
    "$repository/.github/push-images.sh" amd64 $registry/other $version
    test -d $work/registry/docker/registry/v2/repositories/other/_manifests/tags/$version
    test ! -e $work/registry/docker/registry/v2/repositories/other/_manifests/tags/latest
done
