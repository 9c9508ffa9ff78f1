#!/bin/sh
# Prints the name of the image to build upon: BASE, or debian:trixie-slim if it is here or can be pulled, or one that
# make-base.sh makes.
set -eu
usual=debian:trixie-slim
if [ -n "${BASE:-}" ]; then
    echo "$BASE"
elif docker image inspect $usual >/dev/null 2>&1 || docker pull --quiet $usual >/dev/null 2>&1; then
    echo $usual
else
    exec "$(dirname "$0")/make-base.sh"
fi
