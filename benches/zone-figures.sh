#!/bin/bash
# Measures `ping` to 1,000 zones of which none answers, and `doctor --zone` for a zone with 100,000 ports without
# ovn-trace. As root, with an optimized program: unshare -n benches/zone-figures.sh target/release/ovn-ic-db
set -eu
program=$(realpath "$1")
[ "$(ip -o link | grep -c 'state UP')" = 0 ] || { echo "run it with unshare -n" >&2; exit 2; }
work=$(mktemp -d)
trap 'kill $(jobs -p); wait; rm -rf "$work"' EXIT
export OVN_DBDIR=$work OVN_RUNDIR=$work OVN_LOGDIR=$work OVS_RUNDIR=$work
ip link set lo up
ip link add wan up type veth peer name nobody
ip link set nobody up
ip address add 198.18.0.1/16 dev wan
"$program" run --quiet &
for database in nb sb; do ovsdb-tool create "$work/$database.db" "/usr/share/ovn/ovn-$database.ovsschema"; done
ovsdb-server -vconsole:off --remote="punix:$work/zone.sock" "$work/nb.db" "$work/sb.db" &
until "$program" health >/dev/null 2>&1 && [ -S "$work/zone.sock" ]; do sleep 0.1; done
python3 - "$program" "$work" <<'END'
import json, os, socket, sys, time

program, work = sys.argv[1:]

def transact(name, database, rows):
    operations = [{"op": "insert", "table": table, "uuid-name": key, "row": row} for table, key, row in rows]
    with socket.socket(socket.AF_UNIX) as server:
        server.connect(f"{work}/{name}")
        server.sendall(json.dumps({"id": 0, "method": "transact", "params": [database, *operations]}).encode())
        reply = b""
        while not reply.rstrip().endswith(b"}") or reply.count(b"{") != reply.count(b"}"):
            reply += server.recv(1 << 24)
        assert b'"details"' not in reply, reply[-300:]

def measure(*arguments):
    start = time.monotonic()
    _, status, usage = os.wait4(os.spawnv(os.P_NOWAIT, "/bin/sh", ["sh", "-c", 'PATH= exec "$@" >"$0"', f"{work}/out", program, *arguments]), 0)
    print(f"{arguments[0]}: {time.monotonic() - start:.1f} s, {usage.ru_maxrss >> 10} MiB:", open(f"{work}/out").readline(), end="")

def mac(number):
    return "02:00:00:" + number.to_bytes(3, "big").hex(":")

rows = [("Datapath_Binding", "ts", {"transit_switch": "ts", "tunnel_key": 7})]
for n in range(1, 1002):
    zone, host = ["named-uuid", f"z{n}"], f"{n >> 8}.{n & 255}"
    rows += [
        ("Availability_Zone", f"z{n}", {"name": f"az{n}"}),
        ("Encap", f"e{n}", {"type": "geneve", "ip": f"198.18.{host}", "gateway_name": f"gw{n}"}),
        ("Gateway", f"g{n}", {"name": f"gw{n}", "availability_zone": zone, "encaps": ["named-uuid", f"e{n}"]}),
        ("Port_Binding", f"p{n}", {"logical_port": f"ts-az{n}", "transit_switch": "ts", "availability_zone": zone,
                                   "tunnel_key": n, "gateway": f"gw{n}", "address": f"{mac(n)} 169.254.{host}/16"}),
    ]
transact("ovn_ic_sb_db.sock", "OVN_IC_Southbound", rows)
measure("ping")
transact("zone.sock", "OVN_Northbound", [("NB_Global", "g", {"name": "az1"})])
for switch in range(100):
    ports = [("Logical_Switch_Port", f"p{n}", {"name": f"pod-{n}.namespace", "addresses": f"{mac(n)} 10.{switch}.{n % 1000 >> 8}.{n % 1000 & 255}"})
             for n in range(switch * 1000, switch * 1000 + 1000)]
    members = ["set", [["named-uuid", key] for _, key, _ in ports]]
    transact("zone.sock", "OVN_Northbound", ports + [("Logical_Switch", "s", {"name": f"net{switch}", "ports": members})])
measure("doctor", "--zone-nb", f"unix:{work}/zone.sock", "--zone-sb", f"unix:{work}/zone.sock")
END
