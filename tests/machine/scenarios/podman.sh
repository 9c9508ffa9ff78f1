# shellcheck shell=bash
# Everyday commands with Podman, and then a migration from Kube-OVN's container and back.
. tests/machine/common.sh

mounts='-v /etc/ovn:/etc/ovn -v /var/run/ovn:/var/run/ovn -v /var/log/ovn:/var/log/ovn'

expect_half_a_cpu() {
    expect_output '50000 100000' podman exec ovn-ic-db cat /sys/fs/cgroup/cpu.max
}

open_disk
use_podman
remove_packages ovn-ic-db
load_image podman "$IMAGE-next" ovn-ic-db:next
load_image podman "$OLD_IMAGE" old:latest
cp tests/kit/harness/src/container/old.sh "$root/root/"
close_disk
power_on
start_zones
expect_output 'crun v2' "podman info --format '{{.Host.OCIRuntime.Name}} {{.Host.CgroupsVersion}}'"

enter mkdir -p /etc/ovn /var/run/ovn /var/log/ovn
enter podman run --name=ovn-ic-db -d --restart=unless-stopped --network=host \
    --log-driver=json-file --log-opt=max-size=100m "$mounts" ovn-ic-db:latest
expect_server ovn-ic-db
enter podman exec ovn-ic-db ovn-ic-db status

install_tools podman
enter ovn-ic-db-node start
expect_server ovn-ic-db

enter ovn-ic-db-node set TS_NUM=3
enter ovn-ic-db-node start
eventually nbctl 1 lsp-list ts2
expect_server ovn-ic-db

enter ovn-ic-db-node stop
expect_no_server
enter ovn-ic-db-node start
expect_server ovn-ic-db

enter ovn-ic-db-node start ovn-ic-db:next
expect_output yes "podman container inspect --format '{{.Config.Labels.next}}' ovn-ic-db"
expect_server ovn-ic-db

reboot_guest
expect_server ovn-ic-db

# Only the databases stay, so the host becomes one that has always run the old container.
enter ovn-ic-db-node stop
enter podman rm ovn-ic-db
enter "find /etc/ovn /etc/systemd/system/ovn-ic-db-container.service -type f ! -name 'ovn_ic_?b_db.db' -delete"
enter podman run --name=ovn-ic-db -d --restart=unless-stopped --network=host --privileged --cpus 0.5 "$mounts" \
    -v /root/old.sh:/start-ic-db.sh:ro -e OVN_DBDIR=/etc/ovn old:latest bash start-ic-db.sh
expect_server ovsdb-server

enter ovn-ic-db-node start
expect_half_a_cpu
expect_server ovn-ic-db

enter ovn-ic-db-node roll-back
expect_half_a_cpu
expect_server ovsdb-server

reboot_guest
expect_server ovsdb-server
