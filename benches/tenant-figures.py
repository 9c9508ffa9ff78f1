#!/usr/bin/env python3
"""Compares the CPU time of `status --switch` and `trace` with 5 and with 500 tenants in three zones.

    benches/tenant-figures.py target/release/ovn-ic-db [RUNS]

All tenants use the same addresses. Each time is the sum of the command's and the server's, averaged over the runs.
"""

import contextlib
import json
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
import uuid

ZONES = (1, 2, 3)
COMMANDS = (
    "status --switch tenant3",
    "trace 10.0.1.5 10.0.2.5 --switch tenant3",
    "trace az1 az2 --switch tenant3",
    "trace 10.0.1.5 10.0.2.5",
    "trace az1 az2",
)


def insert(path, database, rows):
    operations = [{"op": "insert", "table": table, "uuid-name": key, "row": row} for table, key, row in rows]
    with socket.socket(socket.AF_UNIX) as server:
        server.connect(path)
        server.sendall(json.dumps({"id": 0, "method": "transact", "params": [database, *operations]}).encode())
        reply = b""
        while not reply.rstrip().endswith(b"}") or reply.count(b"{") != reply.count(b"}"):
            reply += server.recv(1 << 24)
        assert b'"details"' not in reply, reply[-300:]


def southbound_rows(tenants):
    for n in ZONES:
        yield "Availability_Zone", f"z{n}", {"name": f"az{n}"}
        yield "Encap", f"e{n}", {"type": "geneve", "ip": f"192.0.2.{n}", "gateway_name": f"gw{n}"}
        yield "Gateway", f"g{n}", {"name": f"gw{n}", "hostname": f"gw{n}", "availability_zone": ["named-uuid", f"z{n}"],
                                   "encaps": ["named-uuid", f"e{n}"]}
    for t in range(1, tenants + 1):
        yield "Datapath_Binding", f"d{t}", {"transit_switch": f"tenant{t}", "tunnel_key": t}
        for n in ZONES:
            place = {"transit_switch": f"tenant{t}", "availability_zone": ["named-uuid", f"z{n}"]}
            router = str(uuid.uuid4())
            yield "Port_Binding", f"p{t}_{n}", place | {
                "logical_port": f"tenant{t}-port{n}", "tunnel_key": n, "gateway": f"gw{n}",
                "address": f"02:00:00:{t >> 8:02x}:{t & 255:02x}:0{n} 169.254.100.{n}/24",
                "external_ids": ["map", [["router-id", router]]]}
            yield "Route", f"r{t}_{n}", place | {
                "ip_prefix": f"10.0.{n}.1/24", "nexthop": f"169.254.100.{n}", "origin": "connected",
                "external_ids": ["map", [["lr-id", router]]]}


@contextlib.contextmanager
def serve(program, tenants):
    """Runs a server with that many tenants. Yields it, and a function that runs a command and returns its status."""
    with tempfile.TemporaryDirectory() as work:
        variables = {"OVN_DBDIR": work, "OVN_RUNDIR": work, "OVN_LOGDIR": work, "TS_NAME": ""}
        # A network namespace keeps the ports free.
        server = subprocess.Popen(["unshare", "-rn", program, "run", "--quiet"], env=os.environ | variables)

        def run(line):
            return subprocess.run([program, *line.split()], env=variables, capture_output=True).returncode

        try:
            while run("health"):
                assert server.poll() is None, "the server has ended"
                time.sleep(0.2)
            switches = [("Transit_Switch", f"s{t}", {"name": f"tenant{t}"}) for t in range(1, tenants + 1)]
            insert(f"{work}/ovn_ic_nb_db.sock", "OVN_IC_Northbound", switches)
            insert(f"{work}/ovn_ic_sb_db.sock", "OVN_IC_Southbound", southbound_rows(tenants))
            while run("trace az1 az2"):
                time.sleep(0.2)
            yield server, run
        finally:
            server.terminate()
            server.wait()


def cpu_seconds(server):
    """Returns the CPU time of the server and of all commands that have ended."""
    process_clock = (~server.pid << 3) | 2  # As clock_getcpuclockid() computes it.
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.clock_gettime(process_clock) + commands.ru_utime + commands.ru_stime


def measure(program, tenants, runs):
    with serve(program, tenants) as (server, run):
        for line in COMMANDS:
            start = cpu_seconds(server)
            assert all(run(line) == 0 for _ in range(runs)), line
            yield (cpu_seconds(server) - start) / runs * 1000


if __name__ == "__main__":
    program, runs = os.path.realpath(sys.argv[1]), int((sys.argv[2:] or [20])[0])
    few, many = (list(measure(program, tenants, runs)) for tenants in (5, 500))
    print(f"{'':42}{'5':>9}{'500':>9}  ratio")
    for line, a, b in zip(COMMANDS, few, many):
        print(f"{line:42}{a:6.1f} ms{b:6.1f} ms  {b / a:5.2f}")
