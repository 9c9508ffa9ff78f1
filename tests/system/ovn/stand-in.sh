#!/bin/sh
# Stands in for each program that `make test` calls, and prints its command line. make_test.rs sets the variables.
line="${0##*/} $*"
case $line in
*--missing) printf %s "$MISSING" ;;
*--list) printf '%s: test\n' ovn::cluster::clock::a ovn::cluster::other::b ;;
*"$FAILING"*) exit 1 ;;
*) echo "$line" ;;
esac
