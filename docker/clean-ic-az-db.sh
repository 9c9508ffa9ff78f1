#!/bin/bash
# Deletes the rows that a removed zone has left in the southbound database, in a single transaction. Select the zone by
# name (clean-ic-az-db.sh az ZONE) or by one of its gateways (clean-ic-az-db.sh node HOSTNAME). If the zone's ovn-ic is
# still running, it writes the rows again.
#
#   OVN_IC_SB_DB  the database [this machine's server]
set -euo pipefail
fail() {
    echo "$*" >&2
    exit 1
}
[ $# -eq 2 ] || fail "usage: $0 az ZONE
       $0 node HOSTNAME  (the zone that has this gateway)"
remote=${OVN_IC_SB_DB:-unix:${OVN_RUNDIR:-/var/run/ovn}/ovn_ic_sb_db.sock}
database=OVN_IC_Southbound

ask() {
    local command=$1
    shift
    ovsdb-client --no-leader-only --timeout=30 "$command" "$remote" "$@"
}
# Whichever server it is: a refusal is an answer like any other.
transact() {
    local answer
    answer=$(ask transact "[\"$database\",$1]") || fail "$remote does not answer"
    case $answer in
    *'"error":'*) fail "refused: $answer" ;;
    esac
    echo "$answer"
}
quote() {
    local text=${1//\\/\\\\}
    printf '"%s"' "${text//\"/\\\"}"
}

name=$(quote "$2")
case $1 in
az) where="\"table\":\"Availability_Zone\",\"columns\":[\"_uuid\"],\"where\":[[\"name\",\"==\",$name]]" ;;
node) where="\"table\":\"Gateway\",\"columns\":[\"availability_zone\"],\"where\":[[\"hostname\",\"==\",$name]]" ;;
*) fail "$1: must be az or node" ;;
esac
found=$(transact "{\"op\":\"select\",$where}")
zones=$(grep -Eo '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}' <<<"$found" | sort -u) ||
    fail "no availability zone found for $1 $2"
[ "$(wc -l <<<"$zones")" -eq 1 ] || fail "$2 is a gateway of several zones; name one with: $0 az ZONE"

# Newer schemas have more tables with rows of a zone.
columns=$(ask list-columns "$database" --format=csv --data=bare --no-heading) || fail "$remote does not answer"
tables=$(awk -F, '$2 == "availability_zone" { print $1 }' <<<"$columns")
operations=
for table in $tables; do
    operations+="{\"op\":\"delete\",\"table\":\"$table\",\"where\":[[\"availability_zone\",\"==\",[\"uuid\",\"$zones\"]]]},"
done
operations+="{\"op\":\"delete\",\"table\":\"Availability_Zone\",\"where\":[[\"_uuid\",\"==\",[\"uuid\",\"$zones\"]]]}"
counts=$(transact "$operations" | grep -Eo '"count":[0-9]+')
# shellcheck disable=SC2086 # Each table is an argument.
paste -d ' ' <(printf 'deleted from %s:\n' $tables Availability_Zone) <(cut -d : -f 2 <<<"$counts")
