#!/bin/sh
# Prints the name of the base image: BASE if it is set, else debian:trixie-slim if it is present or can be pulled, else
# an image that make-base.sh builds.
set -eu
usual=debian:trixie-slim
if [ -n "${BASE:-}" ]; then
    echo "$BASE"
elif docker image inspect $usual >/dev/null 2>&1 || docker pull --quiet $usual >/dev/null 2>&1; then
    echo $usual
else
    exec "$(dirname "$0")/make-base.sh"
fi
