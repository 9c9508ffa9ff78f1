# shellcheck shell=bash
# Switches the guest on and off, and runs commands there.

guest() {
    timeout --foreground "$HANG_SECONDS" ssh -n -F none -i "$WORK/key" -oBatchMode=yes -oLogLevel=error \
        -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oKexAlgorithms=curve25519-sha256 \
        -oControlMaster=auto -oControlPersist=yes -oControlPath="$SOCKETS/ssh" "root@$GUEST" "$@"
}

# Runs an operator's command, and shows it with its output, which also goes to the file `output`.
enter() {
    say "# $*"
    guest "export DEBIAN_FRONTEND=noninteractive; $*" 2>&1 | tee "$WORK/output" | sed 's/^/           /'
}

# Inside another virtual machine, KVM may exist and yet fail to run a kernel. Without a disk, one that runs soon panics.
can_use_kvm() {
    [ -w /dev/kvm ] || return 1
    [ -e "$WORK/kvm.log" ] || timeout --foreground 15 qemu-system-x86_64 -accel kvm -cpu host -m 256 -nodefaults \
        -display none -no-reboot -serial stdio -kernel "$WORK/kernel" -append 'console=ttyS0 quiet panic=-1' \
        >"$WORK/kvm.log" 2>&1
    grep -q 'Unable to mount root' "$WORK/kvm.log"
}

power_on() {
    # An emulated guest's clock counts its instructions, so that its time limits do not depend on this machine's speed.
    local cpu=(-accel tcg -cpu 'Nehalem,+rdrand' -icount shift=0)
    ! can_use_kvm || cpu=(-accel kvm -cpu host)
    # Without random addresses, QEMU can reuse its translation of a program.
    local faster='quiet mitigations=off norandmaps nokaslr init_on_alloc=0 cryptomgr.notests nowatchdog no_timer_check'
    # The kernel has NVMe built in. This machine's cache outlives a power cut of the guest, so it needs no flushing.
    qemu-system-x86_64 "${cpu[@]}" -m 1024 -nodefaults -display none -no-reboot -serial "file:$WORK/console.log" \
        -kernel "$WORK/kernel" -append "root=/dev/nvme0n1 rootwait rw console=ttyS0 $faster" \
        -drive "file=$WORK/disk.raw,format=raw,cache=unsafe,if=none,id=disk" -device nvme,drive=disk,serial=1 \
        -netdev tap,id=lan,ifname=lan,script=no,downscript=no -device virtio-net-pci,netdev=lan,romfile= &
    qemu=$!
    eventually answers
    say "booted: $(guest systemctl is-system-running --wait)"
}

is_off() {
    ! kill -0 "$qemu"
}

answers() {
    ! is_off || fail "QEMU has exited"
    guest true
}

power_on_again() {
    eventually is_off
    guest -O exit 2>/dev/null || true
    power_on
}

reboot_guest() {
    # The connection may close before the reply.
    enter systemctl --no-block start reboot.target || [ $? = 255 ]
    power_on_again
}

cut_power() {
    say "power cut"
    disown "$qemu"
    kill -KILL "$qemu"
}
