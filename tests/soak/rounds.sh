#!/bin/sh
# Repeats `make soak-round` with new seeds for a time, or until a round fails: rounds.sh SECONDS SEED_FILE
#
# The file holds the next seed, so the next soak begins with the round that failed or was stopped.
set -eu
end=$(($(date +%s) + $1))
while [ "$(date +%s)" -lt "$end" ]; do
    seed=$(cat "$2" 2>/dev/null || date +%s | tee "$2")
    "${MAKE:-make}" soak-round FROM="$seed"
    echo $((seed + 100)) >"$2"
done
