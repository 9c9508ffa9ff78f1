#!/bin/sh
# on HOST [COMMAND...]: runs a command, or else a shell, on a host of the world. The command may be a steps.sh function.
if [ ! -d "/run/hosts/${1:-?}" ]; then
    echo "usage: on HOST [COMMAND...], where HOST is one of: $(cd /run/hosts && echo ./* | tr -d ./)" >&2
    exit 2
fi
cd -P "/run/hosts/$1" || exit
shift
case ${1-} in
"") set -- /bin/bash --rcfile /run/world/steps.sh ;;
bash) shift && set -- /bin/bash --norc "$@" ;;
*) set -- /bin/bash --norc -c '"$@"' on "$@" ;;
esac
# Nothing that the previous host has set applies here. `Sandbox::enter` sets the same variables.
exec env -i TERM="${TERM:-dumb}" LANG=C.UTF-8 HOME="$PWD" HOST="${PWD##*/}" BASH_ENV=/run/world/steps.sh \
    /run/world/bin/nsenter --net="/run/netns/${PWD##*/}" "$@"
