#!/bin/sh
# Runs inside a new base image. Removes Python, which only scripts of Open vSwitch and OVN need, and the files that the
# installation has left behind.
set -eu
# dpkg's list forgets that the two packages depend on Python. A removal by force would leave apt unusable in the image.
sed -i -E '/^Package: (ovn|openvswitch)-common$/,/^$/ {
    /^Depends:/ { s/, python3[^,]*//g; s/ python3[^,]*,//; }
}' /var/lib/dpkg/status
DEBIAN_FRONTEND=noninteractive apt-get autoremove --purge -y -qq \
    -o APT::AutoRemove::RecommendsImportant=false -o APT::AutoRemove::SuggestsImportant=false
apt-get check -qq
rm -rf /var/cache/apt/* /var/cache/debconf/*-old /var/lib/apt/lists/* /var/log/*.log /var/log/apt/* \
    /usr/share/openvswitch/bugtool-plugins /usr/share/ovn/bugtool-plugins
