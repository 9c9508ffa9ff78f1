#!/bin/sh
# Stands in for three programs that ovn-ctl calls, and turns the script's time limits into deadlines.
# On a busy machine, ovn-ctl would otherwise kill a server that is about to exit.
deadline=120
case "${0##*/} $1" in
sleep\ *)
    # ovn-ctl sleeps only while it waits for the process $pid to exit.
    exec timeout "$deadline" tail --pid="${pid:?}" --sleep-interval=0.05 --follow /dev/null
    ;;
"ovs-appctl -T" | "ovsdb-client -t")
    shift 2
    set -- --timeout="$deadline" "$@"
    ;;
esac
exec "/usr/bin/${0##*/}" "$@"
