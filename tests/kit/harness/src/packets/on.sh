#!/bin/bash
# on HOST [COMMAND...]: runs a command at a host of the world, or a shell. It may be a function of steps.sh.
if [ ! -d "/run/hosts/${1:-?}" ]; then
    echo "usage: on HOST [COMMAND...], where HOST is one of:" $(ls /run/hosts) >&2
    exit 2
fi
cd -P "/run/hosts/$1" || exit
shift
# Nothing that the previous host has set applies here.
exec env -i TERM="${TERM:-dumb}" LANG=C.UTF-8 HOME="$PWD" HOST="${PWD##*/}" BASH_ENV=/run/world/steps.sh \
    /run/world/bin/nsenter --net="/run/netns/${PWD##*/}" /bin/bash --norc -c '
    [ $# -gt 0 ] || exec bash --rcfile "$BASH_ENV"
    "$@"' on "$@"
