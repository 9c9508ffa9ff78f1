# shellcheck shell=bash
# Everyday commands with Podman, and then migrations from Kube-OVN's container and back.
. tests/machine/common.sh

expect_half_a_cpu() {
    expect_output '50000 100000' podman exec ovn-ic-db cat /sys/fs/cgroup/cpu.max
}

open_disk
use_podman
remove_packages ovn-ic-db
load_image podman "$IMAGE-next" ovn-ic-db:next
load_image podman "$OLD_IMAGE" old:latest
close_disk
power_on
start_zones
expect_output 'crun v2' "podman info --format '{{.Host.OCIRuntime.Name}} {{.Host.CgroupsVersion}}'"

enter mkdir -p /etc/ovn /var/run/ovn /var/log/ovn
enter podman run --name=ovn-ic-db -d --restart=unless-stopped --network=host \
    --log-driver=json-file --log-opt=max-size=100m "$MOUNTS" ovn-ic-db:latest
expect_server ovn-ic-db
enter podman exec ovn-ic-db ovn-ic-db status

install_tools podman
enter ovn-ic-db-node start
expect_state active ovn-ic-db-container
expect_server ovn-ic-db

enter ovn-ic-db-node set TS_NUM=3
enter ovn-ic-db-node start
eventually nbctl 1 lsp-list ts2
expect_server ovn-ic-db

enter ovn-ic-db-node stop
expect_no_server
expect_state inactive ovn-ic-db-container
enter ovn-ic-db-node start
expect_server ovn-ic-db

# Version 0.7.0 has left the boot unit inactive.
enter 'systemctl stop ovn-ic-db-container && podman start ovn-ic-db && ovn-ic-db-node wait'
before=$(started_at podman)
enter ovn-ic-db-node start --if-changed
expect_state active ovn-ic-db-container
[ "$(started_at podman)" = "$before" ] || fail "the boot unit has restarted the container"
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
enter podman run -d --restart=unless-stopped --cpus 0.5 "$OLD_CONTAINER"
expect_server ovsdb-server

enter ovn-ic-db-node start
expect_half_a_cpu
expect_server ovn-ic-db

reboot_guest
expect_server ovn-ic-db
# Podman leaves these if it restarts a container during the shutdown.
expect_output '' "find /var/lib/containers/storage/overlay -maxdepth 2 -name 'merged.*'"
enter ovn-ic-db-node roll-back
expect_state active ovn-ic-db-container
expect_half_a_cpu
expect_server ovsdb-server

reboot_guest
expect_server ovsdb-server

# Now a generated unit starts the old container.
enter systemctl disable --now ovn-ic-db-container
enter podman update --restart=no ovn-ic-db
enter "podman generate systemd --name ovn-ic-db | sed '/^ExecStart=/i ExecStartPre=mkdir -p /run/ovn' \
    >/etc/systemd/system/container-ic.service"
enter systemctl enable --now container-ic
expect_server ovsdb-server
expect_refusal 'systemctl enable --now container-ic' ovn-ic-db-node start
expect_server ovsdb-server
follow_advice
enter ovn-ic-db-node start
reboot_guest
expect_state inactive container-ic
expect_server ovn-ic-db

enter ovn-ic-db-node roll-back
expect_said 'nothing starts it at boot'
expect_state inactive ovn-ic-db-container
enter systemctl enable container-ic
reboot_guest
expect_server ovsdb-server
