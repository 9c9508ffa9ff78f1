#!/bin/sh
# Installs the Debian packages that the tests need, and those in the arguments. None of their services is started, or
# enabled for the next boot. With --missing, only prints the packages that are not installed.
set -eu
packages="ansible-core binutils chromium chromium-driver debian-archive-keyring docker-compose ethtool faketime fish gpg
    groff-base iproute2 iputils-arping iputils-ping jq mmdebstrap nftables openssl openvswitch-common openvswitch-switch
    ovn-central ovn-common ovn-host ovn-ic ovn-ic-db procps prometheus python3-openvswitch python3-venv shellcheck zsh"

find_missing() {
    for package in $packages "$@"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q ' ok installed' || printf ' %s' "$package"
    done
}

if [ "${1:-}" = --missing ]; then
    find_missing
    exit 0
fi
missing=$(find_missing "$@")
[ -n "$missing" ] || exit 0
if [ "$(id -u)" != 0 ]; then
    echo "these Debian packages are missing; install them as root:$missing" >&2
    exit 1
fi

# Prints the links that enable services of systemd and of SysV init.
enabled_services() {
    find /etc/systemd /etc/rc?.d -type l ! -path '/etc/rc?.d/K*' 2>/dev/null | sort
}

policy=/usr/sbin/policy-rc.d
saved_policy=$policy.before-ovn-ic-db-tests
enabled_before=$(enabled_services)

restore() {
    rm -f $policy
    if [ -e $saved_policy ]; then mv $saved_policy $policy; fi
    enabled_services | grep -Fxv -e "$enabled_before" | while read -r link; do
        case $link in
        /etc/systemd/*) rm -f "$link" ;;
        *)
            # An installation can renumber the links of other services.
            service=${link##*/S??}
            echo "$enabled_before" | grep -q "/S..$service\$" || mv "$link" "${link%/*}/K01$service"
            ;;
        esac
    done
    if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
}

# Packages ask this program whether they may start a service.
if [ -e $policy ] && [ ! -e $saved_policy ]; then mv $policy $saved_policy; fi
trap restore EXIT
trap 'exit 1' HUP INT TERM
printf '#!/bin/sh\nexit 101\n' >$policy
chmod +x $policy

install() {
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove "$@"
}

# A broken source may be one that these packages do not come from.
apt-get update -qq || true
# shellcheck disable=SC2086
if ! install $missing; then
    # apt installs nothing if one package is unavailable or conflicts with an installed one.
    for package in $missing; do install "$package" || true; done
    [ -z "$(find_missing "$@")" ]
fi
