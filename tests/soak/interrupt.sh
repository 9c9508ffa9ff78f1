#!/bin/sh
# Stands in for a program that ovn-ic-db-node calls, as a link of that name in the first directory of PATH.
# At call number CALL it injects FAULT: a signal to the process SCRIPT after the call, or `fail` in place of the call.
directory=${0%/*}
PATH=${PATH#*:}
echo "${0##*/} $1" >>"$directory/calls"
[ "$(wc -l <"$directory/calls")" = "$CALL" ] || exec "${0##*/}" "$@"
touch "$directory/injected"
[ "$FAULT" != fail ] || exit 1
"${0##*/}" "$@"
status=$?
kill -s "$FAULT" "$SCRIPT"
exit $status
