#!/bin/bash
# Stands in for the start script of Kube-OVN v1.10.6, and takes the same variables.
#
# Like that script, it exits if the node without LEADER_IP does not lead, because adding the switch then fails. From
# v1.11.15 and v1.12.5 on, the script starts the same servers, but ignores LEADER_IP, and leaves the switches to a
# separate program. So a rollback that works with this one also starts those.
set -e
ctl=/usr/share/ovn/scripts/ovn-ctl
trap '$ctl stop_ic_ovsdb; exit 0' EXIT
# The newer scripts begin with this command, which kills the processes that the pid files name.
$ctl stop_ic_ovsdb
options=()
for db in --db-ic-nb --db-ic-sb; do
    options+=("$db-create-insecure-remote=yes")
    [ -z "$LOCAL_IP" ] || options+=("$db-cluster-local-addr=$LOCAL_IP")
    [ -z "$LEADER_IP" ] || options+=("$db-cluster-remote-addr=$LEADER_IP")
done
$ctl "${options[@]}" start_ic_ovsdb
[ -n "$LEADER_IP" ] || ovn-ic-nbctl --may-exist ts-add ts -- set Transit_Switch ts external_ids:subnet=169.254.100.0/24
touch /dev/shm/started
trap exit TERM
sleep infinity &
wait
